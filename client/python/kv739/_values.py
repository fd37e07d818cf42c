"""Argument and result types."""

from typing import NamedTuple, Optional, Union

Bytes = Union[bytes, bytearray, memoryview, str]

# The kinds of operations: KV739_GET and so on.
GET, GET_STALE, PUT, DELETE, APPEND, CAS, DELETE_IF, SET = range(1, 9)


def to_bytes(text: Bytes) -> bytes:
    if isinstance(text, bytes):
        return text
    if isinstance(text, str):
        return text.encode()
    if isinstance(text, (bytearray, memoryview)):
        return bytes(text)
    raise TypeError(f"keys and values are bytes or str, not {type(text).__name__}")


class Answer(NamedTuple):
    """The result of an operation. Its truth value is `done`."""

    # False if the key to read or delete did not exist, or if its version did not match.
    # `value` and `version` are then the key's current ones.
    done: bool
    # The value that was read, or the old value of a write; None if there was none.
    value: Optional[bytes]
    # The version that was read or written; 0 if the key does not exist.
    version: int

    def __bool__(self) -> bool:
        return self.done


class Operation(NamedTuple):
    """One operation of a batch. See the Client methods with the same names."""

    kind: int
    key: bytes
    value: bytes = b""
    expected: int = 0

    @staticmethod
    def get(key: Bytes, *, stale: bool = False) -> "Operation":
        return Operation(GET_STALE if stale else GET, to_bytes(key))

    @staticmethod
    def put(key: Bytes, value: Bytes) -> "Operation":
        return Operation(PUT, to_bytes(key), to_bytes(value))

    @staticmethod
    def set(key: Bytes, value: Bytes) -> "Operation":
        return Operation(SET, to_bytes(key), to_bytes(value))

    @staticmethod
    def delete(key: Bytes) -> "Operation":
        return Operation(DELETE, to_bytes(key))

    @staticmethod
    def append(key: Bytes, value: Bytes) -> "Operation":
        return Operation(APPEND, to_bytes(key), to_bytes(value))

    @staticmethod
    def compare_and_swap(key: Bytes, expected: int, value: Bytes) -> "Operation":
        return Operation(CAS, to_bytes(key), to_bytes(value), expected)

    @staticmethod
    def delete_if(key: Bytes, expected: int) -> "Operation":
        return Operation(DELETE_IF, to_bytes(key), b"", expected)

    @property
    def writes(self) -> bool:
        return self.kind > GET_STALE

    @property
    def writes_always(self) -> bool:
        """True for put and append, which succeed whether or not the key exists."""
        return self.kind in (PUT, APPEND)


class Outcomes(NamedTuple):
    """Operation counts by outcome."""

    done: int
    failed: int  # failed without taking effect
    unknown: int  # OutcomeUnknown


class Stats(NamedTuple):
    """Counters since the client was opened."""

    get: Outcomes
    put: Outcomes
    delete: Outcomes
    append: Outcomes
    compare_and_swap: Outcomes
    delete_if: Outcomes
    scan: Outcomes
    in_flight: int
    retries: int
    redirects: int
    connects: int
    disconnects: int
    bytes_sent: int
    bytes_received: int
