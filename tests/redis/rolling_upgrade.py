#!/usr/bin/python3
"""Upgrades five servers one at a time under load. No operation may fail, and no job be lost.

KV739_UPGRADE_FROM lists the kv739d programs of earlier releases, separated by colons.
"""

import itertools
import os
import unittest
from pathlib import Path

import fixture
import resp
import servers
import workloads
from fixture import OPTIONS
from workloads import Load, Workload, call, require

RELEASES = os.environ.get("KV739_UPGRADE_FROM", "")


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


@unittest.skipUnless(RELEASES, "KV739_UPGRADE_FROM is not set")
class RollingUpgrade(unittest.TestCase):
    def test_from_each_release(self) -> None:
        for program in RELEASES.split(":"):
            with self.subTest(program), fixture.Cluster(OPTIONS.build) as cluster:
                self.upgrade(cluster, Path(program))

    def test_groups_of_three_reject_each_release(self) -> None:
        for program in RELEASES.split(":"):
            with self.subTest(program), fixture.Cluster(OPTIONS.build) as cluster:
                cluster.configure(4)
                plain = cluster.home / "plain.conf"
                plain.write_text(cluster.config.read_text())
                cluster.config.write_text("group_size=3\n" + plain.read_text())
                # The level stays at 1, because the fourth server has never run.
                for server in range(3):
                    cluster.launch(server)
                fixture.wait_for("a leader", cluster.leaders)
                for flags in ([], ["--join"]):
                    old = cluster.spawn([Path(program).resolve(), "--cluster", plain, "--listen",
                                         cluster.address(3), "--data", "old", *flags])
                    self.assertEqual(old.says("feature level 14").wait(fixture.TIMEOUT_S), 3)
                self.assertEqual(cluster.status()["feature_level"], 1)

    def upgrade(self, cluster: fixture.Cluster, program: Path) -> None:
        cluster.configure(5, groups_per_five=2, redis=True)
        cluster.settings.write_text(servers.SMALL_STORAGE)
        new = cluster.environment["PATH"]
        cluster.environment["PATH"] = f"{program.resolve().parent}:{new}"
        cluster.start()
        cluster.environment["PATH"] = new
        all_work = [Commands(cluster), workloads.Transfers(), workloads.Counters()]
        with resp.Connection(cluster.redis_ports[0]) as connection:
            if connection.call("LLEN", "ready") == 0:  # 0.3.0 has no lists
                all_work.append(Jobs())
        with Load(cluster.redis_ports, all_work, clients_each=5, pause_s=0.02) as load:
            for server, address in enumerate(cluster.addresses):
                load.wait_for_steps(10)
                load.expect_kill(server)
                self.assertEqual(cluster.servers.pop(address).stop(), 0)
                cluster.start()
                load.down.remove(server)
            load.wait_for("the new feature level", lambda: cluster.status()["feature_level"] >= 14)
            load.wait_for_steps(10)
        print(program, [type(one).__name__ for one in all_work], "steps:",
              sum(client.steps for client in load.clients))


if __name__ == "__main__":
    fixture.run_tests()
