#!/usr/bin/python3
"""A batch is one request for each group, and contended updates take turns.

KV739_UPGRADE_FROM lists the kv739d programs of earlier releases, separated by colons.
"""

import contextlib
import ctypes
import importlib
import json
import os
import re
import sys
import threading
import unittest
import urllib.request
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import fixture
from fixture import OPTIONS, wait_for

RELEASE = os.environ.get("KV739_UPGRADE_FROM", "").rpartition(":")[2]
KEYS = [f"key/{n}" for n in range(100)]


class ClientCase(fixture.Case):
    """Three servers with two groups."""

    def start(self) -> None:
        self.cluster.configure(3, groups_per_five=2)
        self.cluster.start()
        sys.path.insert(0, self.cluster.environment["PYTHONPATH"])
        ctypes.CDLL(str(OPTIONS.build / "client/lib739kv.so.1"))  # the module then finds this one
        self.kv739: Any = importlib.import_module("kv739")
        self.op = self.kv739.Operation
        self.client = self.enterContext(
            self.kv739.connect(self.cluster.config, timeout=60, connect_timeout=60))

    def served(self) -> Counter[str]:
        """The successful requests of all servers, by their label `op`."""
        counts: Counter[str] = Counter()
        for port in self.cluster.metrics_ports:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
                for labels, count in re.findall(r"^kv739_requests_total{(.*)} (\d+)$",
                                                page.read().decode(), re.MULTILINE):
                    if '"ok"' in labels:
                        counts[re.findall(r'op="(\w+)"', labels)[0]] += int(count)
        return counts

    @contextlib.contextmanager
    def counting(self) -> Iterator[Counter[str]]:
        before, counts = self.served(), Counter[str]()
        yield counts
        counts.update(self.served() - before)

    def outcomes(self, operations: list[Any]) -> list[Any]:
        try:
            return list(self.client.batch(operations))
        except self.kv739.BatchError as error:
            return list(error.outcomes)


class Batches(ClientCase):
    def test_each_operation_keeps_its_result(self) -> None:
        self.start()
        for check in (self.check_requests, self.check_results, self.check_large_values,
                      self.check_full_namespace, self.check_quota, self.check_import_and_http,
                      self.check_cold_keys):
            with self.subTest(check.__name__):
                check()

    def check_requests(self) -> None:
        with self.counting() as counts:
            written = self.client.batch([self.op.set(key, key) for key in KEYS])
            read = self.client.batch([self.op.get(key) for key in KEYS])
            self.client.batch([self.op.get(key, stale=True) for key in KEYS])
        self.assertEqual([(one.value, one.version) for one in read],
                         [(key.encode(), one.version) for key, one in zip(KEYS, written)])
        batches = [counts[op] for op in ("write_batch", "read_batch", "read_batch_stale")]
        self.assertEqual((batches, counts["put"], counts["get"]), ([2, 2, 2], 100, 100))

    def check_results(self) -> None:
        """Every kind of operation, on every kind of key, does what it does alone."""
        op = self.op
        kinds = [
            lambda key, _: op.put(key, "new"), lambda key, _: op.set(key, "new", ttl=1000),
            lambda key, _: op.delete(key), lambda key, _: op.append(key, "1"),
            lambda key, _: op.incr(key, 2), lambda key, _: op.incr(key, max=0),
            lambda key, _: op.touch(key, 1000), lambda key, _: op.persist(key),
            lambda key, _: op.get(key), lambda key, _: op.compare_and_swap(key, 1, "new"),
            lambda key, version: op.compare_and_swap(key, version, "new"),
            lambda key, version: op.delete_if(key, version or 1),
        ]
        cases = [(kind, old) for kind in kinds for old in (None, "7", "text")]

        def run(prefix: str, together: bool) -> list[object]:
            keys = [f"{prefix}{n}" for n in range(len(cases))]
            operations = [kind(key, self.client.set(key, old, ttl=2000).version if old else 0)
                          for key, (kind, old) in zip(keys, cases)]
            operations += map(op.get, keys)
            batches = [operations] if together else [[one] for one in operations]
            return [type(one) if isinstance(one, Exception)
                    else (one.done, one.value, one.version > 0, round(one.ttl or 0, -3))
                    for batch in batches for one in self.outcomes(batch)]

        together = run("together/", True)
        self.assertEqual(together, run("alone/", False))
        self.assertIn(self.kv739.Refused, together)

    def check_large_values(self) -> None:
        """They exceed what one result holds."""
        values = {f"large/{n}": bytes([n]) * (200_000 if n < 4 else 50_000) for n in range(60)}
        self.client.batch([self.op.set(key, value) for key, value in values.items()])
        for operation in self.op.get, lambda key: self.op.put(key, "small"):
            answers = self.client.batch([operation(key) for key in values])
            self.assertTrue([one.value for one in answers] == list(values.values()))

    def check_full_namespace(self) -> None:
        self.cluster.kv739("namespace", "add", "full", "--prefix", "full/", "--max-keys", "1")

        def rejects() -> bool:
            outcomes = self.outcomes([self.op.set(f"full/{os.urandom(4).hex()}", "")
                                      for _ in range(10)] + [self.op.set(key, key) for key in KEYS])
            self.assertEqual([one for one in outcomes[10:] if isinstance(one, Exception)], [])
            return all(isinstance(one, Exception) for one in outcomes[:10])

        wait_for("a full namespace", rejects)

    def check_quota(self) -> None:
        self.cluster.kv739("namespace", "add", "small", "--prefix", "small/", "--max-keys", "100",
                           "--wait")
        self.outcomes([self.op.set(f"small/{n}", "v") for n in range(1000)])
        self.assertIn(len(list(self.client.keys("small/"))), range(100, 120))

    def check_import_and_http(self) -> None:
        lines = self.home / "keys.jsonl"
        lines.write_text("".join(json.dumps({"key": f"imported/{n}", "value": "v"}) + "\n"
                                 for n in range(1000)))
        with self.counting() as counts:
            self.cluster.kv739("import", str(lines))
        self.assertEqual(len(list(self.client.keys("imported/"))), 1000)
        self.assertIn(counts["write_batch"], range(2, 100))
        port = re.findall(r"http=(\d+)", self.cluster.config.read_text())[0]
        body = {"operations": [{"op": "incr", "key": f"http/{n}", "delta": n} for n in range(100)]}
        request = f"http://127.0.0.1:{port}/v1/batch", json.dumps(body).encode()
        urllib.request.urlopen(*request).close()  # the server starts its embedded client
        with self.counting() as counts, urllib.request.urlopen(*request) as response:
            results = json.load(response)["results"]
        self.assertEqual([int(one["value"]) for one in results], list(range(0, 200, 2)))
        self.assertIn(counts["write_batch"], range(2, 50))

    def check_cold_keys(self) -> None:
        for operation in self.op.get, self.op.delete:
            for server in list(self.cluster.servers):
                self.assertEqual(self.cluster.servers.pop(server).stop(), 0)
            self.cluster.start()
            answers = self.client.batch([operation(key) for key in KEYS])
            self.assertEqual([one.value for one in answers], [key.encode() for key in KEYS])


class ExactlyOnce(ClientCase):
    @contextlib.contextmanager
    def incrementing(self) -> Iterator[Any]:
        """Yields a function that waits for further batches."""
        stop, rounds = threading.Event(), Counter[int]()

        def increment(caller: int) -> None:
            while not stop.is_set():
                answers = self.client.batch([self.op.incr(f"{key}/{caller}") for key in KEYS])
                rounds[caller] += 1
                self.assertEqual({int(one.value) for one in answers}, {rounds[caller]})

        def proceed() -> None:
            before = rounds.total()
            wait_for("batches", lambda: rounds.total() > before + 8 or callers[0].done())

        with ThreadPoolExecutor() as pool:
            callers = [pool.submit(increment, caller) for caller in range(4)]
            try:
                proceed()
                yield proceed
            finally:
                stop.set()
            for caller in callers:
                caller.result()

    def test_while_leaders_die_and_slots_move(self) -> None:
        self.start()
        with self.incrementing() as proceed:
            for group in 0, 1:
                self.cluster.kill(wait_for("leaders", self.cluster.leaders)[group])
                proceed()
                self.cluster.start()
                self.cluster.kv739("move", "1000-3000", str(group))
                proceed()

    @unittest.skipUnless(RELEASE, "KV739_UPGRADE_FROM is not set")
    def test_during_a_rolling_upgrade(self) -> None:
        path = self.cluster.environment["PATH"]
        self.cluster.environment["PATH"] = f"{Path(RELEASE).resolve().parent}:{path}"
        self.start()
        self.cluster.environment["PATH"] = path
        with self.incrementing() as proceed:
            for server in list(self.cluster.servers):
                wait_for("a batch as one request", lambda: self.served()["write_batch"])
                self.assertEqual(self.cluster.servers.pop(server).stop(), 0)
                self.cluster.start()
                proceed()


class Updates(ClientCase):
    CALLERS, EACH = 16, 10

    def compete(self, own_keys: bool, gives_up: bool = False) -> list[int]:
        """Returns the attempts of each update of one counter, in ascending order."""
        def update(number: int) -> int:
            attempts = 0

            def increment(values: dict[str, bytes | None]) -> dict[str, str] | None:
                nonlocal attempts
                attempts += 1
                if gives_up and attempts > 1:
                    return None
                return {key: str(int(value or 0) + 1) for key, value in values.items()}

            if self.client.update([f"own/{number}"] * own_keys + ["hot"], increment):
                committed.append(number)
            return attempts

        committed: list[int] = []
        self.client.set("hot", "0")
        with ThreadPoolExecutor(self.CALLERS) as pool:
            attempts = sorted(pool.map(update, range(self.CALLERS * self.EACH)))
        self.assertEqual(int(self.client.get("hot")), len(committed))
        print(f"attempts: {dict(Counter(attempts))}", file=sys.stderr)
        return attempts

    def test_callers_take_turns(self) -> None:
        self.start()
        # On a busy machine, a few callers lose their turns.
        most = self.CALLERS * self.EACH * 9 // 10
        self.assertEqual(self.compete(own_keys=False)[most], 2)
        self.assertIn(self.compete(own_keys=True)[most], (2, 3))
        with self.counting() as counts:
            attempts = self.compete(own_keys=False, gives_up=True)
            self.client.get("hot")
        releases = counts["read_transaction"] - sum(attempts)
        self.assertGreater(releases, attempts.count(2) // 2)


if __name__ == "__main__":
    fixture.run_tests()
