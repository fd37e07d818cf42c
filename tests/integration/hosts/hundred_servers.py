#!/usr/bin/python3
"""Runs 100 servers and a spare under one supervisor, in a private network.

    tests/integration/hosts/hundred_servers.py [--build DIR]

The exit status is 77 if there is no private network.
"""

import ctypes
import itertools
import json
import os
import random
import threading
import time
import urllib.request
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import fixture
from fixture import OPTIONS, wait_for

SERVERS = 100
KEYS = [f"key-{n}" for n in range(200)]
SETTINGS = "membership.replace_after_s: {}\n"


@dataclass
class Put:
    value: bytes
    old: bytes | None  # b"": the key was new; None: the outcome is unknown
    start: float
    end: float


def is_linearizable(puts):
    """Each put names the value that it replaced, so the puts of a key must form one chain."""
    after = {put.old: put for put in puts if put.old is not None}
    unknown = {put.value: put for put in puts if put.old is None}
    if len(after) + len(unknown) != len(puts):
        return False  # a value was replaced twice
    # The chain may break only at a put with an unknown outcome, which then starts a piece.
    pieces = []
    for first in [Put(b"", None, 0, 0), *unknown.values()]:
        piece = [first]
        while piece[-1].value in after:
            piece.append(after.pop(piece[-1].value))
        if len(piece) > 1:
            pieces.append(piece)
    pieces[1:] = sorted(pieces[1:], key=lambda piece: piece[-1].end)
    if after or (pieces and pieces[0][0].value != b"" and not unknown):
        return False
    latest_start = 0.0
    for put in itertools.chain(*pieces):
        latest_start = max(latest_start, put.start)
        if put.old is not None and put.end < latest_start:
            return False
    return True


class HundredServers(fixture.Case):
    def start(self, servers, replace_after_s):
        cluster = self.cluster
        cluster.configure([f"localhost:{20000 + n}" for n in range(servers)])
        cluster.settings.write_text(SETTINGS.format(replace_after_s))
        cluster.start_supervised()
        os.environ.update(cluster.environment)
        self.library = ctypes.CDLL(str(OPTIONS.build / "client/lib739kv.so"))
        self.library.kv739_last_error.restype = ctypes.c_char_p
        self.call("init", str(cluster.config).encode())
        self.addCleanup(self.library.kv739_shutdown)

    def call(self, name, *arguments):
        result = getattr(self.library, "kv739_" + name)(*arguments)
        self.assertGreaterEqual(result, 0, f"{name}{arguments}: {self.library.kv739_last_error()}")

    def put(self, key, value, history):
        old = ctypes.create_string_buffer(4096)
        start = time.monotonic()
        if self.library.kv739_put(key.encode(), value, old) >= 0:
            history[key].append(Put(value, old.value, start, time.monotonic()))
        elif self.library.kv739_maybe_applied(self.library.kv739_last_error_code()):
            history[key].append(Put(value, None, start, 0))

    def test_the_checker_finds_lost_and_reordered_writes(self):
        first = Put(b"a", b"", 1, 2)
        self.assertTrue(is_linearizable([first, Put(b"b", None, 3, 0), Put(b"c", b"b", 5, 6)]))
        self.assertFalse(is_linearizable([first, Put(b"b", b"", 3, 4)]))
        self.assertFalse(is_linearizable([first, Put(b"b", b"x", 3, 4)]))
        self.assertFalse(is_linearizable([Put(b"a", b"b", 1, 2), Put(b"b", b"", 3, 4)]))

    def test_twenty_are_killed_and_restarted_under_writes(self):
        self.start(SERVERS, replace_after_s=0)
        history = defaultdict(list)
        stop = threading.Event()

        def write(number):
            for count in itertools.count():
                if stop.wait(0.01):
                    return
                self.put(random.choice(KEYS), f"{number}-{count}".encode(), history)

        victims = [group["leader"].encode() for group in self.cluster.status()["groups"]]
        self.assertEqual(len(set(victims)), 20)
        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(write, number) for number in range(4)]
            try:
                wait_for("a write to each key", lambda: len(history) == len(KEYS))
                for number, victim in enumerate(victims):
                    self.call("die", victim, number % 2)
                for victim in victims:
                    self.call("start", victim, 0)
                self.cluster.wait_until_ready()
            finally:
                stop.set()
            for writer in writers:
                writer.result()
        for key in KEYS:
            self.put(key, b"last", history)
            self.assertTrue(history[key][-1].value == b"last" and history[key][-1].old, key)
            self.assertTrue(is_linearizable(history[key]), history[key])
        self.cluster.kv739("check")

    def test_operators_can_watch_back_up_and_replace(self):
        self.start(SERVERS + 1, replace_after_s=10)
        cluster = self.cluster
        watch = cluster.spawn(["kv739", "watch", "--prefix", "key-", "--list"]).says("synced")
        for key in KEYS:
            self.call("put", key.encode(), b"value", None)
        wait_for("all events", lambda: watch.output().count("put\t") == len(KEYS))

        cluster.kv739("backup", "create", "backup")
        exported = cluster.kv739("export", "--from", "backup").stdout
        self.assertEqual(sum('"key-' in line for line in exported.splitlines()), len(KEYS))

        # The console of a server outside of group 0 shows all servers.
        files = f"/proc/{cluster.status()['servers'][50]['pid']}/fd"
        most_files = len(os.listdir(files)) + SERVERS // 2
        with urllib.request.urlopen("http://localhost:8130/v1/status", timeout=60) as response:
            status = json.load(response)
        self.assertGreater(len(os.listdir(files)), most_files)
        wait_for("the console's connections to close", lambda: len(os.listdir(files)) < most_files)
        self.assertEqual((status["verdict"], len(status["servers"])), ("ok", SERVERS + 1))

        # So do the connections that the server needs to serve keys of all groups.
        def read_all_keys():
            for key in KEYS:
                with urllib.request.urlopen(f"http://localhost:8130/v1/kv/{key}") as response:
                    self.assertIn(b"value", response.read())

        read_all_keys()
        most_files = len(os.listdir(files)) - SERVERS // 5 + 2
        wait_for("unused connections to close", lambda: len(os.listdir(files)) <= most_files, 120)
        read_all_keys()
        self.assertLess(len(cluster.kv739("status").stdout.splitlines()), 40)

        def members():
            return {one["server"] for one in cluster.status()["groups"][10]["members"]}

        dead, spare = cluster.addresses[50], cluster.addresses[SERVERS]
        expected = members() - {dead} | {spare}
        self.call("die", dead.encode(), 0)
        wait_for("the spare in the dead server's place", lambda: members() == expected)
        for key in KEYS:
            self.call("put", key.encode(), b"again", None)
        wait_for("all events", lambda: watch.output().count("put\t") == 2 * len(KEYS))


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
