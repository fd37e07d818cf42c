"""The steps of update(): read, compute, and commit if unchanged.

kv739_client_transact would block the event loop and hold back signals, so both clients
send the transactions themselves. The library decides what to compare and how long to pause.
"""

import time
from ctypes import c_int, c_void_p
from typing import Any, Dict, Generic, Iterable, Mapping, Optional, Sequence, TypeVar, Union

from ._errors import InvalidArgument
from ._library import Handle, check, declare, quick
from ._requests import Operation
from ._transaction import Transaction, TransactionResult, list_of
from ._values import Bytes

Key = TypeVar("Key", bound=Union[str, bytes])
Values = Dict[Key, Optional[bytes]]
Changes = TypeVar("Changes", bound=Union[Mapping[Any, Optional[Bytes]], Sequence[Operation], None])

declare(quick, "update_read", c_int, c_void_p, c_void_p)
declare(quick, "update_guard", c_int, c_void_p, c_void_p)
declare(quick, "update_pause", c_int, c_void_p, c_int)
declare(quick, "update_cancel", None, c_void_p, c_void_p)


class Update(Transaction, Generic[Key]):
    """The transaction that reads the keys. Each commit of it starts an attempt."""

    def __init__(self, keys: Iterable[Key], timeout_ms: int) -> None:
        if isinstance(keys, (str, bytes, bytearray, memoryview)):
            raise TypeError("keys must be a list of keys, not a single key")
        self._keys = list(dict.fromkeys(keys))
        if not self._keys:
            raise InvalidArgument("update needs at least one key to read")
        self._deadline = time.monotonic() + timeout_ms / 1000
        super().__init__((), map(Operation.get, self._keys), ())

    def result_of(self, code: int, result: Any) -> TransactionResult:
        check(quick.kv739_update_read(self, result))
        return super().result_of(code, result)

    def values(self, read: TransactionResult) -> Values[Key]:
        return {key: answer.value for key, answer in zip(self._keys, read.results)}

    def commit_of(self, changes: Changes) -> Optional[Transaction]:
        """Writes the changes if the keys are unchanged. None if there is nothing to write."""
        if changes is None:
            return None
        if isinstance(changes, Mapping):
            writes = [
                Operation.delete(key) if value is None else Operation.set(key, value)
                for key, value in changes.items()
            ]
        else:
            writes = list_of(Operation, "unless it is a dict, the function's result", changes)
        commit = Transaction((), writes, ())
        check(quick.kv739_update_guard(self, commit))
        return commit if writes else None

    def backoff(self) -> float:
        """After a conflict: returns the seconds until the next attempt, or raises Timeout."""
        left_ms = int(max(self._deadline - time.monotonic(), 0) * 1000)
        pause_ms: int = quick.kv739_update_pause(self, left_ms)
        check(pause_ms)
        return pause_ms / 1000

    def cancel(self, handle: Optional[Handle]) -> None:
        """Lets the next caller take its turn, if the update ends without a commit."""
        quick.kv739_update_cancel(handle, self)
