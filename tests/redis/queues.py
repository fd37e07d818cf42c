#!/usr/bin/python3
"""Contention, blocking commands and publish/subscribe through all servers of a real cluster."""

import contextlib
import re
import socket
import struct
import threading
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import fixture
import resp
import servers
from fixture import OPTIONS, wait_for


class ThreeGroups(unittest.TestCase):
    cluster: fixture.Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(servers.kv739(OPTIONS.build, groups=3))

    def connect(self, server: int) -> resp.Connection:
        return self.enterContext(resp.Connection(self.cluster.redis_ports[server % 5]))


class LargestCommands(ThreeGroups):
    def test_the_largest_commands_succeed(self) -> None:
        client, large = self.connect(2), b"x" * 1_024_000
        self.assertEqual(client.call("RPUSH", "large", *[large] * 16), 16)
        for other in ("a", "b", "c"):  # most are in another group
            self.assertEqual(client.pipeline(("MULTI",), ("SET", other, 1), ("DEL", "large"),
                                             ("RPUSH", "large", *[large] * 16), ("EXEC",))[-1],
                             [resp.OK, 1, 16])
        self.assertEqual(client.call("RPUSH", "large", *[large] * 17), 33)
        self.assertEqual(client.call("DEL", "large", *(b"%04096d" % n for n in range(5000))), 1)
        script = "for n = 1, 6005 do redis.call('incr', 'n' .. n) end return 1"

        def elections() -> int:  # a transfer of leadership is none
            return sum(server.output().count("election timeout")
                       for server in self.cluster.servers.values())
        before = elections()
        self.assertEqual(client.call("EVAL", script, 0), 1)
        self.assertEqual(elections(), before)


class Queues(ThreeGroups):
    def together(self, count: int, work: Callable[[resp.Connection, int], None]) -> None:
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(work, map(self.connect, range(count)), range(count)))

    def block(self, server: int, *command: resp.Argument) -> resp.Connection:
        connection, observer = self.connect(server), self.connect(server)
        before = observer.call("INFO", "clients").partition(b"blocked_clients")[2]
        connection.send(resp.encode(*command))
        wait_for("a blocked client", lambda: before != observer.call(
            "INFO", "clients").partition(b"blocked_clients")[2])
        return connection

    def test_a_job_that_was_read_stays_gone_after_a_reset(self) -> None:
        client = self.connect(0)
        client.call("RPUSH", "reset", *range(11))
        for n in range(10):
            with resp.Connection(self.cluster.redis_ports[0]) as worker:
                worker.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                         struct.pack("ii", 1, 0))
                worker.call("PING")  # from now on, Linux delays its acknowledgements
                self.assertEqual(worker.call("BLPOP", "reset", 0), [b"reset", b"%d" % n])

    def test_a_job_that_was_not_sent_whole_comes_back(self) -> None:
        worker = self.block(0, "BLPOP", "unsent", 0)
        worker.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client = self.connect(1)
        client.call("RPUSH", "unsent", b"x" * 1_000_000)
        worker.socket.recv(1)
        worker.close()
        wait_for("the job", lambda: client.call("LLEN", "unsent") == 1)

    def test_client_list_tells_subscribers_and_blocked_clients(self) -> None:
        self.connect(3).call("SUBSCRIBE", "listed")
        self.block(3, "BLPOP", "listed", 0)
        client = self.connect(3)
        self.assertEqual(re.findall(rb"flags=.", client.call("CLIENT", "LIST", "TYPE", "pubsub")),
                         [b"flags=P"])
        normal = client.call("CLIENT", "LIST", "TYPE", "normal")
        self.assertEqual(set(re.findall(rb"flags=.", normal)), {b"flags=N", b"flags=b"})

    def test_contention_causes_no_error(self) -> None:
        taken: list[int] = []
        move = ("local n = redis.call('incr', 'turn') redis.call('set', 'turn:' .. n, ARGV[1]) "
                "return redis.call('rpush', 'turns', n)")

        def work(connection: resp.Connection, n: int) -> None:
            for _ in range(40):
                if n % 3 == 0:
                    self.assertIsInstance(connection.call("INCR", "counter"), int)
                elif n % 3 == 1:
                    taken.append(int(connection.call("GETSET", "counter", 0)))
                else:
                    self.assertIsInstance(connection.call("EVAL", move, 0, n), int)
        client = self.connect(0)
        client.call("SET", "counter", 0)
        self.together(15, work)
        self.assertEqual(sum(taken) + int(client.call("GET", "counter")), 200)
        self.assertEqual(client.call("LRANGE", "turns", 0, -1), [b"%d" % n for n in range(1, 201)])

    def test_a_conflict_does_not_end_the_lua_process(self) -> None:
        script = "redis.call('incr', ARGV[1]) return redis.call('incr', KEYS[1])"

        def work(client: resp.Connection, n: int) -> None:
            for _ in range(30):
                replies = client.pipeline(*(("EVAL", script, 1, f"own:{n}", f"shared:{n * m % 3}")
                                            for m in range(3)))
                self.assertTrue(all(isinstance(reply, int) for reply in replies), replies)
        self.together(10, work)
        for server in self.cluster.servers.values():
            self.assertNotIn("runs scripts failed", server.output())

    def test_many_small_writes_fit_in_one_script(self) -> None:
        client = self.connect(1)
        script = """for n = 1, 5000 do
            local element = string.rep('x', 1000) .. n
            redis.call('rpush', KEYS[1], element)
            redis.call('zadd', KEYS[2], n, n)
            redis.call('hset', KEYS[3], n, n)
            redis.call('xadd', KEYS[4], '*', 'n', n)
            redis.call('set', KEYS[5], element)
        end
        for n = 1, 4999 do redis.call('lpop', KEYS[1]) end
        return redis.call('llen', KEYS[1])"""
        self.assertEqual(client.call("EVAL", script, 5, *(f"small:{n}" for n in range(5))), 1)

    def test_info_counts_hits_and_misses_of_reads(self) -> None:
        def lookups() -> list[int]:
            text = b"".join(self.connect(n).call("INFO", "stats") for n in range(5))
            return [sum(map(int, re.findall(rb"keyspace_%s:(\d+)" % name, text)))
                    for name in (b"hits", b"misses")]

        client, (hits, misses) = self.connect(3), lookups()
        client.pipeline(("SET", "hit", 1), ("RPUSH", "hit:list", 1), ("INCR", "hit"))
        for command in (("GET", "hit"), ("MGET", "hit", "miss"), ("TTL", "hit"), ("LLEN", "miss"),
                        ("EVAL", "redis.call('incr', 'hit') return redis.call('get', 'miss')", 0)):
            client.call(*command)
        client.pipeline(("MULTI",), ("LPUSH", "hit:list", 2), ("LLEN", "hit:list"), ("EXEC",))
        self.assertEqual(lookups(), [hits + 4, misses + 3])

    def test_random_members_are_members(self) -> None:
        client, members = self.connect(1), {b"%d" % n * 20 for n in range(300)}
        pairs = [part for member in members for part in (1, member)]
        client.pipeline(("SADD", "s", *members), ("ZADD", "z", *pairs), ("HSET", "h", *pairs[::-1]))
        for words in (("SRANDMEMBER", "s"), ("ZRANDMEMBER", "z"), ("HRANDFIELD", "h")):
            self.assertEqual(len(set(client.call(*words, 200)) & members), 200)
            self.assertEqual(set(client.call(*words, -10_000)), members)
        popped = client.call("SPOP", "s", 100) + [client.call("SPOP", "s")]
        self.assertEqual(sorted(popped + client.call("SMEMBERS", "s")), sorted(members))

    def test_a_push_wakes_clients_of_other_servers(self) -> None:
        pop = self.block(1, "BRPOP", "empty", "list", 0)
        lowest = self.block(2, "BZPOPMIN", "scores", 0)
        events = self.block(3, "XREAD", "BLOCK", 0, "STREAMS", "events", "$")
        self.block(4, "BLPOP", "kept", 0).close()
        observer = self.connect(4)
        wait_for("the close", lambda: b"blocked_clients:0" in observer.call("INFO", "clients"))
        self.connect(0).pipeline(("LPUSH", "list", "a"), ("ZADD", "scores", 2, "b"),
                                 ("XADD", "events", "5-1", "f", "v"), ("LPUSH", "kept", "c"))
        self.assertEqual(pop.read(), [b"list", b"a"])
        self.assertEqual(lowest.read(), [b"scores", b"b", b"2"])
        self.assertEqual(events.read(), [[b"events", [[b"5-1", [b"f", b"v"]]]]])
        self.assertEqual(observer.call("LRANGE", "kept", 0, -1), [b"c"])

    def test_a_consumer_learns_before_its_next_poll_that_its_stream_is_gone(self) -> None:
        client = self.connect(0)
        for n, (name, *rest) in enumerate((("DEL",), ("PEXPIRE", 1), ("SET", "v"))):
            client.call("XGROUP", "CREATE", f"gone:{n}", "g", "$", "MKSTREAM")
            consumer = self.block(1, "XREADGROUP", "GROUP", "g", "c", "BLOCK", 4500,
                                  "STREAMS", f"gone:{n}", ">")
            client.call(name, f"gone:{n}", *rest)
            self.assertIsInstance(consumer.read(), resp.Error, name)

    def test_subscribers_get_all_messages_in_one_order(self) -> None:
        exact, pattern, client = self.connect(1), self.connect(2), self.connect(3)
        self.assertEqual(exact.call("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
        self.assertEqual(pattern.call("PSUBSCRIBE", "n*"), [b"psubscribe", b"n*", 1])
        self.assertEqual(client.call("PUBSUB", "NUMSUB", "news"), [b"news", 1])
        self.assertEqual(client.call("PUBSUB", "NUMPAT"), 1)

        def publish(connection: resp.Connection, n: int) -> None:
            for count in range(20):
                script = ("EVAL", "return redis.call('publish', ARGV[1], ARGV[2])", 0)
                self.assertIsInstance(
                    connection.call(*(script if n % 2 else ["PUBLISH"]), "news", f"{n} {count:02}"),
                    int)
        client.pipeline(("WATCH", "w"), ("SET", "w", 1), ("MULTI",),
                        ("PUBLISH", "news", "aborted"), ("EXEC",))
        self.together(5, publish)
        messages = [exact.read()[2] for _ in range(100)]
        self.assertEqual([pattern.read()[3] for _ in range(100)], messages)
        for n in range(5):
            self.assertEqual([text for text in messages if text.startswith(b"%d" % n)],
                             [b"%d %02d" % (n, count) for count in range(20)])

    def test_a_script_can_read_more_than_it_may_return_through_a_follower(self) -> None:
        for _ in range(8):
            self.connect(0).call("XADD", "entries", "*", "f", "x" * 500_000)
        for server in range(5):
            self.assertEqual(self.connect(server).call(
                "EVAL", "return #redis.call('xrange', KEYS[1], '-', '+')", 1, "entries"), 8)

    def test_slow_patterns_lose_no_message_and_let_other_commands_run(self) -> None:
        subscriber, neighbor, client = self.connect(1), self.connect(1), self.connect(2)
        for n in range(500):
            subscriber.call("PSUBSCRIBE", f"*{'a' * 2000}b{n}")
        subscriber.call("PSUBSCRIBE", "a*")
        neighbor.call("SUBSCRIBE", "last")
        self.assertIn("the limit is 4096", repr(client.call("PUBLISH", "a" * 4097, "")))
        client.pipeline(("MULTI",), *[("PUBLISH", "a" * 4096, n) for n in range(30)],
                        ("PUBLISH", "last", 30), ("EXEC",))
        self.assertEqual(subscriber.read()[3], b"0")
        # The last message comes first if the server delivers all of them at once.
        self.assertEqual(neighbor.call("PING")[0], b"pong")
        self.assertEqual([int(subscriber.read()[3]) for _ in range(29)], list(range(1, 30)))
        self.assertEqual(neighbor.read()[2], b"30")

    def test_a_message_does_not_overtake_that_of_an_earlier_exec(self) -> None:
        subscriber, client = self.connect(1), self.connect(2)
        subscriber.call("SUBSCRIBE", "steps")
        for n in range(0, 600, 2):  # the lists are in all groups
            client.pipeline(("MULTI",), ("RPUSH", f"steps:{n}", n), ("PUBLISH", "steps", n),
                            ("EXEC",))
            client.call("PUBLISH", "steps", n + 1)
        self.assertEqual([int(subscriber.read()[2]) for _ in range(600)], list(range(600)))

    def test_servers_die_and_no_job_is_lost(self) -> None:
        pushed: set[bytes] = set()
        done: set[bytes] = set()
        stop_pushing, stop = threading.Event(), threading.Event()

        def run(n: int) -> None:
            count = 0
            while not (stop_pushing if n < 2 else stop).is_set():
                with (contextlib.suppress(OSError),
                      resp.Connection(self.cluster.redis_ports[(n + count) % 5]) as connection):
                    count += 1
                    for step in range(20):
                        job = b"%d %d %d " % (n, count, step) + b"." * 100
                        if n < 2 and isinstance(connection.call("LPUSH", "jobs", job), int):
                            pushed.add(job)
                        elif n >= 2 and isinstance(got := connection.call("BRPOP", "jobs", "0.1"),
                                                   list):
                            done.add(got[1])
        with ThreadPoolExecutor(8) as pool:
            runs = pool.map(run, range(8))
            try:
                for group in sorted(self.cluster.leaders()):
                    enough = len(done) + 100
                    wait_for("jobs", lambda: len(done) > enough)
                    self.cluster.kill(self.cluster.leaders().get(group, 0))
                    self.cluster.start()
                stop_pushing.set()
                # An element whose server died before the reply is delivered after 30 s.
                wait_for("all jobs", lambda: pushed <= done)
            finally:
                stop_pushing.set()
                stop.set()
            list(runs)


class FullDisk(fixture.Case):
    def test_pubsub_does_not_overlook_another_server(self) -> None:
        self.cluster.configure(redis=True)
        self.cluster.settings.write_text(servers.SMALL_STORAGE)
        self.cluster.start()
        self.cluster.kill(*range(5))
        self.cluster.settings.write_text(
            servers.SMALL_STORAGE.replace("}", ", disk_reserve_bytes: 1024GiB}"))
        for server, port in zip([self.cluster.launch(n) for n in range(5)],
                                self.cluster.redis_ports):
            server.wait_for_redis(port)
        subscriber, other = (
            self.enterContext(resp.Connection(port)) for port in self.cluster.redis_ports[:2])
        for one in (subscriber, other):
            wait_for("a full disk", lambda: "OOM" in repr(one.call("SET", "k", 1)))
        self.assertEqual(subscriber.call("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
        self.assertIn("OOM", repr(other.call("PUBSUB", "NUMSUB", "news")))


if __name__ == "__main__":
    fixture.run_tests()
