"""kv739.Client, against the cluster of the file in CLUSTER."""

import math
import multiprocessing
import os
import pickle
import resource
import signal
import socket
import tempfile
import threading
import time
import unittest
from pathlib import Path
from typing import Callable, List, Optional
from unittest import mock

import kv739

CLUSTER = os.environ["CLUSTER"]


def setUpModule() -> None:
    """Another version of Python may have run these tests on the same cluster."""
    with kv739.connect(CLUSTER, timeout=20, connect_timeout=20) as client:
        client.batch([kv739.Operation.delete(key) for key in client.keys()])


def read_in_worker(key: str) -> Optional[bytes]:
    with kv739.connect(CLUSTER, timeout=20, connect_timeout=20) as client:
        return client.get(key)


class ClientTest(unittest.TestCase):
    def setUp(self) -> None:
        self.client = kv739.connect(CLUSTER, timeout=20)
        self.addCleanup(self.client.close)

    def test_values_come_back_with_their_versions(self) -> None:
        client = self.client
        self.assertIsNone(client.get("a"))
        self.assertEqual(client.read("a"), (False, None, 0))
        first = client.put("a", "1")
        self.assertTrue(first)
        self.assertIsNone(first.value)
        self.assertEqual(client.put("a", b"2").value, b"1")
        self.assertEqual(client.append(b"a", "3").value, b"2")
        self.assertEqual(client.get("a"), b"23")
        self.assertGreater(client.read("a").version, first.version)
        self.assertEqual(client.delete("a").value, b"23")
        self.assertFalse(client.delete("a"))
        self.assertTrue(client.append("a", "made"))
        self.assertEqual(client.get("a"), b"made")

    def test_the_module_has_a_version(self) -> None:
        self.assertRegex(kv739.__version__, r"^\d+\.\d+\.\d+$")

    def test_any_bytes_and_any_length_go_through(self) -> None:
        for value in (bytes(range(256)) * 4000, b"", b"\0"):
            self.client.put(b"\0k\xff", value)
            self.assertEqual(self.client.get(b"\0k\xff"), value)
        self.client.put("schlüssel", "wért")
        self.assertEqual(self.client.get("schlüssel".encode()), "wért".encode())

    def test_who_sets_is_told_the_version_alone(self) -> None:
        for value in (b"1", b"2"):
            answer = self.client.set("set", value)
            self.assertEqual(answer, (True, None, self.client.read("set").version))
            self.assertEqual(self.client.get("set"), value)
        self.assertTrue(self.client.batch([kv739.Operation.set("set", "3")])[0])
        self.assertEqual(self.client.get("set"), b"3")

    def test_a_swap_says_what_is_there(self) -> None:
        client = self.client
        made = client.compare_and_swap("swapped", 0, "1")
        self.assertTrue(made)
        refused = client.compare_and_swap("swapped", 0, "2")
        self.assertEqual(refused, (False, b"1", made.version))
        self.assertTrue(client.compare_and_swap("swapped", refused.version, "2"))
        kept = client.delete_if("swapped", made.version)
        self.assertFalse(kept)
        self.assertTrue(client.delete_if("swapped", kept.version))
        self.assertIsNone(client.get("swapped"))

    def test_incr_stays_within_its_bounds(self) -> None:
        client = self.client
        self.assertEqual(client.incr("n"), 1)
        self.assertEqual(client.incr("n", -6, min=-5), -5)
        with self.assertRaisesRegex(kv739.Refused, "-5"):
            client.incr("n", 6, max=0)
        with self.assertRaises(kv739.Refused):
            client.incr("n", min=0)
        for name in ("delta", "min", "max"):
            for wrong in (2**63, -(2**63) - 1):
                self.assertRaises(kv739.InvalidArgument, client.incr, "n", **{name: wrong})
            for other in (True, 1.0, "1"):
                self.assertRaises(TypeError, client.incr, "n", **{name: other})
        self.assertEqual(client.incr("n", 0), -5)
        lowest = client.batch([kv739.Operation.incr("lowest", -(2**63))])[0]
        self.assertEqual(lowest[:2], (True, b"-9223372036854775808"))
        self.assertRaises(kv739.Refused, client.incr, "lowest", -1)

    def test_iterators_go_over_all_pages(self) -> None:
        expected = {b"scan/%d" % i: b"%d" % i for i in range(1500)}
        self.client.batch([kv739.Operation.put(*item) for item in expected.items()])
        found = list(self.client.items("scan/"))
        self.assertEqual(len(found), len(expected))
        self.assertEqual(dict(found), expected)
        self.assertEqual(set(self.client.keys(b"scan/")), set(expected))
        self.assertEqual(list(self.client.items("nothing/")), [])

    def test_a_batch_has_an_outcome_for_each(self) -> None:
        do = kv739.Operation
        written = self.client.batch(
            [do.put("batch/1", "1"), do.append("batch/2", "2"), do.delete("batch/3")]
        )
        self.assertEqual([answer.done for answer in written], [True, True, False])
        there = self.client.batch([do.get("batch/1"), do.get("batch/2", stale=True)])
        self.assertEqual(there[0].value, b"1")
        version = there[0].version
        swapped = self.client.batch([do.compare_and_swap("batch/1", version, "3")])
        self.assertTrue(self.client.batch([do.delete_if("batch/1", swapped[0].version)])[0])
        self.assertEqual(self.client.batch([]), [])

        with self.assertRaisesRegex(kv739.BatchError, "1 of 2 .* item 1: the key") as caught:
            self.client.batch([do.put("batch/1", "4"), do.put("", "")])
        self.assertTrue(caught.exception.maybe_applied)
        done, refused = caught.exception.outcomes
        self.assertIsInstance(done, kv739.Answer)
        self.assertIsInstance(refused, kv739.InvalidArgument)
        with self.assertRaises(kv739.BatchError) as caught:
            self.client.batch([do.get("batch/1"), do.get("")])
        self.assertFalse(caught.exception.maybe_applied)
        with self.assertRaisesRegex(kv739.BatchError, "unknown action"):
            self.client.batch([do(99, b"batch/1")])
        with self.assertRaises(kv739.InvalidArgument):
            self.client.batch([do.get("a")], timeout=1e9)

    def test_counters_count(self) -> None:
        for _ in range(10):
            self.client.put("counted", "1234567")
        self.client.get("counted")
        stats = self.client.stats()
        self.assertEqual(stats.put, (10, 0, 0))
        self.assertEqual(stats.get.done, 1)
        self.assertEqual(stats.in_flight, 0)
        self.assertEqual(len(stats), 14)  # programs may unpack it
        self.assertGreaterEqual(stats.bytes_sent, 140)
        self.assertGreaterEqual(stats.connects, 1)

    def test_an_address_or_the_usual_place_is_enough(self) -> None:
        self.client.put("addressed", "1")
        with open(CLUSTER) as file:
            address = next(line.split()[0] for line in file if line[0] not in "#\n")
        with kv739.connect(address) as client:
            self.assertEqual(client.get("addressed"), b"1")
            while client.get("addressed", stale=True) is None:
                pass  # a server that has not heard of it
            self.assertEqual(dict(client.items("addr"))[b"addressed"], b"1")
            list(client.keys("addr", stale=True))
        with mock.patch.dict(os.environ, KV739_CONFIG=CLUSTER):
            kv739.ping()
            with kv739.connect() as client:
                self.assertEqual(client.get("addressed"), b"1")

    def test_bad_arguments_are_named(self) -> None:
        client = self.client
        with self.assertRaisesRegex(kv739.InvalidArgument, "key is empty") as caught:
            client.get("")
        self.assertIsInstance(caught.exception, ValueError)
        self.assertFalse(caught.exception.maybe_applied)
        self.assertFalse(caught.exception.retryable)
        with self.assertRaisesRegex(kv739.InvalidArgument, "257 bytes"):
            client.put("x" * 257, "")
        with self.assertRaisesRegex(kv739.InvalidArgument, "value"):
            client.put("a", bytes(2_000_000))
        with self.assertRaisesRegex(kv739.InvalidArgument, "greater than 0"):
            client.delete_if("a", 0)
        with self.assertRaises(kv739.InvalidArgument):
            client.die("nobody:1", clean=True)
        for wrong in (1, None, 1.5, ["a"]):
            with self.assertRaisesRegex(TypeError, "bytes or str"):
                client.get(wrong)  # type: ignore[arg-type]
            with self.assertRaisesRegex(TypeError, "bytes or str"):
                client.put("a", wrong)  # type: ignore[arg-type]

    def test_a_missing_file_and_missing_servers_are_errors(self) -> None:
        with self.assertRaisesRegex(kv739.ConfigError, "/no/such/file"):
            kv739.connect("/no/such/file")
        with self.assertRaisesRegex(kv739.ConfigError, "/no/such/ca.crt"):
            kv739.connect(CLUSTER, ca=Path("/no/such/ca.crt"))
        with self.assertRaisesRegex(kv739.ConfigError, "not maybe"):
            kv739.connect(CLUSTER, ca="a", certificate="b", key="c", tls="maybe")
        # Nobody listens on this port, nor can.
        with socket.socket() as taken, tempfile.NamedTemporaryFile("w") as file:
            taken.bind(("127.0.0.1", 0))
            file.write("127.0.0.1:%d\n" % taken.getsockname()[1])
            file.flush()
            with kv739.connect(file.name) as client:
                with self.assertRaises(kv739.Unavailable) as caught:
                    client.put("a", "b", timeout=0.2)
        self.assertTrue(caught.exception.retryable)
        self.assertFalse(caught.exception.maybe_applied)

    def test_errors_survive_a_pickle(self) -> None:
        for kind in kv739.Error.__subclasses__():
            error = pickle.loads(pickle.dumps(kind("why")))
            self.assertIs(type(error), kind)
            self.assertEqual(str(error), "why")

    def test_threads_share_a_client(self) -> None:
        def work() -> None:
            for _ in range(50):
                self.client.append("appended", "x")

        threads = [threading.Thread(target=work) for _ in range(16)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(self.client.get("appended"), b"x" * 800)

    def test_a_client_may_be_closed_beside_calls(self) -> None:
        for _ in range(20):
            client = kv739.connect(CLUSTER)
            begun = threading.Barrier(9)
            ended = []

            def work() -> None:
                begun.wait()
                try:
                    while True:
                        client.get("a")
                except kv739.Closed as error:
                    ended.append(error)

            threads = [threading.Thread(target=work) for _ in range(8)]
            for thread in threads:
                thread.start()
            begun.wait()
            client.close()
            for thread in threads:
                thread.join()
            self.assertEqual(len(ended), 8)

    def test_a_closed_client_says_so(self) -> None:
        with kv739.connect(CLUSTER) as client:
            items = client.items()
        with self.assertRaises(kv739.Closed):
            client.get("a")
        with self.assertRaises(kv739.Closed):
            next(items)
        client.close()

    def test_a_child_is_told_that_it_has_no_client(self) -> None:
        child = os.fork()
        if child == 0:
            code = 1
            try:
                self.client.get("a")
            except kv739.Forked:
                code = 0
            finally:
                os._exit(code)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.client.get("a")

    def test_forked_workers_open_their_own_clients(self) -> None:
        self.client.put("forked", "1")
        with multiprocessing.get_context("fork").Pool(2) as pool:
            found = pool.map_async(read_in_worker, ["forked"] * 4).get(60)
        self.assertEqual(found, [b"1"] * 4)
        self.assertEqual(self.client.get("forked"), b"1")

    def test_buffers_and_an_infinite_timeout_are_accepted(self) -> None:
        self.client.put(bytearray(b"buffer"), memoryview(b"0123")[::2], timeout=math.inf)
        with kv739.connect(CLUSTER, timeout=math.inf, connect_timeout=math.inf) as client:
            self.assertEqual(client.get(memoryview(b"buffer")), b"02")

    def test_a_signal_interrupts_every_call_that_waits(self) -> None:
        self.addCleanup(signal.signal, signal.SIGALRM, signal.SIG_DFL)
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        with socket.create_server(("127.0.0.1", 0)) as silent:
            address = "127.0.0.1:%d" % silent.getsockname()[1]
            with kv739.connect(address, timeout=30, connect_timeout=30) as client:
                calls: List[Callable[[], object]] = [
                    lambda: client.get("a"),
                    lambda: client.put("a", "b"),
                    lambda: client.batch([kv739.Operation.get("a")]),
                    lambda: list(client.keys()),
                    lambda: kv739.ping(address, timeout=30),
                ]
                for call in calls:
                    began = time.monotonic()
                    with self.assertRaises(KeyboardInterrupt):
                        signal.setitimer(signal.ITIMER_REAL, 0.1)
                        call()
                    self.assertLess(time.monotonic() - began, 15)

    def test_results_are_freed(self) -> None:
        self.client.put("large", bytes(1_000_000))
        for _ in range(20):
            self.client.get("large")
        before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        for _ in range(200):
            self.client.get("large")
            self.client.read("large")
        after = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        self.assertLess(after - before, 100_000)  # KiB, of 400,000 read


if __name__ == "__main__":
    unittest.main()
