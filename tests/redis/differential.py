#!/usr/bin/python3
"""Sends the same seeded commands to redis-server and to a cluster, and compares the replies.

    tests/redis/differential.py [--build DIR] [--first-seed N] [--seeds N] [CLASS[.TEST]...]
"""

import dataclasses
import subprocess
import sys
import time
import unittest
from collections.abc import Callable, Iterator

import comparison
import fixture
import resp
import sequences
import servers
from comparison import Peer
from fixture import OPTIONS
from resp import Reply
from sequences import Step, command

EPISODES = 40
TEN_YEARS_S = 3650 * 86400

# The differences that docs/guides/redis.md documents, and that the sequences therefore avoid: the
# commands, and the start of kv739's last reply, which Redis does not give.
DOCUMENTED: dict[str, tuple[str, str]] = {
    "a time to live is at most ten years": (f"SET a 1 EX {2 * TEN_YEARS_S}", "Error(text=\"ERR"),
    "a key is not empty": ("SET  1", "Error(text='ERR"),
    "a key has at most 4,096 bytes": (f"SET {'k' * 4097} 1", "Error(text='ERR"),
    "a value has at most 1,024,000 bytes": ("SETRANGE a 1024000 x", "Error(text='ERR"),
    "there is no SORT": ("SORT a", "Error(text=\"ERR unknown command"),
    "a blocking command in a script returns at once, as in Redis 7.2":
        ("EVAL return(redis.call('blpop','a',0)) 0", "null"),
    "MULTI takes no command on all keys": ("MULTI; DBSIZE", "Error("),
    "a script may change its own copy of the libraries": ("EVAL string.len=nil 0", "null"),
    "a script does not count all keys": ("EVAL return(redis.call('dbsize')) 0", "Error("),
}


MANY_KEYS = 2500  # a page has 1,000
LIST = "local keys = redis.call('keys', ARGV[1]) "
SCAN = """local keys, cursor = {}, '0' repeat
    local page = redis.call('scan', cursor, 'match', ARGV[1], 'count', 500, unpack(ARGV, 2))
    for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
    cursor = page[1] until cursor == '0' """
SORTED = "table.sort(keys) return keys"
CLEAR = "for _, key in ipairs(keys) do redis.call('del', key) end return #keys"
WRITE = "redis.call('del', 'k:1') redis.call('set', 'k:2', 2) redis.call('sadd', 'k:own', 1) "


def on_all_keys(database: int) -> list[Step]:
    """Scripts list more keys than a page holds: alone, in a pipeline, and in MULTI."""
    def script(source: str, *words: str) -> sequences.Command:
        return command("EVAL", source, 0, *(words or ["k:*"]))

    fill = command("MSET", *(word for n in range(MANY_KEYS) for word in (f"k:{n}", n)))
    writes = [command("SET", "k:new", 1), command("SET", "other", 1), command("DEL", "k:0")]
    pipelines = [[command("SELECT", database)]]
    for keys in LIST, SCAN:
        pipelines += [
            [fill], [script(keys + SORTED)], [script(keys + SORTED, "*7")],
            [*writes, script(keys + SORTED)], [script(WRITE + keys + SORTED)],
            [command("DEL", "k:new", "k:own")],
            [command("MULTI"), *writes, script(WRITE + keys + CLEAR), script(keys + SORTED, "*"),
             command("EXEC")], [command("DBSIZE")]]
    pipelines += [[fill], [script(WRITE + SCAN + SORTED, "*", "type", "set")]]
    return [Step(0, commands) for commands in pipelines]


def generate(seed: int) -> list[sequences.Episode]:
    return sequences.Generator(seed, int(time.time())).sequence(EPISODES)


def check_seed(reference: Peer, subject: Peer, seed: int) -> str:
    """Returns a short reproduction of the first difference, or nothing."""
    episodes = generate(seed)
    difference = comparison.compare(reference, subject, comparison.steps_of(episodes))
    if difference is None:
        return ""
    steps = comparison.shorten(reference, subject, episodes, difference)
    difference = comparison.compare(reference, subject, steps) or difference
    return (f"the replies differ; repeat with --first-seed {seed} --seeds 1\n"
            + comparison.describe(steps, difference))


class Differential(unittest.TestCase):
    def test_the_cluster_replies_as_redis_does(self) -> None:
        if " v=7.0." not in subprocess.check_output(["redis-server", "--version"], text=True):
            self.skipTest("kv739 replies as Redis 7.0 does, and later versions differ in details")
        with servers.redis() as redis, servers.kv739(OPTIONS.build, groups=3) as cluster:
            reference, ports = Peer([redis]), cluster.redis_ports
            for name, (script, reply) in DOCUMENTED.items():
                steps = [Step(0, [command(*line.split(" "))]) for line in script.split("; ")]
                with self.subTest(name):
                    self.assertEqual(repr(Peer(ports).play(steps)[-1])[:len(reply)], reply)
                    self.assertNotEqual(repr(reference.play(steps)[-1])[:len(reply)], reply)
            for database in 0, 1:
                with self.subTest("more keys than a page holds", database=database):
                    steps = on_all_keys(database)
                    self.assertIsNone(comparison.compare(reference, Peer(ports), steps))
            self.check_rejections(ports[0])
            failures = []
            for seed in range(OPTIONS.first_seed, OPTIONS.first_seed + OPTIONS.seeds):
                first = seed % len(ports)
                subject = Peer(ports[first:] + ports[:first])
                if report := check_seed(reference, subject, seed):
                    print(report, file=sys.stderr)
                    failures.append(seed)
                if len(failures) == OPTIONS.max_failures:
                    break
            self.assertEqual(failures, [], "seeds with differences")

    def check_rejections(self, port: int) -> None:
        """Where a command on all keys is not allowed, it fails as a whole and has no effect."""
        with resp.Connection(port) as connection:
            connection.call("SELECT", 1)  # on_all_keys() has filled it
            for line in "KEYS *", "SCAN 0", "DBSIZE", "FLUSHDB", "FLUSHALL":
                replies = connection.pipeline(["MULTI"], ["DEL", "k:2"], line.split(), ["EXEC"])
                self.assertEqual(replies[-1].code, "EXECABORT", line)
            for name in "DBSIZE", "FLUSHDB", "FLUSHALL":
                reply = connection.call("EVAL", f"redis.call('{name}')", 0)
                self.assertIn("not allowed", reply.text)
            self.assertEqual(connection.call("DBSIZE"), MANY_KEYS + 1)


@dataclasses.dataclass
class FaultyPeer(Peer):
    """Changes commands on their way to a server, or replies on their way back."""
    ports: list[int]
    on_words: Callable[[list[bytes]], list[bytes]] = lambda words: words
    on_step: Callable[[Step], Step] = lambda step: step
    on_reply: Callable[[Reply], Reply] = lambda reply: reply

    def exchange(self, connection: resp.Connection, step: Step) -> Iterator[Reply]:
        changed = [command(*self.on_words(one.words)) for one in step.commands]
        step = self.on_step(dataclasses.replace(step, commands=changed, cuts=[]))
        return map(self.on_reply, super().exchange(connection, step))


def renaming(old: bytes, *new: bytes) -> Callable[[list[bytes]], list[bytes]]:
    return lambda words: [*new, *words[1:]] if words[0].upper() == old else words


class PlantedFaults(unittest.TestCase):
    """The subject is a second redis-server."""

    def setUp(self) -> None:
        self.reference = Peer([self.enterContext(servers.redis())])
        self.ports = [self.enterContext(servers.redis())]

    def test_equal_servers_agree(self) -> None:
        for seed in range(5):
            self.assertEqual(check_seed(self.reference, Peer(self.ports), seed), "")

    def test_each_fault_is_found(self) -> None:
        ports = self.ports
        faults = {
            "WATCH does nothing": FaultyPeer(
                ports, lambda words: [b"UNWATCH"] if words[0].upper() == b"WATCH" else words),
            "database 15 is database 1": FaultyPeer(
                ports, lambda words: [b"SELECT", b"1"] if words == [b"SELECT", b"15"] else words),
            "KEEPTTL is ignored": FaultyPeer(
                ports, lambda words: [w for w in words if w.upper() != b"KEEPTTL"
                                      or len(words) != 4 or words[0].upper() != b"SET"]),
            "PEXPIRETIME is in seconds": FaultyPeer(ports, renaming(b"PEXPIRETIME", b"EXPIRETIME")),
            "EVAL_RO writes": FaultyPeer(ports, renaming(b"EVAL_RO", b"EVAL")),
            "a pipeline runs backwards": FaultyPeer(ports, on_step=lambda step: dataclasses.replace(
                step, commands=step.commands[::-1 if len(step.commands) == 20 else 1])),
            "RESP3 has the null of RESP2": FaultyPeer(
                ports, on_reply=lambda r: resp.Null.BULK if r is resp.Null.RESP3 else r),
            "an error has another code": FaultyPeer(ports, on_reply=lambda r: resp.Error(
                r.text.replace("WRONGTYPE", "ERR")) if isinstance(r, resp.Error) else r),
        }
        for name, subject in faults.items():
            with self.subTest(name):
                self.assertTrue(any(
                    comparison.compare(self.reference, subject, comparison.steps_of(generate(seed)))
                    for seed in range(100)))

    def test_the_final_state_shows_a_lost_write(self) -> None:
        subject = FaultyPeer(self.ports, lambda words: words[:3] if words[0] == b"MSET" else words)
        steps = [Step(0, [command("MSET", "a", 1, "b", 2)])]
        self.assertIsNone(comparison.compare(self.reference, subject, steps))
        steps += sequences.final_state()
        self.assertIsNotNone(comparison.compare(self.reference, subject, steps))

    def test_the_report_is_short(self) -> None:
        subject = FaultyPeer(self.ports, renaming(b"DECR", b"INCR"))
        report = next(filter(None, (check_seed(self.reference, subject, n) for n in range(100))))
        self.assertRegex(report, r"(?is)--first-seed \d+ .*DECR")
        self.assertLess(report.count("\n"), 15, report)


if __name__ == "__main__":
    fixture.run_tests(first_seed=1, seeds=24, max_failures=3)
