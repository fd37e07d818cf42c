"""Watches, for the blocking client and the asyncio client."""

import asyncio
import ctypes
import threading
from ctypes import POINTER, byref, c_char_p, c_int, c_size_t, c_void_p
from typing import Any, Awaitable, Generator, Optional

from . import _library as lib
from ._arguments import wait_seconds
from ._errors import Closed, InvalidArgument
from ._interruptible import STEP_MS, steps
from ._library import declare, milliseconds, quick, waiting
from ._requests import answer_reader
from ._values import Bytes, Duration, Event, EventType, to_bytes, value_or_collection
from ._wakeup import BaseAsyncClient, Done, ReadyCallback, Wakeup, on_ready

_KEY, _LIST, _RELIST, _NOWAIT = 1, 2, 4, 8  # KV739_WATCH_*
# With a backlog, an AsyncWatch lets other tasks run after this many events.
_EVENTS_PER_TURN = 64

_out = POINTER(c_void_p)
declare(quick, "watch_open", c_int, c_void_p, c_char_p, c_size_t, c_int, c_char_p, c_int, _out)
for _library in (quick, waiting):
    declare(_library, "watch_started", c_int, c_void_p, c_int)
    declare(_library, "watch_next", c_int, c_void_p, c_int, _out)
declare(waiting, "watch_notify", c_int, c_void_p, ReadyCallback, c_void_p)
declare(quick, "watch_cursor", c_char_p, c_void_p)
declare(waiting, "watch_cancel", None, c_void_p)
declare(waiting, "watch_close", None, c_void_p)
declare(quick, "event_free", None, c_void_p)
declare(quick, "event_type", c_int, c_void_p)
declare(quick, "event_listed", c_int, c_void_p)
declare(quick, "event_key", c_void_p, c_void_p, POINTER(c_size_t))
declare(quick, "event_collection", c_char_p, c_void_p)
declare(quick, "event_value", c_void_p, c_void_p, POINTER(c_size_t))
_event_answer = answer_reader("event_", c_void_p)

_TYPES = dict(enumerate(EventType, 1))  # by KV739_EVENT_*


class _WatchHandle(c_void_p):
    """A kv739_watch. Each call holds a reference, so it is never freed during a call."""

    def __del__(self, _close: Any = waiting.kv739_watch_close) -> None:
        _close(self)


class _EventHandle(c_void_p):
    def free(self, _free: Any = quick.kv739_event_free) -> None:
        pointer, self.value = self.value, None
        _free(pointer)

    __del__ = free

    def event(self) -> Event:
        kind = _TYPES[quick.kv739_event_type(self)]
        has_value = kind in (EventType.PUT, EventType.TOUCHED)
        value = self._bytes(quick.kv739_event_value) if has_value else None
        if value == b"":
            value = value_or_collection(b"", quick.kv739_event_collection(self))
        item = _event_answer(True, value, self)
        key, listed = self._bytes(quick.kv739_event_key), quick.kv739_event_listed(self) != 0
        return Event(kind, key, value, item.version, listed=listed, **vars(item))

    def _bytes(self, function: Any) -> bytes:
        length = c_size_t()
        return ctypes.string_at(function(self, byref(length)), length.value)


class _BaseWatch:
    def __init__(
        self,
        client: lib.BaseClient,
        key: Optional[Bytes],
        prefix: Optional[Bytes],
        cursor: Optional[str],
        list: bool,
        relist: bool,
        timeout: Optional[float],
    ) -> None:
        """Internal. Use the client's watch()."""
        watched = prefix if key is None else key
        if watched is None or (key is not None and prefix is not None):
            raise TypeError('watch needs either a key or a prefix; prefix="" watches all keys')
        start, position = to_bytes(watched), to_bytes("" if cursor is None else cursor)
        if b"\0" in position:
            raise InvalidArgument("the cursor is damaged: it contains a NUL byte")
        flags = _NOWAIT | _KEY * (key is not None) | _LIST * bool(list) | _RELIST * bool(relist)
        self._client = client  # a garbage collected client would end the watch
        self._handle: Optional[_WatchHandle] = _WatchHandle()
        # An event stays here until it is returned, so that Ctrl-C cannot drop it.
        self._taken = _EventHandle()
        self._cursor = position
        code = quick.kv739_watch_open(
            client._current_handle(), start, len(start), flags, position, milliseconds(timeout),
            self._handle,
        )  # fmt: skip
        if code < 0:
            raise client._failure(code)

    @property
    def cursor(self) -> Optional[str]:
        """The position after the last event that was returned; None during a listing.

        Any process can pass it to watch() to continue from there. It remains available
        after close().
        """
        return self._cursor.decode() or None

    def close(self) -> None:
        """Ends the watch, and with it any loop over its events."""
        handle, self._handle = self._handle, None
        if handle is not None:
            waiting.kv739_watch_cancel(handle)

    def _open_handle(self) -> _WatchHandle:
        handle = self._handle
        if handle is None:
            raise Closed("the watch is closed")
        return handle

    def _started(self, library: ctypes.CDLL, wait_ms: int) -> bool:
        handle = self._open_handle()
        code: int = library.kv739_watch_started(handle, wait_ms)
        lib.check(code)
        self._cursor = quick.kv739_watch_cursor(handle)
        return code != lib.PENDING

    def _take(self, library: ctypes.CDLL, wait_ms: int) -> Optional[Event]:
        handle = self._open_handle()
        if not self._taken:
            lib.check(library.kv739_watch_next(handle, wait_ms, self._taken))
        event = self._taken.event() if self._taken else None
        cursor = quick.kv739_watch_cursor(handle)
        self._taken.free()
        self._cursor = cursor
        return event


class Watch(_BaseWatch):
    """An iterator over Events: every change of a key, exactly once and in order.

    If events are no longer stored, it raises GoneError. After an Error that is
    `retryable`, iterating again continues without a gap.

    It is closed by close(), which any thread may call, at the end of a `with` block, or
    by garbage collection.
    """

    def __init__(self, client: lib.BaseClient, *arguments: Any) -> None:
        """Internal. Use Client.watch()."""
        super().__init__(client, *arguments)
        self._reading = threading.Lock()
        try:
            while not self._started(waiting, STEP_MS):
                pass  # signal handlers run between the steps
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Event:
        try:
            event = self.poll(None)
        except Closed:
            if self._handle is not None:
                raise  # the client was closed, not the watch
            event = None
        if event is None:
            raise StopIteration
        return event

    def poll(self, timeout: Optional[Duration] = 0) -> Optional[Event]:
        """Returns the next event, or None if there is none within `timeout`."""
        for wait_ms in steps(wait_seconds("timeout", timeout)):
            with self._reading:
                event = self._take(waiting, wait_ms)
            if event is not None:
                return event
        return None


class AsyncWatch(_BaseWatch):
    """Like Watch, for `async with` and `async for`. A cancelled wait loses no event."""

    def __init__(self, client: BaseAsyncClient, *arguments: Any) -> None:
        """Internal. Use AsyncClient.watch()."""
        self._loop = client._loop
        self._wakeup = Wakeup(client._loop())
        self._polls = 0
        super().__init__(client, *arguments)

    def __await__(self) -> Generator[Any, None, "AsyncWatch"]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> "AsyncWatch":
        self._loop()
        try:
            await self._wakeup.until(lambda: self._started(quick, 0) or self._notify())
        except BaseException:
            self.close()
            raise
        return self

    async def poll(self, timeout: Optional[Duration] = 0) -> Optional[Event]:
        """Returns the next event, or None if there is none within `timeout`."""
        self._loop()
        seconds = wait_seconds("timeout", timeout)
        self._polls += 1
        if self._polls % _EVENTS_PER_TURN == 0:
            await asyncio.sleep(0)
        return await self._wakeup.until(self._take_or_notify, seconds)

    @property
    def cursor(self) -> Optional[str]:
        """See Watch.cursor."""
        self._refresh_cursor()
        return super().cursor

    def close(self) -> Awaitable[None]:  # type: ignore[override]
        """Ends the watch. Awaiting the result is optional."""
        self._refresh_cursor()
        super().close()
        self._wakeup.wake()
        return Done()

    def _refresh_cursor(self) -> None:
        """The position also advances while there are no events, which wakes no task."""
        if self._handle is not None and not self._taken:
            self._cursor = quick.kv739_watch_cursor(self._handle)

    def _take_or_notify(self) -> Optional[Event]:
        event = self._take(quick, 0)
        if event is None:
            self._notify()
        return event

    def _notify(self) -> bool:
        lib.check(waiting.kv739_watch_notify(self._open_handle(), on_ready, self._wakeup.number))
        return False

    # Generated from Watch. Do not edit the rest of this class.
    # To regenerate it, run cmake/generate_asyncio.py.

    async def __aexit__(self, *error: object) -> None:
        self.close()

    def __aiter__(self) -> "AsyncWatch":
        return self

    async def __anext__(self) -> Event:
        try:
            event = await self.poll(None)
        except Closed:
            if self._handle is not None:
                raise  # the client was closed, not the watch
            event = None
        if event is None:
            raise StopAsyncIteration
        return event
