"""The client whose calls wait."""

import os
from ctypes import byref, c_int, c_void_p
from types import TracebackType
from typing import Any, Iterator, List, Optional, Sequence, Tuple, Type

from . import _library as lib
from ._errors import Closed, Error, InvalidArgument
from ._interruptible import STEP_MS, interruptible
from ._library import FileName, Page, milliseconds, waiting
from ._values import APPEND, CAS, DELETE, DELETE_IF, GET, GET_STALE, PUT, SET
from ._values import Answer, Bytes, Operation, Stats, to_bytes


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
    """Opens a client. Does not wait for a server.

    `config` is addresses of servers, "db1:50051,db2:50051", or the name of a
    cluster file; without it $KV739_CONFIG or the usual files say. `timeout` is
    that of calls that give none (5 s), `connect_timeout` how long calls wait as
    long as no server was ever connected (1 s), and `max_pending` how many
    operations may wait at once (0: 65536).

    For servers with TLS, `ca` is the file of who signs their certificates, and
    `certificate` and `key` are the program's own; `token` does instead of them.
    `tls` is "require", the default, "prefer" or "off". What is None comes from
    `config`, "db1:50051?ca=ca.crt", or from $KV739_CA, $KV739_CERT, $KV739_KEY,
    $KV739_TOKEN and $KV739_TLS.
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
    """Raises an Error unless the cluster answers a read; without a timeout in 1 s."""
    name, timeout_ms = os.fsencode(config), milliseconds(timeout)
    interruptible(lambda: lib.check(waiting.kv739_ping(name, timeout_ms)))


class Client:
    """A connection to a cluster, for any number of threads.

    It closes with its `with`, by close(), or when nobody refers to it. After a
    fork only the parent can use it: calls of the child raise Forked, and the child
    opens its own client.

    Ctrl-C, or any signal handler that raises, interrupts a call. An interrupted
    write continues until its timeout, so it may still take effect.
    """

    def __init__(self, handle: lib.Handle) -> None:
        """For connect()."""
        self._handle: Optional[lib.Handle] = handle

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
        """Closes the client; calls of other threads that wait go on to their end."""
        self._handle = None

    # ---- one key ----

    def get(
        self, key: Bytes, *, stale: bool = False, timeout: Optional[float] = None
    ) -> Optional[bytes]:
        """The value, or None when there is no such key.

        stale: as any server of the key's group has it, perhaps an old one.
        """
        return self._call(GET_STALE if stale else GET, key, timeout).value

    def read(self, key: Bytes, *, timeout: Optional[float] = None) -> Answer:
        """The value with its version."""
        return self._call(GET, key, timeout)

    def put(self, key: Bytes, value: Bytes, *, timeout: Optional[float] = None) -> Answer:
        """Sets the value."""
        return self._call(PUT, key, timeout, value)

    def set(self, key: Bytes, value: Bytes, *, timeout: Optional[float] = None) -> Answer:
        """Sets the value without asking what was there, which is cheaper."""
        return self._call(SET, key, timeout, value)

    def append(self, key: Bytes, value: Bytes, *, timeout: Optional[float] = None) -> Answer:
        """Adds to the end of the value, making it when there is none."""
        return self._call(APPEND, key, timeout, value)

    def delete(self, key: Bytes, *, timeout: Optional[float] = None) -> Answer:
        """Deletes the key, if it is there."""
        return self._call(DELETE, key, timeout)

    def compare_and_swap(
        self, key: Bytes, expected: int, value: Bytes, *, timeout: Optional[float] = None
    ) -> Answer:
        """Sets the value if the key has the version `expected`; 0: if it is not there."""
        return self._call(CAS, key, timeout, value, expected)

    def delete_if(
        self, key: Bytes, expected: int, *, timeout: Optional[float] = None
    ) -> Answer:
        """Deletes the key if it has the version `expected`, which is not 0."""
        return self._call(DELETE_IF, key, timeout, b"", expected)

    # ---- many keys ----

    def batch(
        self, operations: Sequence[Operation], *, timeout: Optional[float] = None
    ) -> List[Answer]:
        """Runs many operations side by side and waits for all.

        Each has its own outcome: a batch is not atomic. When some fail, the
        BatchError that is raised has them all. Operations on one key take
        effect in their order.
        """
        return interruptible(lambda: self._batch(operations, timeout))

    def keys(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> Iterator[bytes]:
        """All keys that begin with `prefix`, fetched page by page.

        They come by slot (a hash of the key), then by key. One that is there all
        the time comes once, one that comes or goes meanwhile once or not at all.
        `timeout` is that of each page, and `stale` as in get().
        """
        flags = lib.KEYS_ONLY | (lib.STALE if stale else 0)
        for page in self._pages(prefix, flags, timeout):
            for key, _ in page.entries:
                yield key

    def items(
        self, prefix: Bytes = b"", *, stale: bool = False, timeout: Optional[float] = None
    ) -> Iterator[Tuple[bytes, bytes]]:
        """As keys(), with the values."""
        for page in self._pages(prefix, lib.STALE if stale else 0, timeout):
            yield from page.entries

    def stats(self) -> Stats:
        """Counters since the client was opened."""
        if self._handle is None:
            raise Closed("the client is closed")
        return lib.stats_of(self._handle)

    # ---- servers ----

    def die(self, server: str, *, clean: bool, timeout: Optional[float] = None) -> None:
        """Stops a server; clean: in order, and returns when it is gone."""
        self._on_server(waiting.kv739_client_die, server, clean, timeout)

    def start(self, server: str, *, new: bool, timeout: Optional[float] = None) -> None:
        """Starts a server: one that was stopped, or a new one that joins."""
        self._on_server(waiting.kv739_client_start, server, new, timeout)

    def leave(self, server: str, *, clean: bool, timeout: Optional[float] = None) -> None:
        """Takes a server out of the cluster; clean: and its process ends."""
        self._on_server(waiting.kv739_client_leave, server, clean, timeout)

    # ----

    # The handle must not stay in a variable: a traceback would keep it open.

    def _call(
        self,
        kind: int,
        key: Bytes,
        timeout: Optional[float],
        value: Bytes = b"",
        expected: int = 0,
    ) -> Answer:
        key, value = to_bytes(key), to_bytes(value)
        item = lib.Item(kind, (key, len(key)), (value, len(value)), expected)
        result, call = c_void_p(), c_void_p()
        handle = self._handle  # stays open until the call has ended
        try:
            code = waiting.kv739_client_begin(
                handle, item, milliseconds(timeout), STEP_MS, result, call
            )
            while code == lib.PENDING:  # signal handlers run between the steps
                code = waiting.kv739_call_wait(call, STEP_MS, result)
            if code < 0:
                raise self._failure(code)
            return lib.answer_of(code == 0 or kind in (PUT, APPEND), result)
        finally:
            del handle
            lib.quick.kv739_result_free(result)
            if call:
                lib.quick.kv739_call_free(call)

    def _batch(self, operations: Sequence[Operation], timeout: Optional[float]) -> List[Answer]:
        count = len(operations)
        codes = (c_int * count)()
        results = (c_void_p * count)()
        try:
            code = waiting.kv739_client_batch(
                self._handle, lib.items_of(operations), count, milliseconds(timeout),
                codes, results,
            )  # fmt: skip
            if code < 0 and not any(codes):
                raise self._failure(code)  # of the call, before any began
            return lib.answers_of(operations, code, codes, results)
        finally:
            for result in results:
                lib.quick.kv739_result_free(result)

    def _pages(self, prefix: Bytes, flags: int, timeout: Optional[float]) -> Iterator[Page]:
        start = to_bytes(prefix)
        cursor = lib.Cursor()
        more = True
        while more:
            page = interruptible(lambda: self._page(start, flags, cursor, timeout))
            more = page.more
            yield page

    def _page(
        self, prefix: bytes, flags: int, cursor: lib.Cursor, timeout: Optional[float]
    ) -> Page:
        result = c_void_p()
        try:
            code = waiting.kv739_client_scan(
                self._handle, prefix, len(prefix), 0, flags, byref(cursor),
                milliseconds(timeout), byref(result),
            )  # fmt: skip
            if code < 0:
                raise self._failure(code)
            return lib.page_of(result)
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
