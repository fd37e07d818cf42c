"""Argument and result types."""

from typing import NamedTuple, Optional, Union

Bytes = Union[bytes, bytearray, memoryview, str]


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
