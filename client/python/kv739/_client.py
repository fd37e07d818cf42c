"""The blocking client."""

import os
import time
from ctypes import byref, c_void_p
from types import TracebackType
from typing import Any, Callable, Iterable, Iterator, List, Optional, Sequence, Tuple, Type

from . import _library as lib
from ._errors import Closed, Error, InvalidArgument
from ._interruptible import STEP_MS, interruptible
from ._lease import Lease, Lock
from ._library import FileName, Page, milliseconds, waiting
from ._packed import answers_of, pack, page_of
from ._ranges import BlockingRanges
from ._requests import BlockingCalls, Convert, Operation, T, request_of
from ._transaction import Compare, Transaction, TransactionResult
from ._update import Changes, Key, Update, Values
from ._values import Answer, Bytes, Duration, Stats, to_bytes
from ._views import Views, open_view
from ._watch import Watch


def connect(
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
) -> "Client":
    """Opens a client without waiting for a server.

    `config` is a list of addresses ("db1:50051,db2:50051") or the path of a cluster
    file. The default is $KV739_CONFIG, or else the first that exists of ./config,
    ~/.config/kv739/config, /etc/kv739/config and /etc/kv739/cluster.conf, or else
    localhost:50051 if a server listens there (`kv739d --single`).

    With "db1:50051?namespace=shop", all keys of this client are within that namespace.
    With "?zone=rack1" or $KV739_ZONE, stale and session reads prefer that zone.

    `timeout` is the default timeout of calls (5 s). `connect_timeout` limits the wait
    for the first connection (1 s). `max_pending` limits the number of pending
    operations (0 means 65536).

    For TLS, `ca` is the CA certificate file. Authenticate with the files `certificate`
    and `key`, or with a `token`. `tls` is "require" (the default), "prefer" or "off".
    An argument that is None is taken from `config` ("db1:50051?ca=ca.crt"), or else
    from $KV739_CA, $KV739_CERT, $KV739_KEY, $KV739_TOKEN or $KV739_TLS.
    """
    return Client(
        lib.open_handle(
            *(config, timeout, connect_timeout, max_pending),
            *(ca, certificate, key, token, tls),
        )
    )


def ping(
    config: FileName = "", *, timeout: Optional[float] = None
) -> None:
    """Raises Error unless the cluster serves a read within the timeout (default 1 s)."""
    name, timeout_ms = os.fsencode(config), milliseconds(timeout)
    interruptible(lambda: lib.check(waiting.kv739_ping(name, timeout_ms)))


class Client(BlockingCalls, BlockingRanges, Views):
    """A thread-safe connection to a cluster.

    It is closed by close(), at the end of a `with` block, or by garbage collection.
    After a fork, calls in the child raise Forked; the child must open its own client.

    Ctrl-C, or any signal handler that raises, interrupts a call. An interrupted write
    continues until its timeout, so it may still take effect.
    """

    def __init__(self, handle: lib.Handle) -> None:
        """Internal. Use connect()."""
        self._handle: Optional[lib.Handle] = handle
        self._timeout_ms = handle.timeout_ms

    def __enter__(self) -> "Client":
        return self

    def __exit__(
        self,
        kind: Optional[Type[BaseException]],
        error: Optional[BaseException],
        traceback: Optional[TracebackType],
    ) -> None:
        self.close()

    def close(self) -> None:
        """Closes the client. Calls in progress in other threads run to completion.

        Its watches then raise Closed. Its locks and leases are lost, and their keys expire.
        """
        self._handle = None

    # ---- many keys ----

    def batch(
        self, operations: Sequence[Operation], *, timeout: Optional[float] = None
    ) -> List[Answer]:
        """Runs operations concurrently and waits for all of them.

        Operations on the same key take effect in order. A batch is not atomic: if any
        operation fails, BatchError is raised with the outcome of each.
        """
        return interruptible(lambda: self._batch(operations, timeout))

    def keys(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> Iterator[bytes]:
        """Yields the keys that start with `prefix`, fetching one page at a time.

        Keys are ordered by slot (a hash of the key), then by key. A key that exists
        throughout the scan appears exactly once; a key that is created or deleted
        meanwhile appears at most once. `timeout` applies to each page. For `stale`, see
        get().
        """
        flags = lib.KEYS_ONLY | (lib.STALE if stale else 0)
        for page in self._pages(prefix, flags, timeout):
            for key, _ in page.entries:
                yield key

    def items(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> Iterator[Tuple[bytes, bytes]]:
        """Like keys(), but yields (key, value) pairs."""
        for page in self._pages(prefix, lib.STALE if stale else 0, timeout):
            yield from page.entries

    def entries(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> Iterator[Tuple[bytes, Answer]]:
        """Like keys(), but yields each key with what read() would return."""
        for page in self._pages(prefix, lib.STALE if stale else 0, timeout, answers=True):
            yield from page.entries

    def view(
        self, ttl: Duration = 30, *, token: Optional[int] = None, timeout: Optional[float] = None
    ) -> "Client":
        """Returns a client whose gets, scans, ranges and counts all show one instant.

        The view is renewed until it is closed, and ends within `ttl` after the program has
        died. Reads of a lost view raise GoneError. With another view's `token`, this only
        reads that view.
        """
        return Client(interruptible(lambda: open_view(self._handle, ttl, token, timeout)))

    def stats(self) -> Stats:
        """Returns counters since the client was opened."""
        if self._current_handle() is None:
            raise Closed("the client is closed")
        return lib.stats_of(self._current_handle())

    # ---- transactions, watches and locks ----

    def transaction(
        self,
        if_: Iterable[Compare] = (),
        then: Iterable[Operation] = (),
        else_: Iterable[Operation] = (),
        *,
        timeout: Optional[float] = None,
    ) -> TransactionResult:
        """Atomically runs `then` if all comparisons hold, and otherwise `else_`.

        Gets see the state before the transaction. A branch may write a key only once, and
        its writes return no old values. If an operation of the chosen branch is impossible,
        Refused is raised and nothing is written.
        """
        return self._commit(Transaction(if_, then, else_), timeout)

    def update(
        self,
        keys: Iterable[Key],
        function: Callable[[Values[Key]], Changes],
        *,
        timeout: Optional[float] = None,
    ) -> Changes:
        """Reads `keys`, calls `function`, and commits its changes if no key was written since.

        `function` gets a dict from each key to its value or None. It returns a dict of new
        values (None deletes a key), a list of Operations, or None to change nothing. A new
        value removes the key's time to live, as set() does. To give up, raise an exception.

        After a conflict `function` is called again, so it should have no side effects.
        Callers that compete for a key take turns. No attempt starts after `timeout`; Timeout
        is raised instead. Returns the last result of `function`.
        """
        update = Update(keys, milliseconds(timeout) or self._timeout_ms)
        committed = False
        try:
            while True:
                changes = function(update.values(self._commit(update, timeout)))
                commit = update.commit_of(changes)
                if commit is None or (committed := bool(self._commit(commit, timeout))):
                    return changes
                time.sleep(update.backoff())
        finally:
            if not committed:
                update.cancel(self._handle)

    def watch(
        self,
        key: Optional[Bytes] = None,
        *,
        prefix: Optional[Bytes] = None,
        cursor: Optional[str] = None,
        list: bool = False,
        relist: bool = False,
        timeout: Optional[float] = None,
    ) -> Watch:
        """Watches one `key`, or all keys with a `prefix`. No later write is missed.

        `cursor` resumes an earlier watch of the same keys. Without a cursor, list=True
        first delivers the current keys as PUT events, and then SYNCED. With relist=True, a
        watch that would raise GoneError delivers RESET and lists the keys again. `timeout`
        applies to each request of the watch, not to the time between events.
        """
        return Watch(self, key, prefix, cursor, list, relist, timeout)

    def lock(
        self, key: Bytes, ttl: Duration, *, value: Bytes = b"", wait: Optional[Duration] = None
    ) -> Lock:
        """Returns a Lock, which a `with` statement or acquire() acquires.

        If the holder dies, the lock is free after `ttl`. `wait` limits the wait for another
        holder: 0 tries once, and None waits without a limit.
        """
        return Lock(self, key, value, ttl, wait)

    def elect(
        self, key: Bytes, name: Bytes, ttl: Duration, *, wait: Optional[Duration] = None
    ) -> Lock:
        """Like lock(). The holder is the leader, and get(key) returns its `name`."""
        return Lock(self, key, name, ttl, wait)

    def lease(self, ttl: Duration) -> Lease:
        """Returns a Lease, whose keys expire within `ttl` after the program has died."""
        return Lease(self, ttl)

    # ---- servers ----

    def die(self, server: str, *, clean: bool, timeout: Optional[float] = None) -> None:
        """Stops a server: gracefully if `clean` is true, otherwise immediately."""
        self._on_server(waiting.kv739_client_die, server, clean, timeout)

    def start(self, server: str, *, new: bool, timeout: Optional[float] = None) -> None:
        """Restarts a stopped server, or starts a `new` one that joins the cluster."""
        self._on_server(waiting.kv739_client_start, server, new, timeout)

    def leave(self, server: str, *, clean: bool, timeout: Optional[float] = None) -> None:
        """Removes a server from the cluster. If `clean`, also waits for it to exit."""
        self._on_server(waiting.kv739_client_leave, server, clean, timeout)

    # ----

    # The handle must not stay in a variable: a traceback would keep it open.

    def _current_handle(self) -> Optional[lib.Handle]:
        return self._handle

    def _run(self, operation: Operation, timeout: Optional[float], convert: Convert[T]) -> T:
        begin = waiting.kv739_client_execute_begin
        return self._call(begin, request_of(operation), operation, timeout, convert)

    def _commit(self, transaction: Transaction, timeout: Optional[float]) -> TransactionResult:
        begin = waiting.kv739_client_commit_begin
        return self._call(begin, transaction, transaction, timeout, type(transaction).result_of)

    def _call(
        self,
        begin: Any,
        request: Any,
        subject: Any,
        timeout: Optional[float],
        convert: Callable[[Any, int, Any], T],
    ) -> T:
        result, call = c_void_p(), c_void_p()
        handle = self._handle  # stays open until the call has ended
        try:
            code = begin(handle, request, milliseconds(timeout), STEP_MS, result, call)
            while code == lib.PENDING:  # signal handlers run between the steps
                code = waiting.kv739_call_wait(call, STEP_MS, result)
            if code < 0:
                raise self._failure(code)
            return convert(subject, code, result)
        finally:
            del handle
            lib.quick.kv739_result_free(result)
            if call:
                lib.quick.kv739_call_free(call)

    def _batch(self, operations: Sequence[Operation], timeout: Optional[float]) -> List[Answer]:
        requests, result = pack(operations), c_void_p()
        try:
            code = waiting.kv739_client_batch_packed(
                self._handle, requests, len(requests), milliseconds(timeout), result
            )
            if not result:
                raise self._failure(code)  # of the call, before any began
            return answers_of(operations, code, result)
        finally:
            lib.quick.kv739_result_free(result)

    def _pages(
        self, prefix: Bytes, flags: int, timeout: Optional[float], answers: bool = False
    ) -> Iterator[Page]:
        start = to_bytes(prefix)
        cursor = lib.Cursor()
        more = True
        while more:
            page = interruptible(lambda: self._page(start, flags, cursor, timeout, answers))
            more = page.more
            yield page

    def _page(
        self, prefix: bytes, flags: int, cursor: lib.Cursor, timeout: Optional[float], answers: bool
    ) -> Page:
        result = c_void_p()
        try:
            code = waiting.kv739_client_scan(
                self._handle, prefix, len(prefix), 0, flags, byref(cursor),
                milliseconds(timeout), byref(result),
            )  # fmt: skip
            if code < 0:
                raise self._failure(code)
            return page_of(result, answers)
        finally:
            lib.quick.kv739_scan_result_free(result)

    def _on_server(
        self, function: Any, server: str, flag: bool, timeout: Optional[float]
    ) -> None:
        def work() -> None:
            code = function(self._handle, server.encode(), flag, milliseconds(timeout))
            if code < 0:
                raise self._failure(code)

        interruptible(work)

    def _failure(self, code: int) -> Error:
        # A call that was under way when the client was closed has its own.
        if code == InvalidArgument.code and self._handle is None:
            return Closed("the client is closed")
        return lib.failure(code)
