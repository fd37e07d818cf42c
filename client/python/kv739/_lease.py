"""Leases and locks of the blocking client, and what the asyncio client shares with them.

The library renews keys on its own thread, without the GIL. The blocking forms give it no
Python callbacks, because one that runs while the interpreter exits would abort the process.
"""

import contextlib
import threading
import time
from ctypes import POINTER, c_char_p, c_int, c_int64, c_size_t, c_uint64, c_void_p
from typing import Any, Callable, Optional

from . import _library as lib
from ._arguments import ttl_ms, wait_ms, wait_seconds
from ._errors import Closed, Error, Timeout
from ._interruptible import STEP_MS, interruptible, steps
from ._library import declare, milliseconds, quick, waiting
from ._transaction import Compare
from ._values import Answer, Bytes, Duration, to_bytes

# An interrupted attempt may have won the lock, and the program may close the client next.
# So the interruption waits this long for the release, which then goes on in the background.
ABANDON_S = 1.0

_out = POINTER(c_void_p)
_entry = [c_void_p, c_char_p, c_size_t, c_char_p, c_size_t]
# The callbacks are declared as c_void_p, which also accepts None.
declare(quick, "lease_open", c_int, c_void_p, c_int64, c_void_p, c_void_p, _out)
declare(waiting, "lease_put", c_int, *_entry, c_int, _out)
declare(quick, "lease_put_async", c_int, *_entry, c_int, c_void_p, c_void_p)
declare(quick, "lease_detach", c_int, c_void_p, c_char_p, c_size_t)
declare(quick, "lease_lost", c_int, c_void_p)
declare(quick, "lock_begin", c_int, *_entry, c_int64, c_int, c_void_p, c_void_p, c_void_p, _out)
declare(quick, "lock_token", c_uint64, c_void_p)
declare(quick, "lock_lost", c_int, c_void_p)
declare(waiting, "lock_wait", c_int, c_void_p, c_int)
for _name in ("lease_close", "lock_release"):
    declare(waiting, _name, c_int, c_void_p, c_int)
    declare(waiting, _name + "_async", c_int, c_void_p, c_int, c_void_p, c_void_p)


class Holding(c_void_p):
    """A kv739_lease or kv739_lock. Garbage collection gives up its keys without waiting."""

    give_up: Any

    def take(self) -> Optional[int]:
        """Returns the pointer, which the caller must free, and leaves NULL here."""
        pointer, self.value = self.value, None
        return pointer

    def drop(self) -> None:
        if self:
            self.give_up(self.take(), 0, None, None)

    __del__ = drop


class _LeaseHandle(Holding):
    give_up = waiting.kv739_lease_close_async


class _LockHandle(Holding):
    give_up = waiting.kv739_lock_release_async


class BaseLease:
    def __init__(
        self,
        client: lib.BaseClient,
        ttl: Duration,
        on_lost: Any = None,
        context: Optional[int] = None,
    ) -> None:
        self._owner = client  # a garbage collected client would lose the lease
        self._handle = _LeaseHandle()
        code = quick.kv739_lease_open(
            client._current_handle(), ttl_ms(ttl), on_lost, context, self._handle
        )
        if code < 0:
            raise client._failure(code)

    @property
    def lost(self) -> bool:
        """True, for good, once a renewal is overdue, another call has changed one of the
        keys, or the lease or its client is closed."""
        return bool(quick.kv739_lease_lost(self._handle))

    def detach(self, key: Bytes) -> bool:
        """Stops renewing a key. Returns False if it is not a key of the lease."""
        name = to_bytes(key)
        code: int = quick.kv739_lease_detach(self._open_handle(), name, len(name))
        lib.check(code)
        return code == 0

    def _open_handle(self) -> Holding:
        if not self._handle:
            raise Closed("the lease is closed")
        return self._handle


class Lease(BaseLease):
    """Keeps keys alive while the program runs, by renewing their time to live.

    It is closed by close(), at the end of a `with` block, or by garbage collection.
    """

    def __init__(self, client: lib.BaseClient, ttl: Duration) -> None:
        """Internal. Use Client.lease()."""
        super().__init__(client, ttl)
        self._in_use = threading.Lock()  # close() must not free the handle during a put

    def __enter__(self) -> "Lease":
        return self

    def __exit__(self, *error: object) -> None:
        with contextlib.suppress(Error):  # the keys expire instead
            self.close()

    def put(self, key: Bytes, value: Bytes, *, timeout: Optional[float] = None) -> Answer:
        """Like Client.set(), and renews the key from then on. Raises Refused if `lost`."""
        name, data = to_bytes(key), to_bytes(value)
        return interruptible(lambda: self._put(name, data, milliseconds(timeout)))

    def wait_lost(self, timeout: Optional[Duration] = None) -> bool:
        """Waits until `lost` is true or `timeout` has passed, and returns `lost`."""
        return _wait_until(lambda: self.lost, timeout)

    def close(self, *, timeout: Optional[float] = None) -> None:
        """Deletes the keys, except those that another call has changed."""
        interruptible(lambda: self._close(milliseconds(timeout)))

    def _put(self, key: bytes, value: bytes, timeout_ms: int) -> Answer:
        result = c_void_p()
        try:
            with self._in_use:
                code = waiting.kv739_lease_put(
                    self._open_handle(), key, len(key), value, len(value), timeout_ms, result
                )
            return answer_of_put(code, result)
        finally:
            quick.kv739_result_free(result)

    def _close(self, timeout_ms: int) -> None:
        with self._in_use:
            pointer = self._handle.take()
        if pointer:
            lib.check(waiting.kv739_lease_close(pointer, timeout_ms))


class BaseLock:
    def __init__(
        self,
        client: lib.BaseClient,
        key: Bytes,
        value: Bytes,
        ttl: Duration,
        wait: Optional[Duration],
    ) -> None:
        """Internal. Use the client's lock() or elect()."""
        self.key = to_bytes(key)
        self._value, self._ttl_ms, self._wait_ms = to_bytes(value), ttl_ms(ttl), wait_ms(wait)
        self._owner = client  # a garbage collected client would lose the lock
        self._handle = _LockHandle()  # NULL unless the lock was acquired
        self._token = 0
        self._in_use = threading.Lock()  # from acquire() until release()

    @property
    def token(self) -> int:
        """The fencing token of the last acquisition. It is greater for each new holder."""
        if not self._token:
            raise RuntimeError("the lock was never acquired; use `with` or acquire()")
        return self._token

    @property
    def guard(self) -> Compare:
        """The comparison for a transaction that must run only while this holder has the lock."""
        return Compare.version(self.key, self.token)

    @property
    def lost(self) -> bool:
        """False only while the lock is held. See Lease.lost."""
        return bool(quick.kv739_lock_lost(self._handle))

    def _reserve(self) -> Holding:
        if not self._in_use.acquire(blocking=False):
            raise RuntimeError(
                "this lock object is already in use; call the client's lock() for each holder"
            )
        return _LockHandle()

    def _begin(
        self, attempt: Holding, done: Any = None, lost: Any = None, context: Optional[int] = None
    ) -> None:
        code = quick.kv739_lock_begin(
            self._owner._current_handle(), self.key, len(self.key), self._value, len(self._value),
            self._ttl_ms, self._wait_ms, done, lost, context, attempt,
        )  # fmt: skip
        if code < 0:
            raise self._owner._failure(code)

    @staticmethod
    def _has_ended(attempt: Holding, wait_ms: int = 0) -> bool:
        return bool(waiting.kv739_lock_wait(attempt, wait_ms) != lib.PENDING)

    def _finish(self, attempt: Holding) -> bool:
        """Keeps the lock if the attempt, which has ended, acquired it."""
        code = waiting.kv739_lock_wait(attempt, 0)
        lib.check(code)
        if code != 0:
            return False
        self._token = quick.kv739_lock_token(attempt)
        self._handle.value = attempt.take()
        return True

    def _take(self) -> Optional[int]:
        """Returns the pointer to release, or None if the lock is not acquired."""
        pointer = self._handle.take()
        if pointer:
            self._in_use.release()
        return pointer

    def _still_held(self) -> Timeout:
        return Timeout(
            f"the lock {self.key!r} is still held by another client after "
            f"{self._wait_ms / 1000:g} s; retry, or wait longer"
        )


class Lock(BaseLock):
    """A lock that is renewed in the background. It is not reentrant.

    No lock can stop a holder that was paused, so put `guard` into the `if_` list of the
    transactions that it protects.

    `with` raises Timeout if the wait ends first. The lock is released by release(), at
    the end of the block, or by garbage collection.
    """

    def __enter__(self) -> "Lock":
        if not self.acquire():
            raise self._still_held()
        return self

    def __exit__(self, *error: object) -> None:
        with contextlib.suppress(Error):  # the key expires instead
            self.release()

    def acquire(self) -> bool:
        """Returns True once the lock is held, or False if the wait ends first."""
        attempt = self._reserve()
        try:
            self._begin(attempt)
            while not self._has_ended(attempt, STEP_MS):
                pass  # signal handlers run between the steps
            return self._finish(attempt)
        except Error:
            raise  # the attempt has ended without the lock
        except BaseException:
            _abandon(attempt)
            raise
        finally:
            attempt.drop()
            if not self._handle:
                self._in_use.release()

    def release(self, *, timeout: Optional[float] = None) -> bool:
        """Returns False if the lock was not held, or no longer. After an Error, it expires."""
        timeout_ms = milliseconds(timeout)
        return _release(self._take(), timeout_ms)

    def wait_lost(self, timeout: Optional[Duration] = None) -> bool:
        """Waits until `lost` is true or `timeout` has passed, and returns `lost`."""
        return _wait_until(lambda: self.lost, timeout)


def answer_of_put(code: int, result: Any) -> Answer:
    lib.check(code)
    return Answer(True, None, quick.kv739_result_version(result))


def was_released(code: int, _: Any = None) -> bool:
    lib.check(code)
    return code == 0


def _release(pointer: Optional[int], timeout_ms: int) -> bool:
    if not pointer:
        return False
    handle = _LockHandle(pointer)  # releases the lock even if Ctrl-C comes before the call
    return interruptible(
        lambda: was_released(waiting.kv739_lock_release(handle.take(), timeout_ms))
    )


def _abandon(attempt: Holding) -> None:
    handle = _LockHandle(attempt.take())
    release = threading.Thread(
        target=lambda: waiting.kv739_lock_release(handle.take(), 0), daemon=True
    )
    release.start()
    release.join(ABANDON_S)


def _wait_until(lost: Callable[[], bool], timeout: Optional[Duration]) -> bool:
    for step_ms in steps(wait_seconds("timeout", timeout)):
        if lost():
            return True
        time.sleep(step_ms / 1000)
    return lost()
