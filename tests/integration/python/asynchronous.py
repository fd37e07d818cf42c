"""kv739.AsyncClient, against the cluster of the file in CLUSTER."""

import asyncio
import ctypes
import os
import subprocess
import sys
import time
import unittest

import kv739

CLUSTER = os.environ["CLUSTER"]


class AsyncClientTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.client = kv739.connect_async(CLUSTER, timeout=20)
        self.addCleanup(self.client.close)

    async def test_each_call(self) -> None:
        client = self.client
        self.assertIsNone(await client.get("async"))
        self.assertEqual(await client.read("async"), (False, None, 0))
        self.assertTrue(await client.put("async", "1"))
        await client.get("async", stale=True)
        self.assertEqual((await client.append("async", "2")).value, b"1")
        there = await client.read("async")
        self.assertEqual(there.value, b"12")
        self.assertFalse(await client.compare_and_swap("async", 1, "3"))
        self.assertTrue(await client.compare_and_swap("async", there.version, "3"))
        refused = await client.delete_if("async", there.version)
        self.assertEqual(refused.value, b"3")
        self.assertTrue(await client.delete_if("async", refused.version))
        self.assertFalse(await client.delete("async"))

    async def test_concurrent_increments_all_count(self) -> None:
        await self.client.delete("async/n")
        values = await asyncio.gather(*(self.client.incr("async/n") for _ in range(50)))
        self.assertEqual(sorted(values), list(range(1, 51)))
        with self.assertRaises(kv739.Refused):
            await self.client.incr("async/n", max=50)

    async def test_a_thousand_at_once(self) -> None:
        expected = {b"many/%d" % i: b"%d" % i for i in range(1000)}
        await asyncio.gather(*(self.client.put(*item) for item in expected.items()))
        values = await asyncio.gather(*(self.client.get(key) for key in expected))
        self.assertEqual(values, list(expected.values()))
        self.assertEqual({k: v async for k, v in self.client.items("many/")}, expected)
        self.assertEqual({key async for key in self.client.keys("many/")}, set(expected))

    async def test_batches_counters_and_flush(self) -> None:
        do = kv739.Operation
        answers = await self.client.batch([do.put("b/1", "1"), do.get("b/2")])
        self.assertEqual([answer.done for answer in answers], [True, False])
        self.assertEqual(await self.client.batch([]), [])
        with self.assertRaises(kv739.BatchError) as caught:
            await self.client.batch([do.put("", ""), do.get("b/1")])
        self.assertEqual(caught.exception.outcomes[1], (True, b"1", answers[0].version))

        tasks = [asyncio.create_task(self.client.put(f"f/{i}", "")) for i in range(100)]
        await asyncio.sleep(0)
        await self.client.flush()
        self.assertEqual(self.client.stats().put.done, 101)
        await asyncio.gather(*tasks)
        await self.client.flush()

    async def test_errors_are_raised(self) -> None:
        with self.assertRaisesRegex(kv739.InvalidArgument, "key is empty"):
            await self.client.get("")
        with self.assertRaisesRegex(TypeError, "bytes or str"):
            await self.client.get(1)  # type: ignore[arg-type]
        with self.assertRaises(kv739.ConfigError):
            kv739.connect_async("/no/such/file")
        with self.assertRaisesRegex(kv739.ConfigError, "/no/such/ca.crt"):
            kv739.connect_async(CLUSTER, ca="/no/such/ca.crt")
        async with kv739.connect_async(CLUSTER, max_pending=1) as client:
            outcomes = await asyncio.gather(
                *(client.get("a") for _ in range(100)), return_exceptions=True
            )
        self.assertTrue(any(isinstance(o, kv739.Overloaded) for o in outcomes))

    async def test_a_task_may_be_cancelled(self) -> None:
        task = asyncio.create_task(self.client.get("a"))
        await asyncio.sleep(0)
        task.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await task
        await self.client.get("a")

    async def test_closing_ends_what_waits(self) -> None:
        waiting = [asyncio.create_task(self.client.get("a")) for _ in range(100)]
        await asyncio.sleep(0)
        self.client.close()
        for outcome in await asyncio.gather(*waiting, return_exceptions=True):
            if outcome is not None:
                self.assertIsInstance(outcome, (bytes, kv739.Closed))
        with self.assertRaises(kv739.Closed):
            await self.client.get("a")
        self.client.close()

    async def test_close_may_be_awaited(self) -> None:
        watch = await self.client.watch("a")
        await watch.close()
        await self.client.close()
        with self.assertRaises(kv739.Closed):
            await self.client.get("a")

    async def test_extension_modules_work_after_a_close(self) -> None:
        await asyncio.gather(*(self.client.get("a") for _ in range(100)))
        self.client.close()
        # Aborts the process if the close has disturbed this thread's state.
        state = ctypes.pythonapi.PyGILState_Ensure()
        ctypes.pythonapi.PyGILState_Release(state)
        self.assertEqual(state, 0)  # PyGILState_LOCKED

    async def test_unreferenced_clients_release_their_threads(self) -> None:
        before = set(os.listdir("/proc/self/task"))
        for _ in range(10):
            await kv739.connect_async(CLUSTER, timeout=20).get("a")
        deadline = time.monotonic() + 30
        while set(os.listdir("/proc/self/task")) - before:
            self.assertLess(time.monotonic(), deadline)
            await asyncio.sleep(0.01)

    async def test_another_loop_is_refused(self) -> None:
        def elsewhere() -> None:
            with self.assertRaisesRegex(RuntimeError, "another event loop"):
                asyncio.run(self.client.get("a"))

        await asyncio.to_thread(elsewhere)

    async def test_a_program_may_end_while_calls_wait(self) -> None:
        program = """
import asyncio, sys, kv739
async def main():
    client = kv739.connect_async(sys.argv[1])
    for _ in range(1000):
        asyncio.ensure_future(client.get("a"))
    await asyncio.sleep(0)
asyncio.run(main())
"""
        for _ in range(10):
            ended = await asyncio.create_subprocess_exec(
                sys.executable, "-c", program, CLUSTER, stderr=subprocess.PIPE
            )
            self.assertEqual((await ended.communicate())[1], b"")
            self.assertEqual(ended.returncode, 0)


if __name__ == "__main__":
    unittest.main()
