"""Time to live, transactions, watches and locks of kv739.AsyncClient, against CLUSTER."""

import asyncio
import gc
import os
import socket
import subprocess
import sys
import unittest
import uuid
from unittest import mock

import kv739
from kv739 import Compare, InvalidArgument, Operation

CLUSTER = os.environ["CLUSTER"]
PATIENCE = 30


async def begun(coroutine):
    task = asyncio.create_task(coroutine)
    await asyncio.sleep(0)
    return task


async def collect(watch):
    return [event async for event in watch]


class DataModelTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.client = self.connect()
        self.prefix = uuid.uuid4().hex.encode() + b"/"
        self.a, self.b = self.prefix + b"a", self.prefix + b"b"

    def connect(self):
        client = kv739.connect_async(CLUSTER, timeout=PATIENCE, connect_timeout=PATIENCE)
        self.addCleanup(client.close)
        return client

    async def test_each_write_takes_a_ttl(self):
        client, key = self.client, self.a
        for hours, write in enumerate((
            lambda ttl: client.incr(key, ttl=ttl),
            lambda ttl: client.put(key, "1", ttl=ttl),
            lambda ttl: client.set(key, "1", ttl=ttl),
            lambda ttl: client.append(key, "1", ttl=ttl),
            lambda ttl: client.touch(key, ttl),
        ), 1):  # fmt: skip
            await write(hours * 3600)
            self.assertEqual(round((await client.read(key)).ttl / 3600), hours)
        await client.persist(key)
        await client.compare_and_swap(self.b, 0, "1", ttl=3600)
        expires = {key: found.ttl is not None async for key, found in client.entries(self.prefix)}
        self.assertEqual(expires, {self.a: False, self.b: True})
        with self.assertRaises(InvalidArgument):
            await client.put(key, "1", ttl=0)

    async def test_a_transaction_runs_one_branch(self):
        parts = [Compare.absent(self.a)], [Operation.incr(self.a, 5)], [Operation.get(self.a)]
        first, second = [await self.client.transaction(*parts) for _ in range(2)]
        self.assertEqual((first.succeeded, second.succeeded), (True, False))
        self.assertEqual(first.results, second.results)
        with self.assertRaises(kv739.Refused):
            await self.client.transaction(then=[Operation.incr(self.a, max=5)])
        with self.assertRaisesRegex(InvalidArgument, "empty"):
            await self.client.transaction()

    async def test_concurrent_updates_all_count(self):
        def add(values):
            return {self.a: (values[self.a] or b"") + b"x"}

        async def add_later(values):
            await asyncio.sleep(0)
            return add(values)

        await asyncio.gather(*(self.client.update([self.a], f) for f in [add, add_later] * 8))
        self.assertEqual(await self.client.get(self.a), b"x" * 16)

    async def test_update_runs_again_after_a_change_of_the_expiry(self):
        client, key = self.client, self.a
        await client.set(key, "old", ttl=100)
        changes = [Operation.persist(key), Operation.touch(key, 200), Operation.touch(key, 300)]

        async def change_expiry(values):
            if changes:
                await client.batch([changes.pop(0)])
            return {self.b: "1"}

        function = mock.AsyncMock(side_effect=change_expiry)
        await client.update([key], function)
        self.assertEqual((function.call_count, await client.get(self.b)), (4, b"1"))

    async def test_list_watch_and_resume(self):
        await self.client.put(self.a, "1")
        async with self.client.watch(prefix=self.prefix, list=True) as watch:
            async for event in watch:
                if event.type is kv739.EventType.SYNCED:
                    break
                self.assertEqual((event.key, event.listed), (self.a, True))
            self.assertIsNone(await watch.poll(0.01))
            await self.client.delete(self.a)
        resumed = self.client.watch(prefix=self.prefix, cursor=watch.cursor)
        self.assertEqual((await resumed.poll(PATIENCE)).type, "delete")
        self.assertRaises(InvalidArgument, self.client.watch, self.a, cursor="damaged")

    async def test_watches_take_no_threads_and_do_not_delay_flush(self):
        await self.client.get(self.a)
        before = len(os.listdir("/proc/self/task"))
        watches = await asyncio.gather(*(self.client.watch(self.a) for _ in range(100)))
        events = [await begun(watch.poll(PATIENCE)) for watch in watches]
        self.assertLess(len(os.listdir("/proc/self/task")), before + 10)
        await self.client.flush()
        await self.client.put(self.a, "1")
        self.assertEqual({event.value for event in await asyncio.gather(*events)}, {b"1"})

    async def test_a_cancelled_wait_loses_no_event(self):
        async with self.client.watch(self.a) as watch:
            for value in range(20):
                waiter = await begun(watch.poll(None))
                await self.client.incr(self.a)
                event = await watch.poll(PATIENCE) if waiter.cancel() else waiter.result()
                self.assertEqual(int(event.value), value + 1)

    async def test_closing_wakes_what_waits(self):
        watch = await self.client.watch(self.a)
        loop = await begun(collect(watch))
        watch.close()
        self.assertEqual(await loop, [])

        async with self.client.lock(self.b, 3600) as lock, self.client.lease(3600) as lease:
            loop = await begun(collect(await self.client.watch(self.a)))
            waiter = await begun(self.client.lock(self.b, 3600).acquire())
            losses = [await begun(held.wait_lost()) for held in (lock, lease)]
            self.client.close()
            self.assertEqual(await asyncio.wait_for(asyncio.gather(*losses), PATIENCE), [True] * 2)
            for task in (loop, waiter):
                with self.assertRaises(kv739.Error) as caught:
                    await asyncio.wait_for(task, PATIENCE)
                self.assertIsInstance(caught.exception, (kv739.Closed, kv739.OutcomeUnknown))

    async def test_a_waiting_task_is_not_garbage_collected(self):
        seen = asyncio.get_running_loop().create_future()

        async def follow(watch):
            seen.set_result(await watch.poll(None))

        await begun(follow(await self.client.watch(self.a)))
        gc.collect()
        await self.client.put(self.a, "1")
        self.assertEqual((await asyncio.wait_for(seen, PATIENCE)).value, b"1")

    async def test_holders_exclude_each_other(self):
        async def work():
            async with self.client.lock(self.a, PATIENCE) as lock:
                write = Operation.set(self.b, (await self.client.get(self.b) or b"") + b"x")
                self.assertTrue(await self.client.transaction([lock.guard], [write]))
                with self.assertRaisesRegex(kv739.Timeout, "still held"):
                    async with self.client.lock(self.a, PATIENCE, wait=0):
                        self.fail("two holders")

        await asyncio.gather(*(work() for _ in range(10)))
        self.assertEqual(await self.client.get(self.b), b"x" * 10)

    async def test_cancellation_at_any_step_leaves_no_lock_held(self):
        async def hold(lock):
            async with lock:
                await self.client.get(self.b)

        kept = []  # so that garbage collection cannot do the releasing
        for step in range(20):
            kept.append(self.client.lock(self.a, 3600))
            task = await begun(hold(kept[-1]))
            for _ in range(step // 2 % 5):
                await self.client.get(self.b)
            task.cancel()
            if step % 2:
                await asyncio.sleep(0)
                task.cancel()
            await asyncio.wait([task])
            kept.append(task)
            async with self.client.lock(self.a, 3600, wait=PATIENCE) as successor:
                self.assertFalse(successor.lost)

    async def test_a_client_may_be_closed_right_after_a_cancellation(self):
        client = self.connect()
        await client.get(self.a)
        task = await begun(client.lock(self.a, 3600).acquire())
        task.cancel()
        await asyncio.wait([task])
        client.close()
        self.assertTrue(await self.client.lock(self.a, 1, wait=PATIENCE).acquire())

    async def test_cancellation_does_not_wait_for_a_silent_server(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            address = "127.0.0.1:%d" % silent.getsockname()[1]
            async with kv739.connect_async(address, timeout=600, connect_timeout=600) as client:
                task = await begun(client.lock("a", 10).acquire())
                task.cancel()
                await asyncio.wait([task], timeout=PATIENCE)
                self.assertTrue(task.cancelled())

    async def test_a_leader_is_told_of_the_loss(self):
        async with self.client.elect(self.a, "me", 2) as term:
            self.assertEqual(await self.client.get(self.a), b"me")
            self.assertFalse(await term.wait_lost(0.01))
            await self.client.delete(self.a)
            self.assertTrue(await asyncio.wait_for(term.wait_lost(), PATIENCE))
            self.assertFalse(await term.release())

    async def test_a_lease_renews_its_keys_and_deletes_them(self):
        async with self.client.watch(self.a) as watch, self.client.lease(2) as lease:
            loss = await begun(lease.wait_lost())
            await lease.put(self.a, "1")
            self.assertEqual([(await watch.poll(30)).type for _ in range(2)], ["put", "touched"])
            self.assertFalse(loss.done())
        self.assertIsNone(await self.client.get(self.a))
        self.assertTrue(await loss)
        with self.assertRaises(kv739.Closed):
            await lease.put(self.a, "1")

    async def test_a_program_may_end_with_everything_open(self):
        program = """
import asyncio, sys, kv739
async def main(key):
    global client, watch, lease, lock
    client = kv739.connect_async(sys.argv[1], timeout=30, connect_timeout=30)
    watch, lease, lock = await client.watch(prefix=key), client.lease(30), client.lock(key, 30)
    await lock.acquire()
    await lease.put(key + "leased", "")
    asyncio.ensure_future(client.lock(key, 30).acquire())
    for _ in range(100):
        asyncio.ensure_future(client.watch(key + "busy").poll(None))
        asyncio.ensure_future(client.incr(key + "busy"))
    await asyncio.sleep(0)
asyncio.run(main(sys.argv[2]))
"""
        for run in range(3):
            ended = await asyncio.create_subprocess_exec(
                sys.executable, "-c", program, CLUSTER, self.a + b"%d" % run, stderr=subprocess.PIPE
            )
            self.assertEqual((await ended.communicate())[1], b"")
            self.assertEqual(ended.returncode, 0)


if __name__ == "__main__":
    unittest.main()
