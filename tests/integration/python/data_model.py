"""Time to live, transactions, watches and locks of kv739.Client, against CLUSTER."""

import gc
import math
import os
import pickle
import signal
import socket
import subprocess
import sys
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest import mock

import kv739
from kv739 import Compare, EventType, InvalidArgument, Operation

CLUSTER = os.environ["CLUSTER"]
PATIENCE = 30


class Case(unittest.TestCase):
    def setUp(self):
        self.client = self.connect()
        self.prefix = uuid.uuid4().hex.encode() + b"/"
        self.a, self.b, self.c = (self.prefix + name for name in (b"a", b"b", b"c"))

    def connect(self):
        client = kv739.connect(CLUSTER, timeout=PATIENCE, connect_timeout=PATIENCE)
        self.addCleanup(client.close)
        return client

    def threads(self, count=1):
        pool = ThreadPoolExecutor(count)
        self.addCleanup(pool.shutdown)
        return pool

    def assert_ttl(self, answer, seconds):
        self.assertTrue(seconds - 60 < answer.ttl <= seconds + 0.01, answer.ttl)
        self.assertGreater(answer.expiry, 0)

    def assert_interrupted(self, call):
        self.addCleanup(signal.signal, signal.SIGALRM, signal.SIG_DFL)
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        began = time.monotonic()
        with self.assertRaises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.1)
            call()
        self.assertLess(time.monotonic() - began, 15)


class TimeToLiveTest(Case):
    def test_each_write_sets_keeps_or_removes_it(self):
        client, key = self.client, self.a
        client.incr(key, ttl=100)
        client.incr(key, ttl=900)
        client.append(key, "0")
        self.assert_ttl(client.read(key), 100)
        self.assertEqual(client.put(key, "1", ttl=200.5).value, b"20")
        self.assert_ttl(client.read(key), 200.5)
        client.append(key, "1", ttl=300)
        self.assert_ttl(client.read(key), 300)
        version = client.set(key, "1", ttl=timedelta(hours=1)).version
        self.assertFalse(client.compare_and_swap(key, 0, "2", ttl=400))
        self.assert_ttl(client.read(key), 3600)
        self.assertTrue(client.compare_and_swap(key, version, "2", ttl=400))
        self.assert_ttl(client.read(key), 400)
        client.put(key, "3")
        self.assertEqual((client.read(key).ttl, client.read(key).expiry), (None, 0))

    def test_touch_keeps_the_value_and_the_version(self):
        client, key = self.client, self.a
        self.assertFalse(client.touch(key, 100))
        self.assertFalse(client.persist(key))
        version = client.put(key, "1").version
        self.assertEqual(client.touch(key, 100), (True, None, version))
        self.assertFalse(client.touch(key, 900, expected=version + 1))
        self.assertFalse(client.persist(key, expected=version + 1))
        self.assert_ttl(client.read(key), 100)
        self.assertTrue(client.touch(key, 200, expected=version))
        self.assertTrue(client.persist(key, expected=version))
        self.assertEqual(client.read(key), (True, b"1", version))
        self.assertIsNone(client.read(key).ttl)

    def test_every_get_reports_it(self):
        client, get = self.client, Operation.get(self.a)
        client.batch([Operation.set(self.a, "1", ttl=100)])
        self.assert_ttl(client.batch([get])[0], 100)
        self.assert_ttl(client.transaction(then=[get]).results[0], 100)
        self.assert_ttl(dict(client.entries(self.prefix))[self.a], 100)
        self.assertEqual(list(client.entries(self.prefix)), [(self.a, client.read(self.a))])
        while not (stale := client.read(self.a, stale=True)):
            pass  # a replica that lags
        self.assertGreater(stale.ttl, 0)

    def test_tuples_keep_their_length_and_copies_keep_the_ttl(self):
        kind, key, value, expected = pickle.loads(pickle.dumps(Operation.put(self.a, "", ttl=100)))
        self.client.batch([Operation(kind, key, value, expected)])
        answer = pickle.loads(pickle.dumps(self.client.read(self.a)))
        self.assertEqual((len(answer), answer._fields), (3, ("done", "value", "version")))
        self.assert_ttl(answer, 100)

    def test_a_bad_ttl_writes_nothing(self):
        for ttl in (0, -1, math.nan, math.inf, 2**64, 1e12, timedelta(0), timedelta(days=4000)):
            with self.subTest(ttl), self.assertRaisesRegex(InvalidArgument, "time to live|TTL"):
                self.client.put(self.a, "1", ttl=ttl)
        for ttl in (True, "30s", None):
            self.assertRaisesRegex(TypeError, "timedelta", self.client.touch, self.a, ttl)
        self.assertRaises(InvalidArgument, self.client.touch, self.a, 1, expected=-1)
        self.assertIsNone(self.client.get(self.a))


class TransactionTest(Case):
    def test_each_comparison_chooses_the_branch(self):
        a, b = self.a, self.b
        self.client.put(a, b"\0x", ttl=100)
        found = self.client.read(a)
        for holds, fails in (
            (Compare.version(a, found.version), Compare.version(a, 0)),
            (Compare.value(a, b"\0x"), Compare.value(a, b"\0y")),
            (Compare.expiry(a, found.expiry), Compare.expiry(a, 0)),
            (Compare.absent(b), Compare.absent(a)),
            (Compare.present(a), Compare.present(b)),
        ):
            self.assertTrue(self.client.transaction([holds]), holds)
            result = self.client.transaction(
                if_=[holds, fails], then=[Operation.set(b, "")], else_=[Operation.get(a)]
            )
            self.assertEqual((result.succeeded, result.results), (False, [found]))

    def test_each_operation_has_a_result(self):
        keys = [self.prefix + b"%d" % i for i in range(7)]
        self.client.batch([Operation.set(key, "5") for key in keys[:4]])
        steps = [
            (Operation.put(keys[0], "new", ttl=100), True, None),
            (Operation.get(keys[0]), True, b"5"),
            (Operation.incr(keys[1], 2), True, b"7"),
            (Operation.delete(keys[2]), True, None),
            (Operation.touch(keys[3], 100), True, None),
            (Operation.append(keys[4], "x"), True, None),
            (Operation.get(keys[4]), False, None),
            (Operation.set(keys[5], "x"), True, None),
            (Operation.delete(keys[6]), False, None),
        ]
        results = self.client.transaction(then=(step[0] for step in steps)).results
        self.assertEqual([result[:2] for result in results], [step[1:] for step in steps])
        self.assertEqual(self.client.read(keys[0]), (True, b"new", results[0].version))
        self.assert_ttl(self.client.read(keys[3]), 100)

    def test_a_bad_transaction_writes_nothing(self):
        run, write = self.client.transaction, Operation.set(self.a, "1")
        self.assertRaisesRegex(InvalidArgument, "empty", run)
        for other in (write, Operation.get(""), Operation.delete_if(self.b, 1), Operation(99, b"k"),
                      Operation.get(self.b, stale=True)):
            with self.subTest(other), self.assertRaisesRegex(InvalidArgument, r"then\[1\]"):
                run(then=[write, other])
        self.assertRaises(InvalidArgument, run, then=[write] + [Operation.get(self.b)] * 1000)
        self.assertRaises(InvalidArgument, run, [Compare.absent("")], [write])
        self.assertRaises(kv739.Refused, run, then=[write, Operation.incr(self.b, max=0)])
        self.assertRaisesRegex(TypeError, "list of kv739.Operation", run, then=write)
        self.assertRaisesRegex(TypeError, "list of kv739.Compare", run, [write])
        self.assertRaises(InvalidArgument, Compare.version, self.a, 2**64)
        self.assertRaises(TypeError, Compare.version, self.a, "1")
        self.assertIsNone(self.client.get(self.a))

    def test_concurrent_updates_all_count(self):
        a, b = self.a, self.b

        def move(values):
            return {a: str(int(values[a] or 0) - 1), b: str(int(values[b] or 0) + 1)}

        list(self.threads(4).map(lambda _: self.client.update([a, b], move), range(40)))
        self.assertEqual((self.client.get(a), self.client.get(b)), (b"-40", b"40"))

    def test_update_takes_operations_deletes_and_nothing(self):
        update, key = self.client.update, self.a.decode()
        update([key], lambda values: [Operation.set(key, repr(values[key]), ttl=100)])
        self.assertIsNone(update([key], lambda values: None))
        self.assertRaises(ZeroDivisionError, update, [key], lambda values: 1 / 0)
        self.assertRaises(TypeError, update, [key], lambda values: "new")
        self.assertRaisesRegex(TypeError, "single key", update, key, dict)
        self.assertRaises(InvalidArgument, update, [], dict)
        self.assertEqual(self.client.get(key), b"None")
        self.assertEqual(update([key], lambda values: {key: None}), {key: None})
        self.assertIsNone(self.client.get(key))

    def test_update_runs_again_after_a_change_of_the_expiry(self):
        client, key = self.client, self.a
        client.set(key, "old", ttl=100)
        changes = [Operation.touch(key, 200), Operation.persist(key), Operation.touch(key, 300)]

        def change_expiry(values):
            if changes:
                client.batch([changes.pop(0)])
            return {self.b: "1"}

        function = mock.Mock(side_effect=change_expiry)
        client.update([self.c, key], function)
        self.assertEqual((function.call_count, client.get(self.b)), (4, b"1"))

    def test_update_takes_as_many_keys_as_a_transaction(self):
        keys = [self.prefix + b"%d" % number for number in range(1000)]
        for value in (b"created", b"changed"):
            self.client.update(keys, lambda values: dict.fromkeys(values, value))
            self.assertEqual(self.client.get(keys[-1]), value)

    def test_update_takes_as_many_bytes_as_a_transaction(self):
        keys = [self.prefix + b"%d" % number for number in range(8)]
        values = {key: bytes((512 << 10) - len(key)) for key in keys}
        values[keys[0]] = values[keys[0]][len(self.a):]  # room for one comparison
        self.client.set(self.a, "1")
        self.client.update([self.a], lambda _: values)
        self.assertEqual(self.client.get(keys[0]), values[keys[0]])

    def test_endless_conflicts_time_out(self):
        def conflict(values):
            self.client.incr(self.a)
            return {self.b: "1"}

        with self.assertRaisesRegex(kv739.Timeout, "nothing took effect"):
            self.client.update([self.a], conflict, timeout=1)
        self.assertIsNone(self.client.get(self.b))


class WatchTest(Case):
    def test_each_kind_of_event_arrives_in_order(self):
        client, key = self.client, self.a
        with client.watch(key) as watch:
            self.assertIsNone(watch.poll())
            client.put(key + b"other", "1")
            version = client.put(key, b"\0", ttl=100).version
            client.persist(key)
            client.delete(key)
            client.put(key, "", ttl=0.001)
            events = [watch.poll(PATIENCE) for _ in range(5)]
            self.assertIsNone(watch.poll(0.01))
        self.assertEqual(
            [(event.type, event.value) for event in events],
            [("put", b"\0"), ("touched", b"\0"), ("delete", None), ("put", b""), ("expired", None)],
        )
        self.assertEqual((events[0].key, events[0].version, events[1].ttl), (key, version, None))
        self.assert_ttl(events[0], 100)
        self.assertIsNone(client.get(key))

    def test_a_listing_ends_with_a_cursor_that_another_client_resumes(self):
        self.client.put(self.a, "1")
        with self.client.watch(prefix=self.prefix, list=True) as watch:
            listed = next(watch)
            self.assertEqual((listed.key, listed.listed, watch.cursor), (self.a, True, None))
            self.assertIs(next(watch).type, EventType.SYNCED)
            self.client.put(self.b, "2")
        with self.connect().watch(prefix=self.prefix, cursor=watch.cursor, list=True) as resumed:
            event = resumed.poll(PATIENCE)
        self.assertEqual((event.key, event.listed), (self.b, False))
        self.assertRaises(InvalidArgument, self.client.watch, self.a, cursor=watch.cursor)

    def test_bad_arguments_are_rejected(self):
        watch = self.client.watch
        self.assertRaisesRegex(TypeError, "key or a prefix", watch)
        self.assertRaisesRegex(TypeError, "key or a prefix", watch, "a", prefix="a")
        self.assertRaises(InvalidArgument, watch, "")
        self.assertRaises(InvalidArgument, watch, prefix="x" * 257)
        for cursor in ("damaged", "\0", "é"):
            self.assertRaisesRegex(InvalidArgument, "cursor", watch, "a", cursor=cursor)
        self.assertRaises(InvalidArgument, watch(self.a).poll, -1)

    def test_gone_has_its_own_exception(self):
        with self.client.watch(self.a) as watch:
            with mock.patch.object(kv739._library.waiting, "kv739_watch_next", return_value=-14):
                self.assertRaises(kv739.GoneError, next, watch)

    def test_closing_ends_a_loop_in_another_thread(self):
        watch = self.client.watch(self.a)
        loop = self.threads().submit(list, watch)
        self.client.get(self.a)
        watch.close()
        self.assertEqual(loop.result(PATIENCE), [])
        self.assertRaises(kv739.Closed, watch.poll)

        loop = self.threads().submit(list, self.client.watch(self.a))
        self.client.close()
        self.assertRaises(kv739.Closed, loop.result, PATIENCE)
        self.assertRaises(kv739.Closed, self.client.watch, self.a)

    def test_a_watch_keeps_its_client_alive(self):
        watch = kv739.connect(CLUSTER, timeout=PATIENCE, connect_timeout=PATIENCE).watch(self.a)
        gc.collect()
        self.client.put(self.a, "1")
        self.assertEqual(watch.poll(PATIENCE).value, b"1")

    def test_an_interrupt_loses_no_event(self):
        with self.client.watch(self.a) as watch:
            self.assert_interrupted(lambda: next(watch))
            self.client.put(self.a, "1")
            # The signal arrives when the library has just handed over the event.
            with mock.patch("kv739._watch.Event", side_effect=KeyboardInterrupt):
                self.assertRaises(KeyboardInterrupt, next, watch)
            self.assertEqual(self.client.watch(self.a, cursor=watch.cursor).poll(30).value, b"1")
            self.assertEqual(watch.poll().value, b"1")


class LockTest(Case):
    def test_holders_exclude_each_other_and_tokens_rise(self):
        tokens = []

        def work(_):
            with self.client.lock(self.a, PATIENCE) as lock:
                tokens.append(lock.token)
                self.client.put(self.b, str(int(self.client.get(self.b) or 0) + 1))

        list(self.threads(4).map(work, range(20)))
        self.assertEqual(self.client.get(self.b), b"20")
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertIsNone(self.client.get(self.a))

    def test_a_wait_ends_by_its_limit_or_by_a_signal(self):
        other = self.client.lock(self.a, PATIENCE, wait=0)
        patient = self.client.lock(self.a, PATIENCE)
        with self.client.elect(self.a, "me", PATIENCE) as lock:
            self.assertEqual(self.client.read(self.a), (True, b"me", lock.token))
            self.assertFalse(other.acquire())
            self.assertFalse(other.release())
            with self.assertRaisesRegex(kv739.Timeout, "still held"):
                with self.client.lock(self.a, PATIENCE, wait=timedelta(milliseconds=50)):
                    self.fail("two holders")
            self.assert_interrupted(patient.acquire)
            self.assert_interrupted(lock.wait_lost)
            self.assertRaisesRegex(RuntimeError, "already in use", lock.acquire)
        self.assertTrue(lock.lost)
        self.assertTrue(other.acquire())
        self.assertTrue(other.release())
        self.assertTrue(patient.acquire())

    def test_a_holder_that_lost_the_lock_cannot_write(self):
        write = [Operation.incr(self.b)]
        with self.client.lock(self.a, 2) as lock:
            self.assertFalse(lock.wait_lost(0))
            self.assertTrue(self.client.transaction([lock.guard], write))
            self.client.put(self.a, "successor")
            self.assertFalse(self.client.transaction([lock.guard], write))
            self.assertTrue(lock.wait_lost(PATIENCE))
            self.assertFalse(lock.release())
        self.assertEqual((self.client.get(self.a), self.client.get(self.b)), (b"successor", b"1"))

    def test_garbage_collection_releases_a_lock(self):
        self.assertTrue(self.client.lock(self.a, 3600).acquire())
        self.assertTrue(self.client.lock(self.a, 3600, wait=PATIENCE).acquire())

    def test_a_lease_renews_its_keys_and_deletes_them(self):
        with self.client.watch(self.a) as watch, self.client.lease(2) as lease:
            version = lease.put(self.a, "1").version
            lease.put(self.b, "2")
            self.assertEqual([next(watch).type for _ in range(2)], ["put", "touched"])
            self.assertEqual(self.client.read(self.a).version, version)
            self.assertEqual((lease.detach(self.b), lease.detach(self.c)), (True, False))
            self.client.persist(self.b)
            self.assertFalse(lease.lost)
        self.assertEqual(list(self.client.keys(self.prefix)), [self.b])
        self.assertTrue(lease.wait_lost())
        self.assertRaises(kv739.Closed, lease.put, self.a, "1")
        lease.close()

    def test_closing_the_client_loses_them(self):
        with self.client.lock(self.a, PATIENCE) as lock, self.client.lease(PATIENCE) as lease:
            lease.put(self.b, "1")
            waiter = self.threads().submit(self.client.lock(self.a, PATIENCE).acquire)
            self.client.get(self.a)
            self.client.close()
            self.assertRaises((kv739.Closed, kv739.OutcomeUnknown), waiter.result, PATIENCE)
            self.assertTrue(lock.wait_lost(PATIENCE) and lease.wait_lost(PATIENCE))
        self.assertRaises(kv739.Closed, lock.acquire)
        self.assertRaises(kv739.Closed, self.client.lease, 1)

    def test_bad_arguments_are_rejected(self):
        lock = self.client.lock
        self.assertRaises(InvalidArgument, lock, self.a, 0)
        self.assertRaises(InvalidArgument, lock, self.a, 1, wait=-1)
        self.assertRaises(TypeError, lock, self.a, None)
        self.assertRaises(InvalidArgument, lock(self.a, 0.01).acquire)
        self.assertRaises(InvalidArgument, lock("", 1).acquire)
        self.assertRaises(InvalidArgument, self.client.lease, 0.01)
        self.assertRaisesRegex(RuntimeError, "never acquired", lambda: lock(self.a, 1).guard)


class ProcessTest(Case):
    def test_a_signal_interrupts_calls_that_get_no_response(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            address = "127.0.0.1:%d" % silent.getsockname()[1]
            with kv739.connect(address, timeout=600, connect_timeout=600) as client:
                self.assert_interrupted(lambda: client.transaction([Compare.absent("a")]))
                self.assert_interrupted(lambda: client.update(["a"], dict))
                self.assert_interrupted(lambda: client.watch("a"))
                self.assert_interrupted(client.lock("a", 10).acquire)

    def test_a_forked_child_does_not_release_the_lock(self):
        with self.client.lock(self.a, PATIENCE) as lock, self.client.watch(self.b) as watch:
            child = os.fork()
            if child == 0:
                code = 1
                try:
                    self.assertRaises(kv739.Forked, watch.poll)
                    self.assertRaises(kv739.Forked, lock.release)
                    watch.close()
                    code = 0
                finally:
                    os._exit(code)
            self.assertEqual(os.waitpid(child, 0)[1], 0)
            self.assertTrue(lock.release())

    def test_a_program_may_end_with_everything_open(self):
        program = """
import sys, threading, kv739
client, key = kv739.connect(sys.argv[1], timeout=30, connect_timeout=30), sys.argv[2]
watch, lease, lock = client.watch(prefix=key), client.lease(30), client.lock(key + "held", 30)
lease.put(key + "leased", "")
lock.acquire()
def take_turns():
    while True:
        with client.lock(key + "busy", 30):
            pass
for work in (take_turns, client.lock(key + "held", 30).acquire, lambda: list(watch)):
    threading.Thread(target=work, daemon=True).start()
next(client.watch(key + "busy"))
"""
        for run in range(3):
            ended = subprocess.run(
                [sys.executable, "-X", "dev", "-c", program, CLUSTER, self.a + b"%d" % run],
                stderr=subprocess.PIPE, timeout=60,
            )  # fmt: skip
            self.assertEqual((ended.returncode, ended.stderr), (0, b""))


if __name__ == "__main__":
    unittest.main()
