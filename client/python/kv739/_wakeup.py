"""Lets the library's thread wake the tasks that wait for a watch, a lease or a lock.

A wake-up carries no data: the task asks the library again. So a cancelled task loses
nothing.
"""

import asyncio
import ctypes
import itertools
import math
import weakref
from ctypes import c_char_p, c_void_p
from typing import Any, Callable, Generator, Optional, Set

from . import _library as lib
from ._requests import T

ReadyCallback = ctypes.CFUNCTYPE(None, c_void_p)
LostCallback = ctypes.CFUNCTYPE(None, c_void_p, c_char_p)


class BaseAsyncClient(lib.BaseClient):
    """What the watches, leases and locks of an AsyncClient use."""

    def _loop(self) -> asyncio.AbstractEventLoop:
        raise NotImplementedError

    def _start_on(
        self, target: Any, function: Any, take: Callable[..., T], *arguments: Any
    ) -> "asyncio.Future[T]":
        raise NotImplementedError


class Done:
    """The result of a method that has finished, but that a program may also await."""

    def __await__(self) -> Generator[None, None, None]:
        yield from ()


class Wakeup:
    """`number` is the context for on_ready, on_done and on_lost."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.number = next(_numbers)
        self._loop = loop
        self._futures: "Set[asyncio.Future[None]]" = set()
        _wakeups[self.number] = self

    async def until(self, check: Callable[[], T], seconds: float = math.inf) -> Optional[T]:
        """Calls check() now and after each wake-up. Returns its first true result, or None."""
        deadline = self._loop.time() + seconds
        while True:
            result = check()
            if result:
                return result
            if self._loop.time() >= deadline:
                return None
            await self._wait(deadline)

    def wake(self) -> None:
        """May be called from any thread."""
        try:
            self._loop.call_soon_threadsafe(self._wake_tasks)
        except RuntimeError:
            pass  # the loop is closed, so no task is waiting

    async def _wait(self, deadline: float) -> None:
        future: "asyncio.Future[None]" = self._loop.create_future()
        timer = None if deadline == math.inf else self._loop.call_at(deadline, self._wake_tasks)
        self._futures.add(future)
        _awaited.add(future)
        try:
            await future
        finally:
            self._futures.discard(future)
            _awaited.discard(future)
            if timer is not None:
                timer.cancel()

    def _wake_tasks(self) -> None:
        for future in self._futures:
            if not future.done():
                future.set_result(None)


def _wake(number: int, *_: Any) -> None:
    wakeup = _wakeups.get(number)
    if wakeup is not None:
        wakeup.wake()


on_ready = ReadyCallback(_wake)
on_done = lib.Callback(_wake)
on_lost = LostCallback(_wake)
_numbers = itertools.count(1)
_wakeups: "weakref.WeakValueDictionary[int, Wakeup]" = weakref.WeakValueDictionary()
# The event loop does not keep a waiting task from being garbage collected; this does.
_awaited: "Set[asyncio.Future[None]]" = set()
