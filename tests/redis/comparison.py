"""Plays a sequence on two servers, finds the first difference, and shortens the sequence."""

import contextlib
import dataclasses
import re
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TypeVar

import resp
from resp import Reply
from sequences import FORWARDERS, Command, Episode, Step, quoted

T = TypeVar("T")

UNITS_PER_SECOND = {b"TTL": 1, b"EXPIRETIME": 1, b"PTTL": 1000, b"PEXPIRETIME": 1000}
# Errors must be equal in full, except that kv739 may add its own advice after these phrases.
PHRASES = re.compile(r"ERR (unknown (sub)?command '[^']*'|[A-Za-z ]* from script)")
SHORTENING_S = 30


class Peer:
    """A server under comparison. Connection n goes to the port n, modulo their number."""

    def __init__(self, ports: Sequence[int]) -> None:
        self.ports = ports

    def play(self, steps: Sequence[Step]) -> list[Reply]:
        """Starts without keys and scripts. A broken connection is the last reply."""
        replies: list[Reply] = []
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(resp.Connection(self.ports[n % len(self.ports)]))
                           for n in range(3)]
            cleared = [connections[0].call("FLUSHALL")]
            cleared += [connection.call("SCRIPT", "FLUSH") for connection in connections[:2]]
            assert cleared == [resp.OK] * 3, cleared
            try:
                for step in steps:
                    replies.extend(self.exchange(connections[step.connection], step))
            except (OSError, ValueError) as error:
                replies.append(error)
        return replies

    def exchange(self, connection: resp.Connection, step: Step) -> Iterator[Reply]:
        if step.whole_scan:
            yield scan_all(connection, step.commands[0].words[2:])
            return
        data = b"".join(command.encoded() for command in step.commands)
        starts = [0, *(int(cut * len(data)) for cut in step.cuts)]
        for start, end in zip(starts, starts[1:]):
            connection.send(data[start:end])
            time.sleep(0.0005)  # so that the server usually reads the pieces separately
        connection.send(data[starts[-1]:])
        for _ in step.commands:
            yield connection.read()


def scan_all(connection: resp.Connection, options: Sequence[bytes]) -> Reply:
    cursor, keys = b"0", set()
    for _ in range(10_000):
        match connection.call("SCAN", cursor, *options):
            case [bytes(cursor), list(page)] if cursor.isdigit() and int(cursor) < 2**53:
                keys.update(page)
            case other:
                return other
        if cursor == b"0":
            return sorted(keys)
    raise ValueError("the scan does not end")


def name_of(command: Command) -> bytes:
    """The name of the command that makes the reply."""
    words = command.words
    if len(words) > 2 and words[1].decode("latin-1") in FORWARDERS:
        return words[3 + int(words[2])].upper()
    return words[0].upper()


def canonical(name: bytes, reply: Reply) -> Reply:
    """Sorts what has no order, and removes what describes the server or the moment."""
    match name, reply:
        case _, resp.Error(text) if phrase := PHRASES.match(text):
            return resp.Error(phrase[0])
        case b"SETRANGE", resp.Error(text) if "size" in text or "limit" in text:
            return resp.Error(reply.code)
        case b"KEYS" | b"HKEYS" | b"HVALS", list():
            return sorted(reply, key=repr)
        case b"SMEMBERS" | b"SINTER" | b"SUNION" | b"SDIFF" | b"SPOP", list():
            return sorted(reply, key=repr)
        case b"SRANDMEMBER" | b"HRANDFIELD" | b"ZRANDMEMBER", _:
            return shape_of(reply)
        case _, resp.Other("~", members):
            return resp.Other("~", sorted(members, key=repr))
        case b"SSCAN", [cursor, members]:
            return [cursor, sorted(members)]
        case b"HGETALL", list() if len(reply) % 2 == 0:
            return sorted(zip(reply[::2], reply[1::2]), key=repr)
        case b"HGETALL", resp.Map(pairs):
            return resp.Map(sorted(pairs, key=repr))
        case b"HSCAN" | b"ZSCAN", [cursor, entries]:
            return [cursor, canonical(b"HGETALL", entries)]
        case b"HELLO", list():
            return without_identity(list(zip(reply[::2], reply[1::2])))
        case b"HELLO", resp.Map(pairs):
            return resp.Map(without_identity(pairs))
        case b"XPENDING", [[_, _, int(), int()], *_]:
            return [[id, consumer, deliveries] for id, consumer, _, deliveries in reply]
        case b"XINFO", _:
            return without_times(reply)
        case b"TIME", [bytes(seconds), bytes(microseconds)]:
            return [seconds.isdigit(), microseconds.isdigit()]
    return reply


def without_times(reply: Reply) -> Reply:
    """Also without the fields that describe the memory of Redis."""
    match reply:
        case resp.Map(pairs):
            return "map", without_times([part for pair in pairs for part in pair])
        case [bytes(), *_, int(), int()] if len(reply) < 5 and b"-" in reply[0]:
            return reply[:-2] + reply[-1:]  # a pending entry
        case list():
            varying = (b"idle", b"seen-time", b"active-time", b"radix-tree-keys",
                       b"radix-tree-nodes")
            return [without_times(part) for name, part in zip([b"", *reply], reply)
                    if name not in varying and part != b"active-time"]  # new in Redis 7.2
    return reply


def shape_of(reply: Reply) -> Reply:
    match reply:
        case list():
            return [shape_of(part) for part in reply]
        case resp.Other(kind, content):
            return kind, shape_of(content)
        case bytes() | str() | float():
            return type(reply)
    return reply


def without_identity(pairs: list[tuple[Reply, Reply]]) -> list[tuple[Reply, Reply]]:
    return [(name, type(value) if name in (b"server", b"version", b"id") else value)
            for name, value in pairs]


def agree(name: bytes, expected: Reply, actual: Reply, tolerance_s: float) -> bool:
    if name in UNITS_PER_SECOND and all(isinstance(n, int) and n > 0 for n in (expected, actual)):
        return bool(abs(expected - actual) <= tolerance_s * UNITS_PER_SECOND[name])
    return bool(canonical(name, expected) == canonical(name, actual))


@dataclass
class Difference:
    command: Command
    expected: Reply
    actual: Reply


def compare(reference: Peer, subject: Peer, steps: Sequence[Step]) -> Difference | None:
    start = time.monotonic()
    replies = zip(reference.play(steps), subject.play(steps))
    tolerance_s = time.monotonic() - start + 2
    sent = [(step.connection, command) for step in steps for command in step.commands]
    queues: dict[int, list[Command]] = {}
    for (connection, command), (expected, actual) in zip(sent, replies):
        queue = queues.setdefault(connection, [])
        name = command.words[0].upper()
        parts = [(command, expected, actual)]
        if expected == resp.QUEUED:
            queue.append(command)
        elif name == b"MULTI" and expected == resp.OK:
            queue.clear()
        elif name == b"EXEC" and all(isinstance(reply, list) and len(reply) == len(queue)
                                     for reply in (expected, actual)):
            parts = list(zip(queue, expected, actual))
        for one, left, right in parts:
            if not agree(name_of(one), left, right, tolerance_s):
                return Difference(one, left, right)
    return None


def minimize(items: list[T], still_fails: Callable[[list[T]], bool]) -> list[T]:
    """Leaves out halves, then quarters, and so on."""
    size = len(items)
    while size > 1:
        size = (size + 1) // 2
        for start in reversed(range(0, len(items), size)):
            if still_fails(shorter := items[:start] + items[start + size:]):
                items = shorter
    return items


def steps_of(episodes: Sequence[Episode]) -> list[Step]:
    return [step for episode in episodes for step in episode]


def shorten(reference: Peer, subject: Peer, episodes: list[Episode],
            difference: Difference) -> list[Step]:
    """Returns few steps after which the same command still differs."""
    deadline = time.monotonic() + SHORTENING_S

    def still_fails(steps: list[Step]) -> bool:
        if time.monotonic() > deadline or all(difference.command not in s.commands for s in steps):
            return False
        found = compare(reference, subject, steps)
        return (found is not None and found.command is difference.command
                and isinstance(found.expected, type(difference.expected)))

    steps = steps_of(minimize(episodes, lambda fewer: still_fails(steps_of(fewer))))

    def only(commands: list[Command]) -> list[Step]:
        return [dataclasses.replace(step, commands=kept) for step in steps
                if (kept := [command for command in step.commands if command in commands])]

    return only(minimize([command for step in steps for command in step.commands],
                         lambda fewer: still_fails(only(fewer))))


def describe(steps: Sequence[Step], difference: Difference) -> str:
    lines = []
    for step in steps:
        lines.append(f"  connection {step.connection}{', in pieces' if step.cuts else ''}:")
        for command in step.commands:
            text = (f"inline {command.inline!r:.400}" if command.inline
                    else " ".join(f"{quoted(word):.300}" for word in command.words))
            lines.append(f"  {'>' if command is difference.command else ' '} {text}")
    return "\n".join([*lines, f"  redis-server: {difference.expected!r:.500}",
                      f"  kv739:        {difference.actual!r:.500}"])
