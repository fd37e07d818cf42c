#!/usr/bin/python3
"""Reads views of five real servers with three groups, while clients transfer between accounts.

    tests/integration/keys/views.py [--build DIR] [--exports N] [CLASS[.TEST]...]

KV739_UPGRADE_FROM lists the kv739d programs of earlier releases, separated by colons. The last
one's directory must also have its kv739 and kv739-backup.
"""

import contextlib
import ctypes
import importlib
import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import fixture
from fixture import OPTIONS, wait_for

ACCOUNTS = [f"account/{n}" for n in range(5000)]
BALANCE = 1000
GONE = 7
RELEASE = os.environ.get("KV739_UPGRADE_FROM", "").rpartition(":")[2]


class Views(fixture.Case):
    def setUp(self) -> None:
        self.cluster.configure(5, groups_per_five=3, redis=True)
        self.cluster.start()
        sys.path.insert(0, self.cluster.environment["PYTHONPATH"])
        ctypes.CDLL(str(OPTIONS.build / "client/lib739kv.so.1"))  # the module then finds this one
        self.kv739: Any = importlib.import_module("kv739")
        self.client = self.enterContext(
            self.kv739.connect(self.cluster.config, timeout=60, connect_timeout=60))
        self.client.batch([self.kv739.Operation.set(key, str(BALANCE)) for key in ACCOUNTS])
        self.counts: Counter[str] = Counter()

    @contextlib.contextmanager
    def repeating(self, *steps: Callable[[], None]) -> Iterator[None]:
        """Runs each step again and again, in a thread of its own."""
        def repeat(step: Callable[[], None]) -> None:
            try:
                while not stop.is_set():
                    step()
                    self.counts[step.__name__] += 1
            except Exception as error:
                errors.append(error)

        stop = threading.Event()
        errors: list[Exception] = []
        threads = [threading.Thread(target=repeat, args=[step]) for step in steps]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        self.assertEqual(errors, [])

    def transfer(self) -> None:
        source, target = random.sample(ACCOUNTS, 2)
        amount, incr = random.randint(1, 99), self.kv739.Operation.incr
        self.client.transaction(then=[incr(source, -amount), incr(target, amount)])

    def move(self) -> None:
        first = random.randrange(4096 - 64)
        self.cluster.kv739("move", f"{first}-{first + 63}", str(random.randrange(3)), may_fail=True)
        time.sleep(1)

    def open_and_close(self) -> None:
        self.client.view().close()

    def start_export(self, *options: str) -> fixture.Process:
        return self.cluster.spawn(["kv739", "export", *options], "export")

    @staticmethod
    def lines(export: fixture.Process) -> list[Any]:
        return [json.loads(line) for line in export.output().splitlines() if line.startswith("{")]

    def test_exports_add_up_under_transfers_moves_and_kills(self) -> None:
        """Every fifth export sees a leader die, at any moment from its start on."""
        self.cluster.kv739("rebalance", "pause")
        with self.repeating(self.transfer, self.transfer, self.transfer, self.move):
            for number in range(OPTIONS.exports):
                leaders = list(self.cluster.leaders().values()) if number % 5 == 1 else []
                export = self.start_export("--timeout", "120000")
                if leaders:
                    time.sleep(random.uniform(0, 1))
                    self.cluster.kill(random.choice(leaders))
                    self.counts["kills"] += 1
                status = export.wait(300)
                self.cluster.processes.remove(export)
                self.assertIn(status, (0, GONE), export.output()[-1000:])
                if status == 0:
                    values = {line["key"]: int(line["value"]) for line in self.lines(export)}
                    self.assertEqual((len(values), sum(values.values())),
                                     (len(ACCOUNTS), len(ACCOUNTS) * BALANCE))
                    self.counts["exports"] += 1
                if leaders:
                    self.cluster.start()
        print(dict(self.counts), file=sys.stderr)
        self.assertGreater(self.counts["transfer"], OPTIONS.exports)
        self.assertGreaterEqual(self.counts["exports"], 0.9 * OPTIONS.exports)

    def redis(self, *commands: str) -> None:
        with socket.create_connection(("127.0.0.1", self.cluster.redis_ports[0]), 60) as server:
            server.sendall("".join(f"{command}\r\n" for command in commands).encode())
            replies = server.makefile()
            for command in commands:
                self.assertRegex(replies.readline(), "^[:+]", command)

    def test_a_view_has_whole_collections_and_outlasts_its_time_to_live(self) -> None:
        elements = [f"element-{n:050}" for n in range(3000)]  # in many pages
        self.redis(*(f"RPUSH c/list {' '.join(elements[n:n + 500])}" for n in range(0, 3000, 500)),
                   *(f"HSET c/hash {element} v" for element in elements[:100]))
        before = self.cluster.kv739("export", "--prefix", "c/").stdout
        whole_hash = self.client.get("c/hash")
        with self.client.view(ttl=3) as view:
            opened = time.monotonic()
            self.redis("LTRIM c/list 0 0", "DEL c/hash")
            wait_for("the first period to end", lambda: time.monotonic() > opened + 4)
            token = str(view.view_token)
            self.assertEqual(view.get("c/hash"), whole_hash)
            self.assertEqual(self.cluster.kv739("export", "--prefix", "c/", "--view", token).stdout,
                             before)
        wait_for("status 7", lambda: self.cluster.kv739(
            "export", "--view", token, may_fail=True).returncode == GONE)

    def test_the_export_of_an_older_view_has_the_true_dates(self) -> None:
        self.client.set("brief", "v", ttl=3600)
        token = self.cluster.kv739("view", "open", "--ttl", "10m").stdout.strip()
        wait_for("the view to age", lambda: self.client.read("brief").ttl < 3596)
        then, now = (json.loads(self.cluster.kv739("export", "--prefix", "brief", *view).stdout)
                     for view in (["--view", token], []))
        self.assertAlmostEqual(then["expires_unix_ms"], now["expires_unix_ms"], delta=2000)

    def test_listings_and_counts_include_long_keys(self) -> None:
        self.redis("SET long/a 1", f"SET long/{'x' * 300} 1")
        for verb in ("scan", "get --prefix", "range --prefix"):
            self.assertEqual(len(self.cluster.kv739(*verb.split(), "long/").stdout.splitlines()), 2)
        self.assertEqual(self.cluster.kv739("range", "--prefix", "long/", "--count").stdout, "2\n")

    def test_a_listing_waits_for_a_free_view(self) -> None:
        views = [self.client.view() for _ in range(64)]
        failed = self.cluster.kv739("--timeout", "3000", "scan", may_fail=True)
        self.assertRegex(failed.stderr, "--loose")
        export = self.start_export("--timeout", "120000")
        for view in views:
            view.close()
        self.assertEqual(export.wait(300), 0, export.output()[-1000:])
        self.cluster.processes.remove(export)

    def assert_backup_gets_points(self, program: str) -> None:
        url = self.home / "backup"
        with self.repeating(self.transfer, self.open_and_close, self.open_and_close):
            follow = self.cluster.spawn([program, "backup", "follow", url, "--point-every", "2s"])
            wait_for("three restore points",
                     lambda: follow.check_running() or len(list(url.rglob("*.point"))) >= 3, 120)
            views = self.counts["open_and_close"]
            wait_for("another view", lambda: self.counts["open_and_close"] > views)
            self.assertEqual(follow.stop(), 0)
        lines = self.cluster.kv739("export", "--from", str(url)).stdout.splitlines()
        self.assertEqual(sum(int(json.loads(line)["value"]) for line in lines),
                         len(ACCOUNTS) * BALANCE)

    def test_a_command_closes_its_view_when_its_output_ends_early(self) -> None:
        self.client.batch([self.kv739.Operation.set(f"big/{n}", "v" * 1000) for n in range(3000)])
        for verb in ("scan", "export"):
            for output in ("| head -1", ">/dev/full"):
                self.cluster.call(["sh", "-c", f"kv739 {verb} {output}"])
        url = f"http://127.0.0.1:{self.cluster.metrics_ports[0]}/metrics"
        wait_for("no view, long before a time to live has passed", lambda: not re.search(
            rb"^kv739_views{.*} [1-9]", urllib.request.urlopen(url).read(), re.M), 15)

    def test_an_interrupted_export_cannot_be_imported(self) -> None:
        self.client.batch([self.kv739.Operation.set(f"big/{n}", "v" * 1000) for n in range(3000)])
        with subprocess.Popen(["kv739", "export"], env=self.cluster.environment, text=True,
                              stdout=subprocess.PIPE) as export:
            assert export.stdout
            lines = export.stdout.readline()
            export.terminate()
            lines += export.stdout.read()
        self.assertEqual(export.returncode, -signal.SIGTERM)
        self.assertIn("incomplete", self.cluster.call(["kv739", "import", "-"], lines).stderr)

    def test_views_do_not_starve_a_backup(self) -> None:
        self.assert_backup_gets_points("kv739")

    @unittest.skipUnless(RELEASE, "KV739_UPGRADE_FROM is not set")
    def test_views_do_not_starve_the_backup_of_an_earlier_release(self) -> None:
        self.assert_backup_gets_points(str(Path(RELEASE).with_name("kv739")))


if __name__ == "__main__":
    fixture.run_tests(exports=7)
