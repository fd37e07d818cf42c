"""Leases and locks of the asyncio client.

The library completes a release automatically once it has begun, and each release begins
before the first `await`. So cancelling a task never leaves a lock held.
"""

import asyncio
import contextlib
from typing import Any, Optional

from ._arguments import wait_seconds
from ._errors import Error
from ._lease import ABANDON_S, BaseLease, BaseLock, Holding, answer_of_put, was_released
from ._library import milliseconds, quick
from ._values import Answer, Bytes, Duration, to_bytes
from ._wakeup import BaseAsyncClient, Wakeup, on_done, on_lost


class AsyncLease(BaseLease):
    """Like Lease, for `async with`."""

    def __init__(self, client: BaseAsyncClient, ttl: Duration) -> None:
        """Internal. Use AsyncClient.lease()."""
        self._client = client
        self._wakeup = Wakeup(client._loop())
        super().__init__(client, ttl, on_lost, self._wakeup.number)

    async def put(self, key: Bytes, value: Bytes, *, timeout: Optional[float] = None) -> Answer:
        name, data = to_bytes(key), to_bytes(value)
        return await self._client._start_on(
            self._open_handle(), quick.kv739_lease_put_async, answer_of_put,
            name, len(name), data, len(data), milliseconds(timeout),
        )  # fmt: skip

    async def wait_lost(self, timeout: Optional[Duration] = None) -> bool:
        self._client._loop()
        return bool(await self._wakeup.until(lambda: self.lost, wait_seconds("timeout", timeout)))

    async def close(self, *, timeout: Optional[float] = None) -> None:
        self._client._loop()
        timeout_ms = milliseconds(timeout)
        self._wakeup.wake()
        await _give_up(self._client, self._handle.give_up, self._handle.take(), timeout_ms)

    # Generated from Lease. Do not edit the rest of this class.
    # To regenerate it, run cmake/generate_asyncio.py.

    async def __aenter__(self) -> "AsyncLease":
        return self

    async def __aexit__(self, *error: object) -> None:
        with contextlib.suppress(Error):  # the keys expire instead
            await self.close()


class AsyncLock(BaseLock):
    """Like Lock, for `async with`. Renewals continue while the event loop is busy."""

    def __init__(self, client: BaseAsyncClient, *arguments: Any) -> None:
        """Internal. Use AsyncClient.lock() or elect()."""
        super().__init__(client, *arguments)
        self._client = client
        self._wakeup = Wakeup(client._loop())

    async def acquire(self) -> bool:
        self._client._loop()
        attempt = self._reserve()
        try:
            self._begin(attempt, on_done, on_lost, self._wakeup.number)
            await self._wakeup.until(lambda: self._has_ended(attempt))
            return self._finish(attempt)
        except asyncio.CancelledError:
            await self._abandon(attempt)
            raise
        finally:
            attempt.drop()
            if not self._handle:
                self._in_use.release()

    async def release(self, *, timeout: Optional[float] = None) -> bool:
        self._client._loop()
        timeout_ms = milliseconds(timeout)
        self._wakeup.wake()
        return await _give_up(self._client, self._handle.give_up, self._take(), timeout_ms)

    async def wait_lost(self, timeout: Optional[Duration] = None) -> bool:
        self._client._loop()
        return bool(await self._wakeup.until(lambda: self.lost, wait_seconds("timeout", timeout)))

    async def _abandon(self, attempt: Holding) -> None:
        with contextlib.suppress(Error, asyncio.TimeoutError):
            release = self._client._start_on(attempt.take(), attempt.give_up, was_released, 0)
            await asyncio.wait_for(release, ABANDON_S)

    # Generated from Lock. Do not edit the rest of this class.
    # To regenerate it, run cmake/generate_asyncio.py.

    async def __aenter__(self) -> "AsyncLock":
        if not await self.acquire():
            raise self._still_held()
        return self

    async def __aexit__(self, *error: object) -> None:
        with contextlib.suppress(Error):  # the key expires instead
            await self.release()


async def _give_up(
    client: BaseAsyncClient, function: Any, pointer: Optional[int], timeout_ms: int
) -> bool:
    if not pointer:
        return False
    return await client._start_on(pointer, function, was_released, timeout_ms)
