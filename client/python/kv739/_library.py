"""ctypes bindings for lib739kv, and conversions to and from Python types.

Blocking calls go through `waiting`, which releases the GIL. The other calls are faster
than a thread switch and go through `quick`, which keeps it.
"""

import ctypes
import math
import os
from ctypes import POINTER, byref, c_char_p, c_int, c_size_t, c_uint64, c_void_p
from pathlib import Path
from typing import Any, List, NamedTuple, Optional, Tuple, Union

from ._errors import CLASSES, Error, NamespaceFull
from ._values import Outcomes, Stats, to_bytes, value_or_collection

KEYS_ONLY = 1
STALE = 2
MAX_KEY = 256
MAX_LISTED_KEY = 4107
PENDING = 2
REASON_NAMESPACE_FULL = 1
DEFAULT_TIMEOUT_MS = 5000
LONGEST_TIMEOUT_MS = 24 * 3600 * 1000

_NAME = "lib739kv.so.1"

FileName = Union[str, "os.PathLike[str]"]


def _load_bundled(directory: Path) -> Tuple[ctypes.CDLL, ctypes.PyDLL]:
    """Loads the library that a wheel carries, after the libraries that it needs."""
    # The system's copies get security updates, and other modules may be using them. But
    # those of another release differ under the same name: gRPC follows its Abseil.
    same_release = (directory / "built_with").read_text() == os.confstr("CS_GNU_LIBC_VERSION")
    for name in (directory / "load_order").read_text().split():
        try:
            ctypes.CDLL(name if same_release else str(directory / name))
        except OSError:
            ctypes.CDLL(str(directory / name))
    library = str(directory / _NAME)
    return ctypes.CDLL(library), ctypes.PyDLL(library)


def _load() -> Tuple[ctypes.CDLL, ctypes.PyDLL]:
    """Loads the library from the wheel, the loader's path, or this module's installation."""
    bundled = Path(__file__).parent / ".libs"
    if bundled.is_dir():
        try:
            return _load_bundled(bundled)
        except OSError as error:
            raise ImportError(
                f"cannot load the library of this kv739 wheel: {error}. The wheel needs "
                "libstdc++, OpenSSL 3 and zlib, and a system at least as new as the one that "
                "built it. Install what is missing, or install kv739 from source"
            ) from None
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


class Cursor(ctypes.Structure):
    _fields_ = [
        ("slot", ctypes.c_uint),
        ("from_length", ctypes.c_uint),
        ("from", ctypes.c_char * MAX_KEY),
    ]


Callback = ctypes.CFUNCTYPE(None, c_void_p, c_int, c_void_p)


def declare(library: ctypes.CDLL, name: str, result: Any, *arguments: Any) -> Any:
    function = getattr(library, "kv739_" + name, None)
    if function is None:
        raise ImportError(f"lib739kv lacks kv739_{name}: upgrade it to the version of this module")
    function.restype = result
    function.argtypes = arguments
    return function


declare(waiting, "open_sized", c_int, c_char_p, POINTER(Options), c_void_p, c_size_t, c_void_p)
declare(waiting, "close", None, c_void_p)
_out = POINTER(c_void_p)
_scan = [c_void_p, c_char_p, c_size_t, c_size_t, c_int, POINTER(Cursor), c_int]
declare(waiting, "client_scan", c_int, *_scan, _out)
declare(quick, "client_scan_async", c_int, *_scan, Callback, c_void_p)
declare(waiting, "call_wait", c_int, c_void_p, c_int, _out)
declare(quick, "call_free", None, c_void_p)
declare(quick, "client_stats", c_int, c_void_p, POINTER(c_uint64), c_size_t)
declare(waiting, "ping", c_int, c_char_p, c_int)
for _name in ("die", "start", "leave"):
    declare(waiting, "client_" + _name, c_int, c_void_p, c_char_p, c_int, c_int)
declare(quick, "version", c_char_p)
declare(quick, "last_error", c_char_p)
declare(quick, "last_error_code", c_int)
declare(quick, "last_error_reason", c_int)
declare(quick, "last_error_reason_at", c_int, c_size_t)
declare(quick, "client_session_export", c_char_p, c_void_p)
declare(quick, "client_session_import", c_int, c_void_p, c_char_p)
declare(quick, "strerror", c_char_p, c_int)
declare(quick, "maybe_applied", c_int, c_int)
declare(quick, "is_retryable", c_int, c_int)
declare(quick, "result_free", None, c_void_p)
declare(quick, "result_found", c_int, c_void_p)
declare(quick, "result_collection", c_char_p, c_void_p)
declare(quick, "result_value", c_void_p, c_void_p, POINTER(c_size_t))
declare(quick, "result_version", c_uint64, c_void_p)
declare(quick, "scan_result_free", None, c_void_p)
declare(quick, "scan_result_count", c_size_t, c_void_p)
declare(quick, "scan_result_more", c_int, c_void_p)
declare(quick, "scan_result_cursor", None, c_void_p, POINTER(Cursor))


class Handle(c_void_p):
    """A kv739_client handle, closed by garbage collection.

    Each call holds a reference until it returns, so another thread can safely close the
    Client in the meantime.
    """

    timeout_ms = DEFAULT_TIMEOUT_MS

    def close(self, _close: Any = waiting.kv739_close) -> None:
        """Closes the handle. No call may be in progress."""
        pointer, self.value = self.value, None
        _close(pointer)

    __del__ = close


class BaseClient:
    """What both clients share, and what their watches, leases and locks use."""

    def _current_handle(self) -> Optional[Handle]:
        raise NotImplementedError

    def _failure(self, code: int) -> Error:
        raise NotImplementedError

    def export_session(self) -> str:
        """Returns what reads with session=True must not go back on, as URL-safe text."""
        token: Optional[bytes] = quick.kv739_client_session_export(self._current_handle())
        if token is None:
            raise self._failure(quick.kv739_last_error_code())
        return token.decode()

    def import_session(self, token: str) -> None:
        """Adds a session that any client or process has exported to this client's own."""
        code = quick.kv739_client_session_import(self._current_handle(), to_bytes(token))
        if code < 0:
            raise self._failure(code)


class Page(NamedTuple):
    entries: List[Tuple[bytes, Any]]  # with a value, or with an Answer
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
    handle.timeout_ms = options.timeout_ms or DEFAULT_TIMEOUT_MS
    check(
        waiting.kv739_open_sized(
            os.fsencode(config), byref(options), byref(secure), MAX_LISTED_KEY, byref(handle)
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
    return error_of(code, quick.kv739_last_error(), quick.kv739_last_error_reason())


def error_of(code: int, text: bytes, reason: int) -> Error:
    message = text.decode(errors="replace")
    if code == NamespaceFull.code and reason == REASON_NAMESPACE_FULL:
        return NamespaceFull(message)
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
    if length.value == 0:
        return value_or_collection(b"", quick.kv739_result_collection(result))
    return ctypes.string_at(value, length.value)


def stats_of(handle: Optional[Handle]) -> Stats:
    kinds = 7
    counters = (c_uint64 * (3 * kinds + 7))()
    check(quick.kv739_client_stats(handle, counters, ctypes.sizeof(counters)))
    values: List[Any] = list(counters)
    fields: List[Any] = [Outcomes(*values[3 * i : 3 * i + 3]) for i in range(kinds)]
    return Stats(*fields, *values[3 * kinds :])
