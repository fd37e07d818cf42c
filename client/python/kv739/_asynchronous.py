"""The asyncio client.

The library runs callbacks on its own thread, where results are queued. Only the first
result in the queue wakes the event loop, because a wake-up costs more than handling a
result.
"""

import _thread
import asyncio
import atexit
import functools
import inspect
import itertools
import os
import threading
from collections import deque
from ctypes import byref
from types import TracebackType
from typing import (
    Any,
    AsyncIterator,
    Awaitable,
    Callable,
    Deque,
    Dict,
    Iterable,
    List,
    Optional,
    Sequence,
    Set,
    Tuple,
    Type,
    Union,
    cast,
)

from . import _library as lib
from ._async_lease import AsyncLease, AsyncLock
from ._errors import Closed, Error
from ._library import FileName, Page, milliseconds, quick
from ._packed import answers_of, pack, page_of
from ._ranges import AsyncRanges
from ._requests import AsyncCalls, Convert, Operation, T, request_of
from ._thread_state import ThreadState
from ._transaction import Compare, Transaction, TransactionResult
from ._update import Changes, Key, Update, Values
from ._values import Answer, Bytes, Duration, Stats, to_bytes
from ._views import Views, open_view
from ._wakeup import BaseAsyncClient, Done
from ._watch import AsyncWatch

# Makes what a call gives of what the library calls back with.
Take = Callable[..., T]


def connect_async(
    config: FileName = "",
    *,
    timeout: Optional[float] = None,
    connect_timeout: Optional[float] = None,
    max_pending: int = 0,
    ca: Optional[FileName] = None,
    certificate: Optional[FileName] = None,
    key: Optional[FileName] = None,
    token: Optional[str] = None,
    tls: Optional[str] = None,
) -> "AsyncClient":
    """Like connect(), but returns an AsyncClient for the running event loop."""
    loop = asyncio.get_running_loop()
    handle = lib.open_handle(
        *(config, timeout, connect_timeout, max_pending),
        *(ca, certificate, key, token, tls),
    )
    return AsyncClient(handle, loop)


class AsyncClient(AsyncCalls, AsyncRanges, BaseAsyncClient, Views):
    """A connection to a cluster for one event loop. Its methods mirror those of Client.

    It is closed by close(), at the end of an `async with` block, or by garbage
    collection. Concurrent calls are unordered. A write may take effect even if its task
    is cancelled.
    """

    def __init__(self, handle: lib.Handle, loop: asyncio.AbstractEventLoop) -> None:
        """Internal. Use connect_async()."""
        self._connection = _Connection(handle, loop)
        self._timeout_ms = handle.timeout_ms

    def __del__(self) -> None:
        # The garbage collector may run in a callback, which cannot close its client.
        if self._connection.handle is not None:
            try:
                _thread.start_new_thread(self._connection.close, ())
            except RuntimeError:
                pass  # it is closed at exit

    def close(self) -> Awaitable[None]:
        """Closes the client. Pending calls raise Closed, or OutcomeUnknown for sent writes.

        Its watches raise Closed. Its locks and leases are lost, and their keys expire.
        Awaiting the result is optional.
        """
        self._connection.close()
        return Done()

    async def batch(
        self, operations: Sequence[Operation], *, timeout: Optional[float] = None
    ) -> List[Answer]:
        if not operations:
            return []

        requests = pack(operations)
        return await self._start(
            quick.kv739_client_batch_packed_async, functools.partial(answers_of, operations),
            requests, len(requests), milliseconds(timeout), _on_answer,
        )  # fmt: skip

    async def view(
        self, ttl: Duration = 30, *, token: Optional[int] = None, timeout: Optional[float] = None
    ) -> "AsyncClient":
        # Opening blocks, so it uses a handle that close() cannot free meanwhile.
        own = open_view(self._current_handle(), ttl, token or 1, timeout)
        if token is None:
            own = await self._loop().run_in_executor(None, open_view, own, ttl, None, timeout)
        return AsyncClient(own, self._loop())

    async def flush(self) -> None:
        """Waits until all earlier calls have completed."""
        begun = self._connection.begun()
        if begun:
            await asyncio.wait(begun)

    async def update(
        self,
        keys: Iterable[Key],
        function: Callable[[Values[Key]], Union[Awaitable[Changes], Changes]],
        *,
        timeout: Optional[float] = None,
    ) -> Changes:
        """`function` may be a coroutine function."""
        update = Update(keys, milliseconds(timeout) or self._timeout_ms)
        committed = False
        try:
            while True:
                got = function(update.values(await self._commit(update, timeout)))
                changes = cast(Changes, await got if inspect.isawaitable(got) else got)
                commit = update.commit_of(changes)
                if commit is None or (committed := bool(await self._commit(commit, timeout))):
                    return changes
                await asyncio.sleep(update.backoff())
        finally:
            if not committed:
                update.cancel(self._current_handle())

    async def _pages(
        self, prefix: Bytes, flags: int, timeout: Optional[float], answers: bool = False
    ) -> AsyncIterator[Page]:
        start = to_bytes(prefix)
        cursor = lib.Cursor()
        take = functools.partial(_page, answers)
        more = True
        while more:
            page, cursor = await self._start(
                quick.kv739_client_scan_async, take, start, len(start), 0, flags,
                byref(cursor), milliseconds(timeout), _on_answer,
            )  # fmt: skip
            more = page.more
            yield page

    def _run(
        self, operation: Operation, timeout: Optional[float], convert: Convert[T]
    ) -> "asyncio.Future[T]":
        def take(code: int, result: int) -> T:
            lib.check(code)
            return convert(operation, code, result)

        return self._start(
            quick.kv739_client_execute_async, take, request_of(operation),
            milliseconds(timeout), _on_answer,
        )  # fmt: skip

    def _commit(
        self, transaction: Transaction, timeout: Optional[float]
    ) -> Awaitable[TransactionResult]:
        def take(code: int, result: int) -> TransactionResult:
            lib.check(code)
            return transaction.result_of(code, result)

        return self._start(
            quick.kv739_client_commit_async, take, transaction, milliseconds(timeout), _on_answer
        )

    def _current_handle(self) -> Optional[lib.Handle]:
        return self._connection.handle

    def _start_call(self, function: Any, take: Any, *arguments: Any) -> Awaitable[Any]:
        return self._start(function, take, *arguments, _on_answer)

    def _loop(self) -> asyncio.AbstractEventLoop:
        if asyncio.get_running_loop() is not self._connection.loop:
            raise RuntimeError("the client belongs to another event loop")
        return self._connection.loop

    def _failure(self, code: int) -> Error:
        closed = self._connection.handle is None
        return Closed("the client is closed") if closed else lib.failure(code)

    def _start_on(
        self, target: Any, function: Any, take: "Take[T]", *arguments: Any
    ) -> "asyncio.Future[T]":
        """Like _start(), for a call on a lease or lock."""
        return self._start(lambda _, *rest: function(target, *rest), take, *arguments, _on_answer)

    def _start(self, function: Any, take: "Take[T]", *arguments: Any) -> "asyncio.Future[T]":
        future: "asyncio.Future[T]" = self._loop().create_future()
        number = next(_numbers)
        _waiting[number] = self._connection, future, take
        code = -1
        try:
            code = function(self._connection.handle, *arguments, number)
        finally:
            if code < 0:
                del _waiting[number]
        if code < 0:
            raise self._failure(code)
        self._connection.started += 1
        return future

    # Generated from Client. Do not edit the rest of this class.
    # To regenerate it, run cmake/generate_asyncio.py.

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(
        self,
        kind: Optional[Type[BaseException]],
        error: Optional[BaseException],
        traceback: Optional[TracebackType],
    ) -> None:
        self.close()

    async def keys(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> AsyncIterator[bytes]:
        flags = lib.KEYS_ONLY | (lib.STALE if stale else 0)
        async for page in self._pages(prefix, flags, timeout):
            for key, _ in page.entries:
                yield key

    async def items(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> AsyncIterator[Tuple[bytes, bytes]]:
        async for page in self._pages(prefix, lib.STALE if stale else 0, timeout):
            for item in page.entries:
                yield item

    async def entries(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> AsyncIterator[Tuple[bytes, Answer]]:
        async for page in self._pages(prefix, lib.STALE if stale else 0, timeout, answers=True):
            for item in page.entries:
                yield item

    def stats(self) -> Stats:
        if self._current_handle() is None:
            raise Closed("the client is closed")
        return lib.stats_of(self._current_handle())

    async def transaction(
        self,
        if_: Iterable[Compare] = (),
        then: Iterable[Operation] = (),
        else_: Iterable[Operation] = (),
        *,
        timeout: Optional[float] = None,
    ) -> TransactionResult:
        return await self._commit(Transaction(if_, then, else_), timeout)

    def watch(
        self,
        key: Optional[Bytes] = None,
        *,
        prefix: Optional[Bytes] = None,
        cursor: Optional[str] = None,
        list: bool = False,
        relist: bool = False,
        timeout: Optional[float] = None,
    ) -> AsyncWatch:
        """Use `async with` or `await` on the result to wait until the watch has started."""
        return AsyncWatch(self, key, prefix, cursor, list, relist, timeout)

    def lock(
        self, key: Bytes, ttl: Duration, *, value: Bytes = b"", wait: Optional[Duration] = None
    ) -> AsyncLock:
        return AsyncLock(self, key, value, ttl, wait)

    def elect(
        self, key: Bytes, name: Bytes, ttl: Duration, *, wait: Optional[Duration] = None
    ) -> AsyncLock:
        return AsyncLock(self, key, name, ttl, wait)

    def lease(self, ttl: Duration) -> AsyncLease:
        return AsyncLease(self, ttl)


class _Connection:
    """A handle and the results queued for its event loop. It outlives its AsyncClient."""

    def __init__(self, handle: lib.Handle, loop: asyncio.AbstractEventLoop) -> None:
        self.handle: Optional[lib.Handle] = handle
        self.loop = loop
        self.started = 0  # calls; only the loop's thread counts
        self._answered = 0  # only callbacks count
        self._thread_state = ThreadState()
        self._closing = threading.RLock()
        self._ended: "Deque[Tuple[asyncio.Future[Any], Any]]" = deque()
        self._woken = False
        _open.add(self)

    def close(self) -> None:
        """Returns after the last callback, even if another thread started closing."""
        with self._closing:
            handle, self.handle = self.handle, None
            if handle is not None:
                handle.close()
                _open.discard(self)

    def add(self, future: "asyncio.Future[Any]", outcome: Any) -> None:
        """Runs on the library's thread."""
        self._answered += 1
        self._thread_state.keep(self.started > self._answered)
        self._ended.append((future, outcome))
        if self._woken:
            return
        self._woken = True
        try:
            self.loop.call_soon_threadsafe(self._give)
        except RuntimeError:
            pass  # the loop is closed, and nobody waits

    def begun(self) -> "List[asyncio.Future[Any]]":
        waiting = list(_waiting.values())
        return [future for owner, future, _ in waiting if owner is self] + [
            future for future, _ in list(self._ended)
        ]

    def _give(self) -> None:
        self._woken = False  # before the look: what comes after it wakes anew
        while self._ended:
            future, outcome = self._ended.popleft()
            if future.done():
                continue  # cancelled
            if isinstance(outcome, Exception):
                future.set_exception(outcome)
            else:
                future.set_result(outcome)


def _page(answers: bool, code: int, result: int) -> Tuple[Page, lib.Cursor]:
    lib.check(code)
    cursor = lib.Cursor()
    quick.kv739_scan_result_cursor(result, byref(cursor))
    return page_of(result, answers), cursor


def _end(number: int, *arguments: Any) -> None:
    """Runs on the library's thread."""
    connection, future, take = _waiting[number]
    outcome: Any
    try:
        outcome = take(*arguments)
    except Exception as error:
        outcome = error.with_traceback(None)  # of a thread that is no matter
    connection.add(future, outcome)
    del _waiting[number]  # now that begun() sees it elsewhere


_on_answer = lib.Callback(_end)
# By the number that the library hands back.
_waiting: "Dict[int, Tuple[_Connection, asyncio.Future[Any], Take[Any]]]" = {}
_numbers = itertools.count(1)
_open: Set[_Connection] = set()
# A child has no callbacks to wait for, and may find a lock held.
os.register_at_fork(after_in_child=_open.clear)


@atexit.register
def _close_all() -> None:
    """Closes all clients, so that no callback runs after the interpreter exits."""
    for connection in list(_open):
        connection.close()
