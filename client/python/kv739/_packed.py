"""Batches and pages, which pass to and from the library as one buffer.

A call of the library or a ctypes structure for each key would cost more than the key's request.
"""

import struct
from ctypes import POINTER, c_char_p, c_int, c_size_t, c_void_p
from typing import Any, Iterator, List, Optional, Sequence, Tuple, Union

from . import _library as lib
from ._errors import BatchError, Error
from ._library import declare, quick, waiting
from ._requests import (
    _APPEND, _IF_VERSION, _KIND_MASK, _KINDS, _PUT, _WRITE_ALWAYS,
    INCR, PERSIST_IF, TOUCH, Operation, request_of,
)  # fmt: skip
from ._values import Answer, value_or_collection

_batch = [c_void_p, c_char_p, c_size_t, c_int]
declare(waiting, "client_batch_packed", c_int, *_batch, POINTER(c_void_p))
declare(quick, "client_batch_packed_async", c_int, *_batch, lib.Callback, c_void_p)
declare(quick, "scan_result_packed", c_int, c_void_p, POINTER(c_void_p))

_REQUEST = struct.Struct("=BBHIII")  # kv739_packed_request
_NUMBERS = struct.Struct("=Q4q")  # if_version, delta, min, max, ttl_ms
_ITEM = struct.Struct("=iIQqQQQQ")  # kv739_packed_item
_FOUND, _HASH, _COLLECTION = 1, 2, 4  # KV739_PACKED_*
# The kinds that have no numbers: their action, `stale` and options, and if they take a value.
_PLAIN = {
    kind: (action, stale, options, action in (_PUT, _APPEND))
    for kind, (action, stale, options) in _KINDS.items()
    if kind != INCR and not options & _IF_VERSION
}
_TOUCHES = range(TOUCH, PERSIST_IF + 1)


def pack(operations: Sequence[Operation]) -> bytes:
    parts: List[bytes] = []
    head = _REQUEST.pack
    for operation in operations:
        kind, key, value, _ = operation
        if plain := _PLAIN.get(kind):
            action, stale, options, takes_value = plain
            value = value if takes_value else b""
            parts += head(action, stale, 0, options, len(key), len(value)), key, value
        else:
            r = request_of(operation)
            parts += (
                head(r.action, r.stale, 5, r.options, len(key), r.value_length),
                _NUMBERS.pack(r.if_version, r.delta, r.min, r.max, r.ttl_ms),
                key,
                value[: r.value_length],
            )
    return b"".join(parts)


def _items(packed: bytes, count: int) -> Iterator[Tuple[int, ...]]:
    return _ITEM.iter_unpack(packed[: count * _ITEM.size])


def _add_details(answer: Answer, flags: int, ttl_ms: int, expiry: int) -> Answer:
    if flags & _COLLECTION and answer.value is not None:
        answer = answer._replace(value=value_or_collection(b"", answer.value))
    if expiry:
        answer.ttl, answer.expiry = ttl_ms / 1000, expiry
    if flags & _HASH and answer.value is not None:
        answer.is_hash = True
    return answer


def answers_of(operations: Sequence[Operation], first: int, result: Any) -> List[Answer]:
    """Converts the result of a batch. `first` is the code of the first failure."""
    why = quick.kv739_last_error() if first < 0 else b""
    packed = lib.value_of(result)
    outcomes: List[Any] = []
    for operation, item in zip(operations, _items(packed, len(operations))):
        code, flags, version, ttl_ms, expiry, _, start, end = item
        if code < 0:
            reason = quick.kv739_last_error_reason_at(len(outcomes))
            outcomes.append(lib.error_of(code, why or quick.kv739_strerror(code), reason))
            why = b""
            continue
        kind = operation[0] & _KIND_MASK
        has_value = (flags & _FOUND and kind not in _TOUCHES) or kind == INCR
        value: Optional[bytes] = packed[start:end] if has_value else None
        # Answer() would run a Python function.
        answer = tuple.__new__(Answer, (code == 0 or kind in _WRITE_ALWAYS, value, version))
        if expiry or flags > _FOUND:
            answer = _add_details(answer, flags, ttl_ms, expiry)
        outcomes.append(answer)
    if first < 0:
        raise _batch_error(operations, first, outcomes)
    return outcomes


def _batch_error(
    operations: Sequence[Operation], first: int, outcomes: List[Union[Answer, Error]]
) -> BatchError:
    errors = [outcome for outcome in outcomes if isinstance(outcome, Error)]
    error = BatchError(f"{len(errors)} of {len(outcomes)} operations failed: {errors[0]}")
    error.code = first
    error.outcomes = outcomes
    error.maybe_applied = any(
        operation.writes and (isinstance(outcome, Answer) or outcome.maybe_applied)
        for operation, outcome in zip(operations, outcomes)
    )
    return error


def page_of(page: Any, answers: bool) -> lib.Page:
    result = c_void_p()
    try:
        lib.check(quick.kv739_scan_result_packed(page, result))
        packed = lib.value_of(result)
    finally:
        quick.kv739_result_free(result)
    entries: List[Tuple[bytes, Any]] = []
    for item in _items(packed, quick.kv739_scan_result_count(page)):
        _, flags, version, ttl_ms, expiry, key_at, start, end = item
        entry: Any = packed[start:end]
        if answers:
            entry = tuple.__new__(Answer, (True, entry, version))
            if expiry or flags > _FOUND:
                entry = _add_details(entry, flags, ttl_ms, expiry)
        elif flags & _COLLECTION:
            entry = value_or_collection(b"", entry)
        entries.append((packed[key_at:start], entry))
    return lib.Page(entries, quick.kv739_scan_result_more(page) != 0)
