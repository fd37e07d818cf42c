"""Transactions: their comparisons, their C form and their results."""

from ctypes import POINTER, c_char_p, c_int, c_size_t, c_uint64, c_void_p
from dataclasses import dataclass
from typing import Any, Iterable, List, Tuple, Union

from . import _library as lib
from ._arguments import unsigned
from ._library import declare, quick, waiting
from ._requests import Operation, Request, answer_of_step, request_of
from ._values import Answer, Bytes, to_bytes

_key = [c_void_p, c_char_p, c_size_t]
_out = POINTER(c_void_p)
declare(quick, "txn_new", c_void_p)
declare(quick, "txn_free", None, c_void_p)
declare(quick, "txn_if_version", c_int, *_key, c_uint64)
declare(quick, "txn_if_value", c_int, *_key, c_char_p, c_size_t)
declare(quick, "txn_if_expiry", c_int, *_key, c_uint64)
declare(quick, "txn_if_absent", c_int, *_key)
declare(quick, "txn_if_present", c_int, *_key)
declare(quick, "txn_then", c_int, c_void_p, POINTER(Request))
declare(quick, "txn_else", c_int, c_void_p, POINTER(Request))
declare(waiting, "client_commit_begin", c_int, c_void_p, c_void_p, c_int, c_int, _out, _out)
declare(quick, "client_commit_async", c_int, c_void_p, c_void_p, c_int, lib.Callback, c_void_p)
declare(quick, "result_at", c_void_p, c_void_p, c_size_t)


@dataclass(frozen=True)
class Compare:
    """One condition of a transaction. Create it with one of the static methods."""

    kind: str
    key: bytes
    _arguments: Tuple[Union[int, bytes], ...] = ()

    @staticmethod
    def version(key: Bytes, version: int) -> "Compare":
        """The key has this version. A missing key has version 0."""
        return Compare("version", to_bytes(key), (unsigned("version", version),))

    @staticmethod
    def value(key: Bytes, value: Bytes) -> "Compare":
        """The key exists and has this value."""
        data = to_bytes(value)
        return Compare("value", to_bytes(key), (data, len(data)))

    @staticmethod
    def expiry(key: Bytes, expiry: int) -> "Compare":
        """The key still has this Answer.expiry, which touch() changes."""
        return Compare("expiry", to_bytes(key), (unsigned("expiry", expiry),))

    @staticmethod
    def absent(key: Bytes) -> "Compare":
        return Compare("absent", to_bytes(key))

    @staticmethod
    def present(key: Bytes) -> "Compare":
        return Compare("present", to_bytes(key))


@dataclass(frozen=True)
class TransactionResult:
    """The result of a transaction. Its truth value is `succeeded`."""

    # True if all comparisons held, so that `then` ran.
    succeeded: bool
    # One for each operation of the branch that ran. Only gets and increments have a value.
    results: List[Answer]

    def __bool__(self) -> bool:
        return self.succeeded


class Transaction(c_void_p):
    """A kv739_txn, freed by garbage collection. Its commit reports invalid parts."""

    def __init__(
        self, if_: Iterable[Compare], then: Iterable[Operation], else_: Iterable[Operation]
    ) -> None:
        super().__init__(quick.kv739_txn_new())
        if not self:
            raise MemoryError
        for compare in list_of(Compare, "if_", if_):
            add = getattr(quick, "kv739_txn_if_" + compare.kind)
            add(self, compare.key, len(compare.key), *compare._arguments)
        self._branches = list_of(Operation, "then", then), list_of(Operation, "else_", else_)
        for add, branch in zip((quick.kv739_txn_then, quick.kv739_txn_else), self._branches):
            for operation in branch:
                add(self, request_of(operation))

    def __del__(self, _free: Any = quick.kv739_txn_free) -> None:
        _free(self)

    def result_of(self, code: int, result: Any) -> TransactionResult:
        answers = [
            answer_of_step(operation, quick.kv739_result_at(result, index))
            for index, operation in enumerate(self._branches[code])
        ]
        return TransactionResult(code == 0, answers)


def list_of(kind: type, name: str, items: object) -> List[Any]:
    expected = f"{name} must be a list of kv739.{kind.__name__}"
    if isinstance(items, kind) or not isinstance(items, Iterable):
        raise TypeError(f"{expected}, not a single {type(items).__name__}")
    listed = list(items)
    for item in listed:
        if not isinstance(item, kind):
            raise TypeError(f"{expected}, but it contains {type(item).__name__}")
    return listed
