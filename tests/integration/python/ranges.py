"""Ranges, session reads and namespaces, against CLUSTER with "python" and "python-tiny"."""

import os
import time
import unittest

import kv739
from kv739 import InvalidArgument, Operation

CLUSTER = os.environ["CLUSTER"]
PATIENCE = 60
OPTIONS = {"timeout": PATIENCE, "connect_timeout": PATIENCE}
ITEMS = [(b"k%04d" % i, b"%d" % i) for i in range(1010)]
PUTS = [Operation.set(*item) for item in ITEMS]


class Blocking(unittest.TestCase):
    def connect(self, name="python"):
        client = kv739.connect(f"{CLUSTER}?namespace={name}", **OPTIONS)
        self.addCleanup(client.close)
        return client

    def test_ranges(self):
        client = self.connect()
        client.batch(PUTS)
        self.assertEqual(list(client.range(prefix="k")), ITEMS)
        self.assertEqual(list(client.range(prefix="k", reverse=True, limit=1005)), ITEMS[:4:-1])
        self.assertEqual(list(client.range("k0008", "k0020", prefix="k000")), ITEMS[8:10])
        self.assertEqual(list(client.range("z", prefix="k")), [])
        self.assertEqual(list(client.range(limit=0)), [])
        page = client.range_page("k1008", "l", limit=1, keys_only=True)
        self.assertEqual([(key, answer.value) for key, answer in page.entries], [(b"k1008", b"")])
        self.assertFalse(page.slow or page.advice)
        self.assertEqual(list(client.range(page.next_key, "l")), ITEMS[1009:])
        self.assertRaises(InvalidArgument, client.range_page, "b", "a", prefix="a")
        self.assertRaises(InvalidArgument, client.delete_range)
        self.assertRaises(InvalidArgument, client.delete_range, "k")
        self.assertEqual(client.count_range(prefix="k"), len(ITEMS))
        self.assertEqual(client.delete_range(prefix="k"), len(ITEMS))
        self.assertEqual(client.count_range(prefix="k"), 0)

    def test_sessions(self):
        writer, reader = self.connect(), self.connect()
        version = writer.set("session", "1", ttl=600).version
        reader.import_session(writer.export_session())
        [answer] = reader.batch([Operation.get("session", session=True)])
        self.assertEqual(answer, (True, b"1", version))
        self.assertIsNotNone(answer.ttl)
        self.assertRaises(InvalidArgument, reader.import_session, "nonsense")
        self.assertRaises(InvalidArgument, reader.get, "session", stale=True, session=True)
        writer.close()
        self.assertRaises(kv739.Closed, writer.export_session)

    def test_full_namespace(self):
        client = self.connect("python-tiny")
        deadline = time.monotonic() + PATIENCE
        with self.assertRaises(kv739.NamespaceFull) as raised:
            while time.monotonic() < deadline:
                client.set("a", "")
        self.assertIsInstance(raised.exception, kv739.Denied)
        with self.assertRaises(kv739.BatchError) as raised:
            client.batch([Operation.get(""), Operation.set("a", "")])
        kinds = [type(outcome) for outcome in raised.exception.outcomes]
        self.assertEqual(kinds, [InvalidArgument, kv739.NamespaceFull])


class Asyncio(unittest.IsolatedAsyncioTestCase):
    async def test_ranges_and_sessions(self):
        async with kv739.connect_async(f"{CLUSTER}?namespace=python", **OPTIONS) as client:
            await client.batch(PUTS)
            self.assertEqual(await client.get("k0001", session=True), b"1")
            client.import_session(client.export_session())
            found = [item async for item in client.range("k", "l", reverse=True)]
            self.assertEqual(found, ITEMS[::-1])
            self.assertEqual(await client.count_range("k0010", "l"), 1000)
            self.assertEqual(await client.delete_range(prefix="k"), len(ITEMS))
            self.assertIsNone(await client.get("k0001", session=True))


if __name__ == "__main__":
    unittest.main()
