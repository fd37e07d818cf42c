#!/usr/bin/python3
"""A watch gets the value of each Redis command, also if the commands share a commit."""

import concurrent.futures
import ctypes
import importlib
import itertools
import sys
import unittest
from typing import Any

import fixture
import resp
import servers
from fixture import OPTIONS

CONNECTIONS = 8
ROUNDS = 20


class Watches(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(servers.kv739(OPTIONS.build, groups=2))
        ports = itertools.islice(itertools.cycle(cls.cluster.redis_ports), CONNECTIONS)
        cls.connections = [cls.enterClassContext(resp.Connection(port)) for port in ports]
        ctypes.CDLL(f"{OPTIONS.build}/client/lib739kv.so")  # so that the module finds it
        sys.path.append(f"{fixture.ROOT}/client/python")
        kv739 = importlib.import_module("kv739")
        cls.client = cls.enterClassContext(kv739.connect(str(cls.cluster.config)))

    def values(self, watch: Any, key: str) -> list[bytes | None]:
        """Of all events so far. None stands for a delete."""
        self.client.put(key, "end")
        values = (None if str(event.type) == "delete" else event.value for event in watch)
        return list(itertools.takewhile(lambda value: value != b"end", values))

    def test_connections_that_write_one_key(self) -> None:
        script = "redis.call('set', ARGV[2], 1) return redis.call('set', KEYS[1], ARGV[1])"
        commands = {
            "SET XX": lambda value: ("SET", "shared", value, "XX"),
            "a large value": lambda value: ("SET", "shared", value.ljust(20_000), "KEEPTTL"),
            "a script across groups": lambda value: ("EVAL", script, 1, "shared", value, value)}
        self.client.put("shared", "")
        for name, command in commands.items():
            def write(n: int) -> list[bytes]:
                values = [b"%d/%02d" % (n, turn) for turn in range(ROUNDS)]
                for value in values:
                    self.assertEqual(self.connections[n].call(*command(value)), resp.OK)
                return values

            with self.subTest(name), self.client.watch("shared") as watch:
                with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
                    written = sum(pool.map(write, range(CONNECTIONS)), [])
                seen = [value.strip() for value in self.values(watch, "shared")]
                self.assertEqual(sorted(seen, key=lambda value: value[0]), written)

    def test_a_pipeline_has_an_event_for_each_command_and_one_for_an_exec(self) -> None:
        lines = ("INCR p; INCRBY p 5; EXPIRE p 100; DECR p; SET p a; DEL p; SET p b; APPEND p c; "
                 "MULTI; SET p d; SET p e; EXEC; SET p f").split("; ")
        keys = [f"pipeline{n}" for n in range(6)]  # in both groups
        with self.client.watch(keys[0]) as watch:
            self.connections[0].pipeline(*([key if word == "p" else word for word in line.split()]
                                           for key in keys for line in lines))
            events = [value for value, _ in itertools.groupby(self.values(watch, keys[0]))]
        self.assertEqual(events, [b"1", b"6", b"5", b"a", None, b"b", b"bc", b"e", b"f"])


if __name__ == "__main__":
    fixture.run_tests()
