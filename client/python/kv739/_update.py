"""The steps of update(): read, compute, and commit if unchanged.

kv739_client_transact would block the event loop and hold back signals, so both clients
run the loop themselves.
"""

import os
import time
from typing import (
    Any, Dict, Generic, Iterable, List, Mapping, Optional, Sequence, Tuple, TypeVar, Union,
)  # fmt: skip

from ._errors import InvalidArgument, Timeout
from ._requests import Operation
from ._transaction import Compare, TransactionResult, list_of
from ._values import Answer, Bytes

Key = TypeVar("Key", bound=Union[str, bytes])
Values = Dict[Key, Optional[bytes]]
Changes = TypeVar("Changes", bound=Union[Mapping[Any, Optional[Bytes]], Sequence[Operation], None])

_FIRST_BACKOFF_S = 0.002
_LONGEST_BACKOFF_S = 0.1
_MAX_COMPARISONS, _MAX_BYTES = 1000, 4 << 20  # of one transaction
_MAX_KEY_BYTES = 256


class Update(Generic[Key]):
    def __init__(self, keys: Iterable[Key], timeout_ms: int) -> None:
        if isinstance(keys, (str, bytes, bytearray, memoryview)):
            raise TypeError("keys must be a list of keys, not a single key")
        self._keys = list(dict.fromkeys(keys))
        if not self._keys:
            raise InvalidArgument("update needs at least one key to read")
        self._deadline = time.monotonic() + timeout_ms / 1000
        self._backoff = _FIRST_BACKOFF_S
        self._attempts = 0
        self.reads = [Operation.get(key) for key in self._keys]
        self._found: List[Tuple[Key, Answer]] = []

    def values(self, read: TransactionResult) -> Values[Key]:
        """Starts an attempt with the result of `reads`."""
        self._attempts += 1
        self._found = list(zip(self._keys, read.results))
        return {key: answer.value for key, answer in self._found}

    def unchanged(self, writes: List[Operation]) -> List[Compare]:
        """Compares all versions, and as many expiries as fit: touch() keeps the version."""
        versions = [Compare.version(key, answer.version) for key, answer in self._found]
        expiries = [Compare.expiry(key, answer.expiry) for key, answer in self._found if answer]
        free_bytes = _MAX_BYTES - sum(len(write.key) + len(write.value) for write in writes)
        room = min(_MAX_COMPARISONS, free_bytes // _MAX_KEY_BYTES)
        return (versions + expiries)[: max(room, len(versions))]

    @staticmethod
    def writes(changes: Changes) -> List[Operation]:
        if changes is None:
            return []
        if not isinstance(changes, Mapping):
            return list_of(Operation, "unless it is a dict, the function's result", changes)
        return [
            Operation.delete(key) if value is None else Operation.set(key, value)
            for key, value in changes.items()
        ]

    def backoff(self) -> float:
        """After a conflict: returns the seconds until the next attempt, or raises Timeout."""
        # The random module would disturb a sequence that the program has seeded.
        pause = self._backoff * os.urandom(1)[0] / 255
        self._backoff = min(2 * self._backoff, _LONGEST_BACKOFF_S)
        if time.monotonic() + pause >= self._deadline:
            raise Timeout(
                f"update timed out and wrote nothing: other writes changed its keys in every "
                f"attempt ({self._attempts}); retry, or use a longer timeout"
            )
        return pause
