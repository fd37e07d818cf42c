"""Argument and result types."""

import enum
from dataclasses import dataclass
from datetime import timedelta
from typing import NamedTuple, Optional, Union

Bytes = Union[bytes, bytearray, memoryview, str]
# A number is in seconds.
Duration = Union[float, timedelta]


class Collection(bytes):
    """Stands for a Redis collection where a listing, an event or a delete has no value.

    It is empty, and cannot be written.
    """

    type = ""  # "list", "set", "zset", "stream" or "hash"

    def __repr__(self) -> str:
        return f"<{self.type}>"


def value_or_collection(value: bytes, collection: Optional[bytes]) -> bytes:
    if collection is None:
        return value
    named = Collection()
    named.type = collection.decode()
    return named


def to_bytes(text: Bytes) -> bytes:
    if type(text) is bytes:
        return text
    if isinstance(text, str):
        return text.encode()
    if isinstance(text, (bytes, bytearray, memoryview)) and not isinstance(text, Collection):
        return bytes(text)
    raise TypeError(f"keys and values are bytes or str, not {type(text).__name__}")


class _AnswerFields(NamedTuple):
    # False if the key to read or delete did not exist, or if its version did not match.
    # `value` and `version` are then the key's current ones.
    done: bool
    # The value that was read, or the old value of a write; None if there was none.
    value: Optional[bytes]
    # The version that was read or written; 0 if the key does not exist.
    version: int


class Answer(_AnswerFields):
    """The result of an operation: (done, value, version). Its truth value is `done`.

    `is_hash`, and the `ttl` and `expiry` of a get, are not part of the tuple.
    """

    # The seconds until the key expires; None if it does not.
    ttl: Optional[float] = None
    # A number for Compare.expiry(), not a date; 0 if the key does not expire.
    expiry: int = 0
    # The value is an encoded hash, as the Redis commands store it.
    is_hash: bool = False

    def __bool__(self) -> bool:
        return self.done


class EventType(str, enum.Enum):
    PUT = "put"  # any write of a value
    DELETE = "delete"
    EXPIRED = "expired"
    TOUCHED = "touched"  # only the time to live changed
    SYNCED = "synced"  # the listing is complete
    RESET = "reset"  # events were lost: forget all keys; a new listing follows

    def __str__(self) -> str:
        return str(self.value)


@dataclass(frozen=True)
class Event:
    """One change of a key, or a mark of a listing."""

    type: EventType
    key: bytes  # empty for SYNCED and RESET
    value: Optional[bytes]  # None except for PUT and TOUCHED
    version: int
    ttl: Optional[float] = None  # as in Answer, at the time of the event
    expiry: int = 0
    listed: bool = False  # True for a PUT that is part of a listing
    is_hash: bool = False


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
