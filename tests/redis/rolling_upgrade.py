#!/usr/bin/python3
"""Upgrades five servers, from the previous release one at a time and under load.

KV739_UPGRADE_FROM lists the kv739d programs of earlier releases, separated by colons. The
previous release, 0.7.0, is commit ed7c7a64.
"""

import contextlib
import itertools
import os
import unittest
from collections.abc import Iterator
from pathlib import Path

import fixture
import resp
import servers
import workloads
from fixture import OPTIONS
from workloads import Load, Workload, call, require

RELEASES = os.environ.get("KV739_UPGRADE_FROM", "")
OLDEST_LEVEL = 15


class Jobs(Workload):
    """Adds a delayed job, moves the due ones with a script, and takes one with a blocking pop."""

    MOVE = ("for _, job in ipairs(redis.call('zrange', KEYS[1], 0, -1)) do "
            "redis.call('rpush', KEYS[2], job) end return redis.call('del', KEYS[1])")

    def __init__(self) -> None:
        self.numbers = itertools.count()
        self.added: set[int] = set()
        self.taken: set[int] = set()

    def step(self, connection: resp.Connection, client: int) -> None:
        call(connection, "ZADD", "delayed", 0, job := next(self.numbers))
        self.added.add(job)
        call(connection, "EVAL", self.MOVE, 2, "delayed", "ready")
        if (reply := call(connection, "BLPOP", "ready", 0.1)) is not resp.Null.ARRAY:
            self.taken.add(int(reply[1]))

    def finish(self, connection: resp.Connection) -> None:
        call(connection, "EVAL", self.MOVE, 2, "delayed", "ready")
        self.taken.update(map(int, call(connection, "LRANGE", "ready", 0, -1)))
        require(self.added <= self.taken, f"lost jobs: {self.added - self.taken}")


class Commands(Workload):
    """Writes and reads through the command, and so through the client library."""

    def __init__(self, cluster: fixture.Cluster) -> None:
        self.cluster = cluster

    def step(self, connection: resp.Connection, client: int) -> None:
        value = os.urandom(8).hex()
        self.cluster.kv739("put", f"command:{client}", value)
        require(self.cluster.kv739("get", f"command:{client}").stdout.strip() == value, value)


@contextlib.contextmanager
def programs_of(cluster: fixture.Cluster, kv739d: str) -> Iterator[None]:
    """Prefers the programs in the directory of `kv739d`."""
    new = cluster.environment["PATH"]
    cluster.environment["PATH"] = f"{Path(kv739d).resolve().parent}:{new}"
    yield
    cluster.environment["PATH"] = new


@unittest.skipUnless(RELEASES, "KV739_UPGRADE_FROM is not set")
class RollingUpgrade(unittest.TestCase):
    def test_from_each_release(self) -> None:
        for program in RELEASES.split(":"):
            with self.subTest(program), fixture.Cluster(OPTIONS.build) as cluster:
                cluster.configure(5, groups_per_five=2, redis=True)
                cluster.settings.write_text(servers.SMALL_STORAGE)
                with programs_of(cluster, program):
                    cluster.start()
                    cluster.kv739("put", "old", "1")
                    level = cluster.status()["feature_level"]
                if level >= OLDEST_LEVEL:
                    self.roll(cluster)
                else:
                    self.upgrade_one_and_go_back(cluster, program, level)
                    self.upgrade_all_but_one(cluster)

    def test_a_new_cluster_rejects_each_release(self) -> None:
        for program in RELEASES.split(":"):
            with self.subTest(program), fixture.Cluster(OPTIONS.build) as cluster:
                cluster.configure(4)
                for server in range(3):
                    cluster.launch(server)
                fixture.wait_for("a leader", cluster.leaders)
                cluster.kv739("incr", "n")
                with programs_of(cluster, program):
                    old = cluster.launch(3)
                self.assertEqual(old.says("feature level").wait(fixture.TIMEOUT_S), 3)

    def upgrade_one_and_go_back(self, cluster: fixture.Cluster, program: str, level: int) -> None:
        self.assertEqual(cluster.servers.pop(cluster.address(0)).stop(), 0)
        cluster.launch(0).says("runs a release before")
        self.assertIn("runs a release before", cluster.kv739("status", may_fail=True).stdout)
        self.assertEqual(cluster.servers.pop(cluster.address(0)).stop(), 0)
        with programs_of(cluster, program):
            cluster.start()
            self.assertEqual(cluster.status()["feature_level"], level)

    def upgrade_all_but_one(self, cluster: fixture.Cluster) -> None:
        cluster.kill(*range(5))
        for server in range(4):
            cluster.launch(server)
        fixture.wait_for("a leader", cluster.leaders)
        self.assertEqual(cluster.kv739("incr", "old").stdout, "2\n")
        cluster.start()
        cluster.kv739("check")

    def roll(self, cluster: fixture.Cluster) -> None:
        """No operation may fail, and no job be lost."""
        all_work = [Commands(cluster), workloads.Transfers(), workloads.Counters(), Jobs()]
        with Load(cluster.redis_ports, all_work, clients_each=5, pause_s=0.02) as load:
            for server, address in enumerate(cluster.addresses):
                load.wait_for_steps(10)
                load.expect_kill(server)
                self.assertEqual(cluster.servers.pop(address).stop(), 0)
                cluster.start()
                load.down.remove(server)
            load.wait_for("the new feature level",
                          lambda: cluster.status()["feature_level"] > OLDEST_LEVEL)
            load.wait_for_steps(10)
        print("steps:", sum(client.steps for client in load.clients))


if __name__ == "__main__":
    fixture.run_tests()
