"""The operations on one key, for batches, the blocking client and the asyncio client.

All of them use the general call of lib739kv.h. A new action changes only this module.
"""

import ctypes
import struct
from ctypes import POINTER, c_char_p, c_int, c_int64, c_size_t, c_uint64, c_void_p
from typing import Any, Awaitable, Callable, NamedTuple, Optional, TypeVar

from . import _library as lib
from ._arguments import ttl_ms, unsigned
from ._errors import InvalidArgument
from ._library import declare, quick, waiting
from ._values import Answer, Bytes, Duration, to_bytes

T = TypeVar("T")
Seconds = Optional[float]
Ttl = Optional[Duration]
# Converts the return code and the kv739_result of an operation that succeeded.
Convert = Callable[["Operation", int, Any], T]

# KV739_ACTION_* and KV739_OPTION_*.
_GET, _PUT, _DELETE, _APPEND, _INCREMENT, _TOUCH = 1, 2, 3, 4, 9, 10
_IF_VERSION, _BLIND = 0x1, 0x2
_DELTA, _MIN, _MAX = 0x4, 0x8, 0x10
_TTL, _PERSIST = 0x20, 0x40
_NUMBERS = struct.Struct("3q")  # delta, min, max

# The values of Operation.kind, and the action, `stale` and options of each.
GET, GET_STALE, PUT, DELETE, APPEND, CAS, DELETE_IF, SET, INCR = range(1, 10)
TOUCH, TOUCH_IF, PERSIST, PERSIST_IF = range(10, 14)
GET_SESSION = 14
_READS = (GET, GET_STALE, GET_SESSION)
_KINDS = {
    GET: (_GET, 0, 0),
    GET_STALE: (_GET, 1, 0),
    GET_SESSION: (_GET, 2, 0),
    PUT: (_PUT, 0, 0),
    DELETE: (_DELETE, 0, 0),
    APPEND: (_APPEND, 0, 0),
    CAS: (_PUT, 0, _IF_VERSION),
    DELETE_IF: (_DELETE, 0, _IF_VERSION),
    SET: (_PUT, 0, _BLIND),
    INCR: (_INCREMENT, 0, 0),
    TOUCH: (_TOUCH, 0, 0),
    TOUCH_IF: (_TOUCH, 0, _IF_VERSION),
    PERSIST: (_TOUCH, 0, _PERSIST),
    PERSIST_IF: (_TOUCH, 0, _PERSIST | _IF_VERSION),
}
# Operation was released with four fields, so the bits of `kind` above these carry the time
# to live in milliseconds. That way it survives copying, comparing and pickling the tuple.
_KIND_BITS = 8
_KIND_MASK = (1 << _KIND_BITS) - 1
_WRITE_ALWAYS = {PUT, SET, APPEND, INCR}


class Request(ctypes.Structure):
    """A kv739_request. Its slices are flattened, which makes it faster to fill."""

    _fields_ = [
        ("struct_size", c_size_t),
        ("action", c_int),
        ("stale", c_int),
        ("options", c_uint64),
        ("key", c_char_p),
        ("key_length", c_size_t),
        ("value", c_char_p),
        ("value_length", c_size_t),
        ("if_version", c_uint64),
        ("delta", c_int64),
        ("min", c_int64),
        ("max", c_int64),
        ("ttl_ms", c_int64),
    ]


_SIZE = ctypes.sizeof(Request)
_out = POINTER(c_void_p)
_one = [c_void_p, POINTER(Request), c_int]
declare(waiting, "client_execute_begin", c_int, *_one, c_int, _out, _out)
declare(quick, "client_execute_async", c_int, *_one, lib.Callback, c_void_p)


class Operation(NamedTuple):
    """One operation of a batch or transaction. See the Client methods with the same names."""

    kind: int
    key: bytes
    value: bytes = b""
    expected: int = 0

    @staticmethod
    def get(key: Bytes, *, stale: bool = False, session: bool = False) -> "Operation":
        if stale and session:
            raise InvalidArgument("a read is either stale or a session read, not both")
        return Operation(GET_STALE if stale else GET_SESSION if session else GET, to_bytes(key))

    @staticmethod
    def put(key: Bytes, value: Bytes, *, ttl: Ttl = None) -> "Operation":
        return Operation(_with_ttl(PUT, ttl), to_bytes(key), to_bytes(value))

    @staticmethod
    def set(key: Bytes, value: Bytes, *, ttl: Ttl = None) -> "Operation":
        return Operation(_with_ttl(SET, ttl), to_bytes(key), to_bytes(value))

    @staticmethod
    def delete(key: Bytes) -> "Operation":
        return Operation(DELETE, to_bytes(key))

    @staticmethod
    def append(key: Bytes, value: Bytes, *, ttl: Ttl = None) -> "Operation":
        return Operation(_with_ttl(APPEND, ttl), to_bytes(key), to_bytes(value))

    @staticmethod
    def compare_and_swap(
        key: Bytes, expected: int, value: Bytes, *, ttl: Ttl = None
    ) -> "Operation":
        return Operation(_with_ttl(CAS, ttl), to_bytes(key), to_bytes(value), expected)

    @staticmethod
    def delete_if(key: Bytes, expected: int) -> "Operation":
        return Operation(DELETE_IF, to_bytes(key), b"", expected)

    @staticmethod
    def incr(
        key: Bytes,
        delta: int = 1,
        *,
        min: Optional[int] = None,
        max: Optional[int] = None,
        ttl: Ttl = None,
    ) -> "Operation":
        """The Answer has the new value as decimal text."""
        numbers = (delta, 0 if min is None else min, 0 if max is None else max)
        for name, number in zip(("delta", "min", "max"), numbers):
            if isinstance(number, bool) or not isinstance(number, int):
                raise TypeError(f"{name} must be an int, not {type(number).__name__}")
            if not -(2**63) <= number < 2**63:
                raise InvalidArgument(f"{name} must be between -2**63 and 2**63 - 1")
        # The tuple was released with four fields, so these two carry the options.
        options = _DELTA | (0 if min is None else _MIN) | (0 if max is None else _MAX)
        return Operation(_with_ttl(INCR, ttl), to_bytes(key), _NUMBERS.pack(*numbers), options)

    @staticmethod
    def touch(key: Bytes, ttl: Duration, *, expected: Optional[int] = None) -> "Operation":
        kind = (TOUCH if expected is None else TOUCH_IF) | ttl_ms(ttl) << _KIND_BITS
        return Operation(kind, to_bytes(key), b"", unsigned("expected", expected or 0))

    @staticmethod
    def persist(key: Bytes, *, expected: Optional[int] = None) -> "Operation":
        kind = PERSIST if expected is None else PERSIST_IF
        return Operation(kind, to_bytes(key), b"", unsigned("expected", expected or 0))

    @property
    def writes(self) -> bool:
        return self.kind not in _READS

    @property
    def writes_always(self) -> bool:
        """True if the operation is done whether or not the key exists."""
        return self.kind & _KIND_MASK in _WRITE_ALWAYS


class BlockingCalls:
    """The methods of Client on one key."""

    def _run(self, operation: Operation, timeout: Seconds, convert: Convert[T]) -> T:
        raise NotImplementedError

    def get(
        self, key: Bytes, *, stale: bool = False, session: bool = False, timeout: Seconds = None
    ) -> Optional[bytes]:
        """Returns the value, or None if the key does not exist.

        With stale=True, any voter of the key's group may respond, so the value may be
        out of date. With session=True the same holds, but the value is never older than
        one that this client has written or got without stale=True.
        """
        return self._run(Operation.get(key, stale=stale, session=session), timeout, _value)

    def read(
        self, key: Bytes, *, stale: bool = False, session: bool = False, timeout: Seconds = None
    ) -> Answer:
        """Like get(), but returns the value with its version and time to live."""
        return self._run(Operation.get(key, stale=stale, session=session), timeout, _answer)

    def put(
        self, key: Bytes, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        """Writes the value. The Answer has the old value and the new version.

        The key expires after `ttl`. Without `ttl`, it loses any time to live that it had.
        """
        return self._run(Operation.put(key, value, ttl=ttl), timeout, _answer)

    def set(
        self, key: Bytes, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        """A faster put() that does not read the old value."""
        return self._run(Operation.set(key, value, ttl=ttl), timeout, _answer)

    def append(
        self, key: Bytes, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        """Appends to the value, creating the key if necessary.

        Without `ttl`, the key keeps its time to live.
        """
        return self._run(Operation.append(key, value, ttl=ttl), timeout, _answer)

    def delete(self, key: Bytes, *, timeout: Seconds = None) -> Answer:
        """Deletes the key. The Answer is false if the key did not exist."""
        return self._run(Operation.delete(key), timeout, _answer)

    def compare_and_swap(
        self, key: Bytes, expected: int, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        """Writes the value only if the key's version is `expected`.

        0 means that the key must not exist. If the version differs, the Answer is false
        and has the current value and version.
        """
        operation = Operation.compare_and_swap(key, expected, value, ttl=ttl)
        return self._run(operation, timeout, _answer)

    def delete_if(self, key: Bytes, expected: int, *, timeout: Seconds = None) -> Answer:
        """Deletes the key only if its version is `expected`, which must not be 0."""
        return self._run(Operation.delete_if(key, expected), timeout, _answer)

    def incr(
        self,
        key: Bytes,
        delta: int = 1,
        *,
        min: Optional[int] = None,
        max: Optional[int] = None,
        ttl: Ttl = None,
        timeout: Seconds = None,
    ) -> int:
        """Adds `delta` to a counter and returns the new value. A missing key counts as 0.

        Raises Refused, and writes nothing, if the stored value is not a 64-bit decimal
        integer, or if the new one would overflow or be below `min` or above `max`.
        `ttl` applies only if the key is new.
        """
        operation = Operation.incr(key, delta, min=min, max=max, ttl=ttl)
        return self._run(operation, timeout, _number)

    def touch(
        self, key: Bytes, ttl: Duration, *, expected: Optional[int] = None, timeout: Seconds = None
    ) -> Answer:
        """Sets the time to live, and keeps the value and the version.

        The Answer is false if the key does not exist, or if its version is not `expected`.
        """
        return self._run(Operation.touch(key, ttl, expected=expected), timeout, _answer)

    def persist(
        self, key: Bytes, *, expected: Optional[int] = None, timeout: Seconds = None
    ) -> Answer:
        """Like touch(), but removes the time to live."""
        return self._run(Operation.persist(key, expected=expected), timeout, _answer)


class AsyncCalls:
    """The methods of AsyncClient on one key."""

    def _run(self, operation: Operation, timeout: Seconds, convert: Convert[T]) -> Awaitable[T]:
        raise NotImplementedError

    # Generated from BlockingCalls. Do not edit the rest of this class.
    # To regenerate it, run cmake/generate_asyncio.py.

    async def get(
        self, key: Bytes, *, stale: bool = False, session: bool = False, timeout: Seconds = None
    ) -> Optional[bytes]:
        return await self._run(Operation.get(key, stale=stale, session=session), timeout, _value)

    async def read(
        self, key: Bytes, *, stale: bool = False, session: bool = False, timeout: Seconds = None
    ) -> Answer:
        return await self._run(Operation.get(key, stale=stale, session=session), timeout, _answer)

    async def put(
        self, key: Bytes, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        return await self._run(Operation.put(key, value, ttl=ttl), timeout, _answer)

    async def set(
        self, key: Bytes, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        return await self._run(Operation.set(key, value, ttl=ttl), timeout, _answer)

    async def append(
        self, key: Bytes, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        return await self._run(Operation.append(key, value, ttl=ttl), timeout, _answer)

    async def delete(self, key: Bytes, *, timeout: Seconds = None) -> Answer:
        return await self._run(Operation.delete(key), timeout, _answer)

    async def compare_and_swap(
        self, key: Bytes, expected: int, value: Bytes, *, ttl: Ttl = None, timeout: Seconds = None
    ) -> Answer:
        operation = Operation.compare_and_swap(key, expected, value, ttl=ttl)
        return await self._run(operation, timeout, _answer)

    async def delete_if(self, key: Bytes, expected: int, *, timeout: Seconds = None) -> Answer:
        return await self._run(Operation.delete_if(key, expected), timeout, _answer)

    async def incr(
        self,
        key: Bytes,
        delta: int = 1,
        *,
        min: Optional[int] = None,
        max: Optional[int] = None,
        ttl: Ttl = None,
        timeout: Seconds = None,
    ) -> int:
        operation = Operation.incr(key, delta, min=min, max=max, ttl=ttl)
        return await self._run(operation, timeout, _number)

    async def touch(
        self, key: Bytes, ttl: Duration, *, expected: Optional[int] = None, timeout: Seconds = None
    ) -> Answer:
        return await self._run(Operation.touch(key, ttl, expected=expected), timeout, _answer)

    async def persist(
        self, key: Bytes, *, expected: Optional[int] = None, timeout: Seconds = None
    ) -> Answer:
        return await self._run(Operation.persist(key, expected=expected), timeout, _answer)


def _with_ttl(kind: int, ttl: Ttl) -> int:
    return kind if ttl is None else kind | ttl_ms(ttl) << _KIND_BITS


def request_of(operation: Operation) -> Request:
    kind, key, value, expected = operation
    if kind > _KIND_MASK:
        request = request_of(Operation(kind & _KIND_MASK, key, value, expected))
        request.options |= _TTL
        request.ttl_ms = kind >> _KIND_BITS
        return request
    action, stale, options = _KINDS.get(kind, (0, 0, 0))  # the library rejects action 0
    if kind == INCR:
        numbers = _NUMBERS.unpack(value)
        return Request(_SIZE, action, 0, expected, key, len(key), None, 0, 0, *numbers)
    # Fields that the kind does not take are ignored.
    length = len(value) if action in (_PUT, _APPEND) else 0
    version = expected if options & _IF_VERSION else 0
    return Request(_SIZE, action, stale, options, key, len(key), value, length, version)


def answer_reader(prefix: str, *argument_types: Any) -> Callable[..., Answer]:
    """Returns read(done, value, *arguments), which takes the rest of an Answer from the C
    calls with this prefix. It sets only the attributes that the item has."""
    version_of = declare(quick, prefix + "version", c_uint64, *argument_types)
    ttl_ms_of = declare(quick, prefix + "ttl_ms", c_int64, *argument_types)
    expiry_of = declare(quick, prefix + "expiry", c_uint64, *argument_types)
    is_hash = declare(quick, prefix + "is_hash", c_int, *argument_types)

    def read(done: bool, value: Optional[bytes], *arguments: Any) -> Answer:
        answer = Answer(done, value, version_of(*arguments))
        if expiry := expiry_of(*arguments):
            answer.ttl, answer.expiry = ttl_ms_of(*arguments) / 1000, expiry
        if is_hash(*arguments):
            answer.is_hash = True
        return answer

    return read


_read_answer = answer_reader("result_", c_void_p)
_is_hash = declare(quick, "result_is_hash", c_int, c_void_p)


def _value(operation: Operation, code: int, result: Any) -> Optional[bytes]:
    return lib.value_of(result) if code == 0 else None


def _number(operation: Operation, code: int, result: Any) -> int:
    return int(lib.value_of(result))


def _answer(operation: Operation, code: int, result: Any) -> Answer:
    kind = operation.kind & _KIND_MASK
    touches = TOUCH <= kind <= PERSIST_IF
    has_value = kind == INCR or (not touches and quick.kv739_result_found(result))
    value = lib.value_of(result) if has_value else None
    if kind in _READS:
        return _read_answer(code == 0, value, result)
    answer = Answer(code == 0 or kind in _WRITE_ALWAYS, value, quick.kv739_result_version(result))
    if has_value and _is_hash(result):
        answer.is_hash = True
    return answer


def answer_of_step(operation: Operation, result: Any) -> Answer:
    """Converts a result within a transaction, where writes return no old values."""
    found = quick.kv739_result_found(result)
    if not operation.writes or operation.kind & _KIND_MASK == INCR:
        return _answer(operation, 0 if found else 1, result)
    return Answer(bool(found) or operation.writes_always, None, quick.kv739_result_version(result))
