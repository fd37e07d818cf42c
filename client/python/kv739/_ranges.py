"""Pages of keys, and ranges in key order, for the blocking client and the asyncio client."""

import ctypes
from ctypes import POINTER, byref, c_char_p, c_int, c_size_t, c_uint64, c_void_p
from typing import Any, AsyncIterator, Awaitable, Iterator, List, NamedTuple, Optional, Tuple

from . import _library as lib
from ._arguments import unsigned
from ._errors import InvalidArgument
from ._interruptible import interruptible
from ._library import declare, milliseconds, quick, waiting
from ._packed import page_of
from ._values import Answer, Bytes, to_bytes

Seconds = Optional[float]
_REVERSE, _DELETE = 4, 8  # KV739_RANGE_*

_bounds = [c_char_p, c_size_t, c_char_p, c_size_t]
_range = [c_void_p, *_bounds, c_size_t, c_int, c_int]
declare(quick, "prefix_end", c_size_t, c_char_p, c_size_t, c_void_p)
declare(waiting, "client_range", c_int, *_range, POINTER(c_void_p))
declare(quick, "client_range_async", c_int, *_range, lib.Callback, c_void_p)
declare(quick, "scan_result_next_key", c_void_p, c_void_p, POINTER(c_size_t))
declare(quick, "scan_result_slow", c_int, c_void_p)
declare(quick, "scan_result_advice", c_char_p, c_void_p)
declare(quick, "range_job_new", c_int, *_bounds, c_int, c_void_p)
declare(quick, "range_job_free", None, c_void_p)
declare(quick, "range_job_keys", c_uint64, c_void_p)
declare(waiting, "client_range_step", c_int, c_void_p, c_void_p, c_int)
declare(quick, "client_range_step_async", c_int, c_void_p, c_void_p, c_int, lib.Callback, c_void_p)


class RangePage(NamedTuple):
    """One page of a range."""

    # Each key with what read() would return. With keys_only=True, values are empty.
    entries: List[Tuple[bytes, Answer]]
    # The `start` of the next page, or in reverse its `end`; None after the last page.
    next_key: Optional[bytes]
    # True if the page searched all slots, and how to avoid that.
    slow: bool
    advice: str


def _bounds_of(start: Bytes, end: Bytes, prefix: Bytes) -> Tuple[bytes, int, bytes, int]:
    """The C arguments for the keys between the bounds that have the prefix."""
    low, high, first = to_bytes(start), to_bytes(end), to_bytes(prefix)
    if first and (not high or low <= high):  # the library rejects other bounds
        buffer = ctypes.create_string_buffer(len(first))
        length = quick.kv739_prefix_end(first, len(first), buffer)
        high = min(filter(None, (high, buffer.raw[:length])), default=b"")
        low = min(max(low, first), high) if high else max(low, first)
    return low, len(low), high, len(high)


def _page_arguments(
    limit: Optional[int], reverse: bool, keys_only: bool, stale: bool, timeout: Seconds
) -> Tuple[int, int, int]:
    if limit is not None and unsigned("limit", limit) == 0:
        raise InvalidArgument("the limit of a page must be at least 1, or None")
    flags = (_REVERSE if reverse else 0) | (lib.KEYS_ONLY if keys_only else 0)
    return limit or 0, flags | (lib.STALE if stale else 0), milliseconds(timeout)


def _page_of(code: int, result: Any) -> RangePage:
    lib.check(code)
    entries, more = page_of(result, answers=True)
    length = c_size_t()
    next_key = quick.kv739_scan_result_next_key(result, byref(length))
    return RangePage(
        entries,
        ctypes.string_at(next_key, length.value) if more else None,
        quick.kv739_scan_result_slow(result) != 0,
        quick.kv739_scan_result_advice(result).decode(),
    )


class _Walk:
    """What is left of a range that is read page by page."""

    def __init__(self, start: Bytes, end: Bytes, reverse: bool, limit: Optional[int]) -> None:
        self.start, self.end, self.reverse = start, end, reverse
        self.limit = None if limit is None else unsigned("limit", limit)
        self.more = limit != 0

    def take(self, page: RangePage) -> List[Tuple[bytes, bytes]]:
        if self.limit is not None:
            self.limit -= len(page.entries)
        self.more = page.next_key is not None and self.limit != 0
        if self.reverse:
            self.end = page.next_key or b""
        else:
            self.start = page.next_key or b""
        return [(key, b"" if one.value is None else one.value) for key, one in page.entries]


class _Job(c_void_p):
    """A kv739_range_job, freed by garbage collection."""

    def __del__(self, _free: Any = quick.kv739_range_job_free) -> None:
        _free(self)


def _job_of(start: Bytes, end: Bytes, prefix: Bytes, flags: int) -> _Job:
    bounds = _bounds_of(start, end, prefix)
    if flags == _DELETE and not to_bytes(prefix) and not (bounds[0] and bounds[2]):
        raise InvalidArgument("deleting a range needs a prefix, or both a start and an end")
    job = _Job()
    lib.check(quick.kv739_range_job_new(*bounds, flags, byref(job)))
    return job


def _checked(code: int, result: Any) -> int:
    lib.check(code)
    return code


class BlockingRanges(lib.BaseClient):
    """The methods of Client on ranges."""

    def range(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"",
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False,
        stale: bool = False, timeout: Seconds = None,
    ) -> Iterator[Tuple[bytes, bytes]]:  # fmt: skip
        """Yields (key, value) in key order, from `start` up to, but without, `end`.

        An empty bound is no bound. `start` is the lower bound, also in reverse. `prefix`
        restricts the range further. With keys_only=True, values are empty. As for keys(),
        only a view() shows one instant, and `timeout` applies to each page.
        """
        walk = _Walk(start, end, reverse, limit)
        while walk.more:
            page = self.range_page(
                walk.start, walk.end, prefix=prefix, reverse=reverse, limit=walk.limit,
                keys_only=keys_only, stale=stale, timeout=timeout,
            )  # fmt: skip
            yield from walk.take(page)

    def range_page(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"",
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False,
        stale: bool = False, timeout: Seconds = None,
    ) -> RangePage:  # fmt: skip
        """Returns the first page of range(): at most `limit` keys, 1000 keys or 1 MiB."""
        bounds = _bounds_of(start, end, prefix)
        rest = _page_arguments(limit, reverse, keys_only, stale, timeout)
        return self._range_page(*bounds, *rest)

    def count_range(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"",
        stale: bool = False, timeout: Seconds = None,
    ) -> int:  # fmt: skip
        """Returns the number of keys that range() would yield."""
        return self._run_job(_job_of(start, end, prefix, lib.STALE if stale else 0), timeout)

    def delete_range(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"", timeout: Seconds = None
    ) -> int:
        """Deletes the keys that range() would yield, and returns their number.

        It needs a prefix or both bounds.
        It is not atomic: after an error or an interruption, some keys may be deleted.
        """
        return self._run_job(_job_of(start, end, prefix, _DELETE), timeout)

    def _range_page(self, *arguments: Any) -> RangePage:
        def work() -> RangePage:
            result = c_void_p()
            try:
                code = waiting.kv739_client_range(self._current_handle(), *arguments, result)
                if code < 0:
                    raise self._failure(code)
                return _page_of(code, result)
            finally:
                quick.kv739_scan_result_free(result)

        return interruptible(work)

    def _run_job(self, job: _Job, timeout: Seconds) -> int:
        def step() -> int:
            code: int = waiting.kv739_client_range_step(
                self._current_handle(), job, milliseconds(timeout)
            )
            if code < 0:
                raise self._failure(code)
            return code

        while interruptible(step) == lib.PENDING:
            pass
        return int(quick.kv739_range_job_keys(job))


class AsyncRanges(lib.BaseClient):
    """The methods of AsyncClient on ranges."""

    def _start_call(self, function: Any, take: Any, *arguments: Any) -> Awaitable[Any]:
        raise NotImplementedError

    def _range_page(self, *arguments: Any) -> Awaitable[RangePage]:
        return self._start_call(quick.kv739_client_range_async, _page_of, *arguments)

    async def _run_job(self, job: _Job, timeout: Seconds) -> int:
        step = quick.kv739_client_range_step_async
        while await self._start_call(step, _checked, job, milliseconds(timeout)) == lib.PENDING:
            pass
        return int(quick.kv739_range_job_keys(job))

    # Generated from BlockingRanges. Do not edit the rest of this class.
    # To regenerate it, run cmake/generate_asyncio.py.

    async def range(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"",
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False,
        stale: bool = False, timeout: Seconds = None,
    ) -> AsyncIterator[Tuple[bytes, bytes]]:  # fmt: skip
        walk = _Walk(start, end, reverse, limit)
        while walk.more:
            page = await self.range_page(
                walk.start, walk.end, prefix=prefix, reverse=reverse, limit=walk.limit,
                keys_only=keys_only, stale=stale, timeout=timeout,
            )  # fmt: skip
            for item in walk.take(page):
                yield item

    async def range_page(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"",
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False,
        stale: bool = False, timeout: Seconds = None,
    ) -> RangePage:  # fmt: skip
        bounds = _bounds_of(start, end, prefix)
        rest = _page_arguments(limit, reverse, keys_only, stale, timeout)
        return await self._range_page(*bounds, *rest)

    async def count_range(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"",
        stale: bool = False, timeout: Seconds = None,
    ) -> int:  # fmt: skip
        return await self._run_job(_job_of(start, end, prefix, lib.STALE if stale else 0), timeout)

    async def delete_range(
        self, start: Bytes = b"", end: Bytes = b"", *, prefix: Bytes = b"", timeout: Seconds = None
    ) -> int:
        return await self._run_job(_job_of(start, end, prefix, _DELETE), timeout)
