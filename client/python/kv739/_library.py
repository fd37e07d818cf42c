"""ctypes bindings for lib739kv, and conversions to and from Python types.

Blocking calls go through `waiting`, which releases the GIL. The other calls are faster
than a thread switch and go through `quick`, which keeps it.
"""

import ctypes
import math
import os
from ctypes import POINTER, byref, c_char_p, c_int, c_size_t, c_uint64, c_void_p
from pathlib import Path
from typing import Any, Dict, List, NamedTuple, Optional, Sequence, Tuple, Union

from ._errors import CLASSES, BatchError, Error
from ._values import Answer, Operation, Outcomes, Stats

KEYS_ONLY = 1
STALE = 2
MAX_KEY = 256
PENDING = 2
LONGEST_TIMEOUT_MS = 24 * 3600 * 1000

_NAME = "lib739kv.so.1"

FileName = Union[str, "os.PathLike[str]"]


def _load() -> Tuple[ctypes.CDLL, ctypes.PyDLL]:
    """Loads the library from the loader's path, or from this module's installation."""
    lib = Path(__file__).parent / "../../.."
    problems = []
    for name in [_NAME, *map(str, lib.glob(_NAME)), *map(str, lib.glob("*/" + _NAME))]:
        try:
            return ctypes.CDLL(name), ctypes.PyDLL(name)
        except OSError as error:
            problems.append(str(error))
    raise ImportError(
        f"{'; '.join(problems)}. Install kv739's C library, or add its directory to "
        "LD_LIBRARY_PATH"
    )


waiting, quick = _load()


class Options(ctypes.Structure):
    _fields_ = [
        ("size", c_size_t),
        ("timeout_ms", c_int),
        ("max_pending", c_int),
        ("connect_timeout_ms", c_int),
        ("unused", c_int),
    ]


class Security(ctypes.Structure):
    _fields_ = [
        ("size", c_size_t),
        ("ca", c_char_p),
        ("certificate", c_char_p),
        ("key", c_char_p),
        ("revoked", c_char_p),
        ("token", c_char_p),
        ("tls", c_char_p),
    ]


class Slice(ctypes.Structure):
    _fields_ = [("data", c_char_p), ("length", c_size_t)]


class Item(ctypes.Structure):
    """A kv739_operation."""

    _fields_ = [("kind", c_int), ("key", Slice), ("value", Slice), ("expected", c_uint64)]


class Cursor(ctypes.Structure):
    _fields_ = [
        ("slot", ctypes.c_uint),
        ("from_length", ctypes.c_uint),
        ("from", ctypes.c_char * MAX_KEY),
    ]


Callback = ctypes.CFUNCTYPE(None, c_void_p, c_int, c_void_p)
BatchCallback = ctypes.CFUNCTYPE(
    None, c_void_p, c_int, c_size_t, POINTER(c_int), POINTER(c_void_p)
)


def _declare(library: ctypes.CDLL, name: str, result: Any, *arguments: Any) -> None:
    function = getattr(library, "kv739_" + name)
    function.restype = result
    function.argtypes = arguments


_declare(waiting, "open", c_int, c_char_p, POINTER(Options), c_void_p)
_declare(quick, "allow_open_after_fork", None)
_declare(waiting, "close", None, c_void_p)
# What they take between the key and the timeout.
_calls: Dict[str, List[Any]] = {
    "get": [],
    "get_stale": [],
    "put": [c_char_p, c_size_t],
    "set": [c_char_p, c_size_t],
    "append": [c_char_p, c_size_t],
    "delete": [],
    "cas": [c_uint64, c_char_p, c_size_t],
    "delete_if": [c_uint64],
    "scan": [c_size_t, c_int, POINTER(Cursor)],
}
for _name, _own in _calls.items():
    _all = [c_void_p, c_char_p, c_size_t, *_own, c_int]
    _declare(quick, f"client_{_name}_async", c_int, *_all, Callback, c_void_p)
_out = POINTER(c_void_p)
_declare(
    waiting, "client_scan", c_int, c_void_p, c_char_p, c_size_t, *_calls["scan"], c_int, _out
)
_declare(waiting, "client_begin", c_int, c_void_p, POINTER(Item), c_int, c_int, _out, _out)
_declare(waiting, "call_wait", c_int, c_void_p, c_int, _out)
_declare(quick, "call_free", None, c_void_p)
_batch = [c_void_p, POINTER(Item), c_size_t, c_int]
_declare(waiting, "client_batch", c_int, *_batch, POINTER(c_int), POINTER(c_void_p))
_declare(quick, "client_batch_async", c_int, *_batch, BatchCallback, c_void_p)
_declare(quick, "client_stats", c_int, c_void_p, POINTER(c_uint64), c_size_t)
_declare(waiting, "ping", c_int, c_char_p, c_int)
for _name in ("die", "start", "leave"):
    _declare(waiting, "client_" + _name, c_int, c_void_p, c_char_p, c_int, c_int)
_declare(quick, "last_error", c_char_p)
_declare(quick, "strerror", c_char_p, c_int)
_declare(quick, "maybe_applied", c_int, c_int)
_declare(quick, "is_retryable", c_int, c_int)
_declare(quick, "result_free", None, c_void_p)
_declare(quick, "result_found", c_int, c_void_p)
_declare(quick, "result_value", c_void_p, c_void_p, POINTER(c_size_t))
_declare(quick, "result_version", c_uint64, c_void_p)
_declare(quick, "scan_result_free", None, c_void_p)
_declare(quick, "scan_result_count", c_size_t, c_void_p)
_declare(quick, "scan_result_more", c_int, c_void_p)
_declare(quick, "scan_result_key", c_void_p, c_void_p, c_size_t, POINTER(c_size_t))
_declare(quick, "scan_result_value", c_void_p, c_void_p, c_size_t, POINTER(c_size_t))
_declare(quick, "scan_result_cursor", None, c_void_p, POINTER(Cursor))

quick.kv739_allow_open_after_fork()


class Handle(c_void_p):
    """A kv739_client handle, closed by garbage collection.

    Each call holds a reference until it returns, so another thread can safely close the
    Client in the meantime.
    """

    def close(self, _close: Any = waiting.kv739_close) -> None:
        """Closes the handle. No call may be in progress."""
        pointer, self.value = self.value, None
        _close(pointer)

    __del__ = close


class Page(NamedTuple):
    entries: List[Tuple[bytes, bytes]]
    more: bool


def open_handle(
    config: FileName,
    timeout: Optional[float],
    connect_timeout: Optional[float],
    max_pending: int,
    *security: Optional[FileName],
) -> Handle:
    """`security` is ca, certificate, key, token and tls."""
    options = Options(
        ctypes.sizeof(Options),
        milliseconds(timeout),
        max_pending,
        milliseconds(connect_timeout),
        0,
    )
    ca, certificate, key, token, tls = (
        None if part is None else os.fsencode(part) for part in security
    )
    secure = Security(ctypes.sizeof(Security), ca, certificate, key, None, token, tls)
    handle = Handle()
    check(
        waiting.kv739_open_secure(
            os.fsencode(config), byref(options), byref(secure), byref(handle)
        )
    )
    return handle


def milliseconds(timeout: Optional[float]) -> int:
    """Converts a timeout for the C calls, where 0 means the default."""
    if timeout is None:
        return 0
    if timeout == math.inf:
        return LONGEST_TIMEOUT_MS
    return int(min(max(timeout * 1000, 1), 0x7FFFFFFF))


def failure(code: int) -> Error:
    """Returns the error of the C call that just failed in this thread."""
    return error_of(code, quick.kv739_last_error())


def error_of(code: int, text: bytes) -> Error:
    message = text.decode(errors="replace")
    if code in CLASSES:
        return CLASSES[code](message)
    error = Error(message)  # of a later library
    error.code = code
    error.maybe_applied = quick.kv739_maybe_applied(code) != 0
    error.retryable = quick.kv739_is_retryable(code) != 0
    return error


def check(code: int) -> None:
    if code < 0:
        raise failure(code)


def value_of(result: Any) -> bytes:
    length = c_size_t()
    value = quick.kv739_result_value(result, byref(length))
    return ctypes.string_at(value, length.value)


def answer_of(done: bool, result: Any) -> Answer:
    found = quick.kv739_result_found(result)
    return Answer(
        done, value_of(result) if found else None, quick.kv739_result_version(result)
    )


def page_of(page: Any) -> Page:
    length = c_size_t()
    out = byref(length)
    entries = []
    for i in range(quick.kv739_scan_result_count(page)):
        key = ctypes.string_at(quick.kv739_scan_result_key(page, i, out), length.value)
        value = ctypes.string_at(quick.kv739_scan_result_value(page, i, out), length.value)
        entries.append((key, value))
    return Page(entries, quick.kv739_scan_result_more(page) != 0)


def items_of(operations: Sequence[Operation]) -> "ctypes.Array[Item]":
    items: List[Any] = [
        (kind, (key, len(key)), (value, len(value)), expected)
        for kind, key, value, expected in operations
    ]
    return (Item * len(items))(*items)


def answers_of(
    operations: Sequence[Operation], first: int, codes: Any, results: Any
) -> List[Answer]:
    """Converts the results of a batch. `first` is the code of the first failure."""
    why = quick.kv739_last_error() if first < 0 else b""
    outcomes: List[Union[Answer, Error]] = []
    for operation, code, result in zip(operations, codes, results):
        if code < 0:
            outcomes.append(error_of(code, why or quick.kv739_strerror(code)))
            why = b""
        else:
            outcomes.append(answer_of(code == 0 or operation.writes_always, result))
    answers = [outcome for outcome in outcomes if isinstance(outcome, Answer)]
    if len(answers) == len(outcomes):
        return answers
    errors = [outcome for outcome in outcomes if isinstance(outcome, Error)]
    error = BatchError(f"{len(errors)} of {len(outcomes)} operations failed: {errors[0]}")
    error.code = first
    error.outcomes = outcomes
    error.maybe_applied = any(
        operation.writes and (isinstance(outcome, Answer) or outcome.maybe_applied)
        for operation, outcome in zip(operations, outcomes)
    )
    raise error


def stats_of(handle: Optional[Handle]) -> Stats:
    kinds = 7
    counters = (c_uint64 * (3 * kinds + 7))()
    check(quick.kv739_client_stats(handle, counters, ctypes.sizeof(counters)))
    values: List[Any] = list(counters)
    outcomes: List[Any] = [Outcomes(*values[3 * i : 3 * i + 3]) for i in range(kinds)]
    return Stats(*outcomes, *values[3 * kinds :])
