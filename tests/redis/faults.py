#!/usr/bin/python3
"""Runs Redis clients against five servers while leaders are killed and slots move.

    tests/redis/faults.py [--build DIR] [--kills N] [CLASS[.TEST]...]
"""

import collections
import concurrent.futures
import random
import time
import unittest
from collections.abc import Callable
from unittest import mock

import fixture
import resp
import servers
import workloads
from fixture import OPTIONS
from resp import Connection, Reply
from workloads import Load, Workload, require

GROUPS = 3
SLOTS = 4096
MOVED_SLOTS = 768

Words = tuple[resp.Argument, ...]


def registers() -> Workload:
    return workloads.Registers(OPTIONS.build / "tests/redis/kv739-check-history")


def check_outage(connection: Connection) -> int:
    """Sends commands that need a majority. Returns how many INCRs may yet take effect."""
    increment = ("INCR", "outage")
    unknown = 0
    for commands in ([increment], [("GET", "outage")], [increment, ("MGET", "a", "b"), increment],
                     [("MULTI",), increment, ("SET", "a", 1), ("EXEC",)],
                     [("EVAL", "return redis.call('incr', KEYS[1])", 1, "outage")], [("DBSIZE",)]):
        for words, reply in zip(commands, connection.pipeline(*commands)):
            if commands[0] == ("MULTI",) and words != ("EXEC",):
                require(reply in (resp.OK, resp.QUEUED), f"{words} was not queued: {reply}")
                continue
            require(isinstance(reply, resp.Error) and reply.code in ("UNAVAILABLE", "UNKNOWN"),
                    f"{words} without a majority: {reply}")
            unknown += reply.code == "UNKNOWN" and words[0] in ("INCR", "EXEC", "EVAL")
        require(connection.call("ECHO", "next") == b"next", "the replies are out of step")
    return unknown


def check_recovery(connection: Connection, unknown: int) -> None:
    def read() -> Reply:
        reply = connection.call("GET", "outage")
        return None if isinstance(reply, resp.Error) else reply
    count = workloads.number(fixture.wait_for("a read", read))
    require(count <= unknown, f"a write that was UNAVAILABLE took effect: {count} > {unknown}")


class Reconnecting(Connection):
    """A server that is cut off closes a connection, after answering the commands that it took."""

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.port = port

    def call(self, *arguments: resp.Argument) -> Reply:
        return self.pipeline(arguments)[0]

    def pipeline(self, *commands: tuple[resp.Argument, ...]) -> list[Reply]:
        try:
            return super().pipeline(*commands)
        except ConnectionError:
            self.close()
            super().__init__(self.port)
            return super().pipeline(*commands)


class Faults(unittest.TestCase):
    cluster: fixture.Cluster

    def test_on_one_cluster(self) -> None:
        with servers.kv739(OPTIONS.build, GROUPS) as self.cluster:
            self.cluster.kv739("rebalance", "pause")
            self.run_scripts_on_a_hot_key()
            self.kill_leaders_and_move_slots()
            self.lose_the_majority()

    def run_scripts_on_a_hot_key(self) -> None:
        with Load(self.cluster.redis_ports, [workloads.HotScript()], clients_each=10) as load:
            load.wait_for_steps(10 * OPTIONS.kills)
        print("calls of the script by client:", [client.steps for client in load.clients])

    def kill_leaders_and_move_slots(self) -> None:
        everything = [registers(), workloads.Transfers(), workloads.Snapshots(), workloads.Flags(),
                      workloads.Counters(), workloads.Hashes(), workloads.ConsumerGroup()]
        with (Load(self.cluster.redis_ports, everything, clients_each=3, pause_s=0.005) as load,
              concurrent.futures.ThreadPoolExecutor() as pool):
            load.wait_for_steps(5)
            for kill in range(OPTIONS.kills):
                if kill % GROUPS == 0:  # the same slots visit each group in turn
                    first = random.randrange(SLOTS - MOVED_SLOTS)
                move = pool.submit(self.move, f"{first}-{first + MOVED_SLOTS - 1}", kill % GROUPS)
                time.sleep(random.uniform(0, 0.3))  # varies the phase of the move
                self.kill_leader(load, random.randrange(GROUPS))
                load.wait_for("the move", move.done)
                move.result()
                load.wait_for_steps(5)
        steps: collections.Counter[str] = collections.Counter()
        for client in load.clients:
            steps[type(client.workload).__name__] += client.steps
        print("steps:", dict(steps))

    def move(self, slots: str, group: int) -> None:
        fixture.wait_for(f"slots {slots} to be in group {group}", lambda: self.cluster.kv739(
            "move", slots, str(group), may_fail=True).returncode == 0)

    def kill_leader(self, load: Load, group: int) -> None:
        leaders = fixture.wait_for(
            "a leader", lambda: found if group in (found := self.cluster.leaders()) else {})
        server = leaders[group]
        load.expect_kill(server)
        self.cluster.kill(server)
        load.wait_for_steps(5)
        self.cluster.launch(server).wait_for_redis(self.cluster.redis_ports[server])
        load.down.remove(server)

    def lose_the_majority(self) -> None:
        self.cluster.kill(0)
        self.cluster.settings.write_text(servers.SMALL_STORAGE + "redis: {timeout_ms: 200}")
        self.cluster.start()
        with Reconnecting(self.cluster.redis_ports[0]) as connection:
            check_recovery(connection, 0)
            self.cluster.kill(1, 2, 3)
            unknown = check_outage(connection)
            self.cluster.start()
            check_recovery(connection, unknown)


Fault = Callable[[Connection, Words], Reply]


class FaultyConnection(Connection):
    """Executes the commands with one name through `fault`."""

    def __init__(self, port: int, name: str, fault: Fault) -> None:
        super().__init__(port)
        self.name = name
        self.fault = fault

    def call(self, *arguments: resp.Argument) -> Reply:
        if arguments[0] == self.name:
            return self.fault(self, arguments)
        return super().call(*arguments)

    def pipeline(self, *commands: Words) -> list[Reply]:
        return [self.call(*words) for words in commands]


class BackwardConnection(Connection):
    def pipeline(self, *commands: Words) -> list[Reply]:
        return [self.call(*words) for words in reversed(commands)][::-1]


def instead(replace: Callable[[Words], list[Words]]) -> Fault:
    """Sends other commands one by one, and returns the last reply."""
    return lambda connection, words: [Connection.call(connection, *w) for w in replace(words)][-1]


def close(connection: Connection, words: Words) -> Reply:
    return instead(lambda _: [("QUIT",), words])(connection, words)


class PlantedFaults(unittest.TestCase):
    """The checks pass on redis-server, and fail when a connection to it misbehaves."""

    def setUp(self) -> None:
        self.port = self.enterContext(servers.redis())
        self.scratch = self.enterContext(fixture.Sandbox()).home

    def run_load(self, workload: Workload, connect: Callable[[int], Connection]) -> None:
        with Connection(self.port) as connection:
            connection.call("FLUSHALL")
        with Load([self.port], [workload], 3, connect=connect) as load:
            load.wait_for_steps(50)

    def expect(self, violation: str, make: Callable[[], Workload],
               connect: Callable[[int], Connection]) -> None:
        with (self.subTest(violation), self.assertRaisesRegex(AssertionError, violation),
              mock.patch("tempfile.tempdir", str(self.scratch))):  # for failed histories
            for _ in range(100):
                self.run_load(make(), connect)

    def faulty(self, name: str, fault: Fault) -> Callable[[int], Connection]:
        return lambda port: FaultyConnection(port, name, fault)

    def test_redis_passes(self) -> None:
        for workload in (registers(), workloads.Transfers(), workloads.Snapshots(),
                         workloads.Flags(), workloads.Counters(), workloads.Hashes()):
            self.run_load(workload, Connection)

    def test_each_fault_is_found(self) -> None:
        cache: dict[Words, Reply] = {}
        for violation, make, name, fault in (
            ("not linearizable", registers, "GET", lambda connection, words: cache.setdefault(
                words, Connection.call(connection, *words))),
            ("not linearizable", registers, "APPEND", instead(lambda w: [w, w])),
            ("sum has changed", workloads.Transfers, "WATCH", instead(lambda w: [("UNWATCH",)])),
            ("sum has changed", workloads.Transfers, "EVAL",
             instead(lambda w: [("DECRBY", w[3], w[5]), ("INCRBY", w[4], w[5])])),
            ("half an MSET", workloads.Snapshots, "MSET",
             instead(lambda w: [w[:3], ("MSET", *w[3:])])),
            ("counted twice", workloads.Counters, "INCR", instead(lambda w: [w, w])),
            ("lost an INCR", workloads.Counters, "INCR", instead(lambda w: [("INCRBY", w[1], 0)])),
            ("no longer a hash", workloads.Hashes, "TYPE",
             instead(lambda w: [("SET", "hash:1", "bytes"), w])),
            ("lost an update", workloads.HotScript, "EVAL", instead(lambda w: [w, w])),
            ("an error reply", workloads.Snapshots, "MSET", lambda *_: resp.Error("UNKNOWN")),
            ("closed a connection", workloads.Snapshots, "MGET", close),
        ):
            self.expect(violation, make, self.faulty(name, fault))
        self.expect("ahead of its data", workloads.Flags, BackwardConnection)

    def test_starvation_is_found(self) -> None:
        workload = workloads.HotScript()
        with Connection(self.port) as connection:
            for client in [0] + [1] * 100:
                workload.step(connection, client)
            self.assertRaisesRegex(AssertionError, "starves", workload.finish, connection)

    def test_wrong_replies_in_an_outage_are_found(self) -> None:
        for reply in (1, resp.Error("TRYAGAIN")):
            with FaultyConnection(self.port, "INCR", lambda *_: reply) as connection:
                self.assertRaisesRegex(AssertionError, "INCR.*majority", check_outage, connection)

        def two_replies(connection: Connection, _: Words) -> Reply:
            connection.send(resp.encode("PING"))
            return resp.Error("UNKNOWN")
        with FaultyConnection(self.port, "INCR", two_replies) as connection:
            self.assertRaisesRegex(AssertionError, "out of step", check_outage, connection)
        with Connection(self.port) as connection:
            connection.call("INCR", "outage")
            self.assertRaisesRegex(AssertionError, "took effect", check_recovery, connection, 0)


if __name__ == "__main__":
    fixture.run_tests(kills=3)
