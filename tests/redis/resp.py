"""A small RESP2 and RESP3 client that keeps the type of every reply.

    bulk string  bytes        integer  int          array  list
    status       Status       error    Error        map    Map
    null         Null         others   Other
"""

import enum
import socket
from dataclasses import dataclass
from typing import Any

Argument = bytes | str | int
Reply = Any


@dataclass(frozen=True)
class Status:
    text: str


@dataclass(frozen=True)
class Error:
    text: str

    @property
    def code(self) -> str:
        return self.text.partition(" ")[0]


@dataclass
class Map:
    pairs: list[tuple[Reply, Reply]]


@dataclass
class Other:
    """A double, boolean, big number, verbatim string, set or push, with its type byte."""
    kind: str
    content: Reply


class Null(enum.Enum):
    BULK = "$-1"
    ARRAY = "*-1"
    RESP3 = "_"

    def __repr__(self) -> str:
        return f"null({self.value})"


OK = Status("OK")
QUEUED = Status("QUEUED")


def to_bytes(argument: Argument) -> bytes:
    return argument if isinstance(argument, bytes) else str(argument).encode()


def encode(*arguments: Argument) -> bytes:
    parts = [to_bytes(argument) for argument in arguments]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(p), p) for p in parts)


class Connection:
    """Raises ConnectionError when the server closes it, and TimeoutError when it is silent."""

    def __init__(self, port: int, timeout_s: float = 120, host: str = "127.0.0.1") -> None:
        self.socket = socket.create_connection((host, port), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def send(self, data: bytes) -> None:
        self.socket.sendall(data)

    def call(self, *arguments: Argument) -> Reply:
        self.send(encode(*arguments))
        return self.read()

    def pipeline(self, *commands: tuple[Argument, ...]) -> list[Reply]:
        self.send(b"".join(encode(*command) for command in commands))
        return [self.read() for _ in commands]

    def read(self) -> Reply:
        line = self.input.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2].decode("latin-1")
        if not line.endswith(b"\r\n") or "\r" in text or kind not in "+-:$*%~>=,#(_":
            raise ValueError(f"not a RESP reply: {line!r}")
        if kind + text in ("$-1", "*-1", "_"):
            return Null(kind + text)
        match kind:
            case "+":
                return Status(text)
            case "-":
                return Error(text)
            case ":":
                return int(text)
            case "$":
                return self.read_bulk(int(text))
            case "=":
                return Other(kind, self.read_bulk(int(text)))
            case "*":
                return [self.read() for _ in range(int(text))]
            case "~" | ">":
                return Other(kind, [self.read() for _ in range(int(text))])
            case "%":
                return Map([(self.read(), self.read()) for _ in range(int(text))])
        return Other(kind, text)

    def read_bulk(self, size: int) -> bytes:
        data = self.input.read(size + 2)
        if len(data) < size + 2:
            raise ConnectionError("the server closed the connection")
        if not data.endswith(b"\r\n"):
            raise ValueError(f"a bulk string is longer than its {size} bytes")
        return data[:-2]
