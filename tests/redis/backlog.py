#!/usr/bin/python3
"""Large scripts and transactions on real servers with default settings."""

import hashlib
import itertools
import select
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import fixture
import resp
import servers
from fixture import OPTIONS, wait_for

# They have the shapes of Laravel's script for due jobs, and of BullMQ's drain().
MOVE = """
local due = redis.call('zrangebyscore', KEYS[1], '-inf', '+inf')
redis.call('zremrangebyrank', KEYS[1], 0, #due - 1)
for i = 1, #due, 100 do redis.call('rpush', KEYS[2], unpack(due, i, math.min(i + 99, #due))) end
return #due"""
DRAIN = """
local deleted = 0
for _, id in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do
  deleted = deleted + redis.call('del', id, id .. ':logs', id .. ':children')
end
redis.call('del', KEYS[1])
return deleted"""


def add_due_jobs(client: resp.Connection, key: str, count: int, size: int = 1000) -> None:
    for first in range(0, count, 1000):
        jobs = ((n, b"%0*d" % (size, n)) for n in range(first, first + 1000))
        fixture.check(client.call("ZADD", key, *itertools.chain(*jobs)) == 1000, key)


def add_waiting_jobs(client: resp.Connection, count: int) -> None:
    for first in range(0, count, 1000):
        names = [f"job:{n}" for n in range(first, first + 1000)]
        replies = client.pipeline(("MSET", *itertools.chain(*((name, 1) for name in names))),
                                  ("RPUSH", "wait", *names))
        fixture.check(replies == [resp.OK, first + 1000], replies)


class Backlog(fixture.Case):
    def start(self, settings: str = "") -> resp.Connection:
        self.cluster.configure(3, redis=True)
        self.cluster.settings.write_text(settings)
        self.cluster.start()
        return self.connect(0)

    def connect(self, server: int) -> resp.Connection:
        return self.enterContext(resp.Connection(self.cluster.redis_ports[server]))

    def restart_with_full_disks(self, more: str = "") -> resp.Connection:
        self.cluster.kill(0, 1, 2)
        self.cluster.settings.write_text(
            f"{self.cluster.settings.read_text()}{more}storage.disk_reserve_bytes: 1024GiB\n")
        for n, port in enumerate(self.cluster.redis_ports):
            self.cluster.launch(n).wait_for_redis(port)
        client = self.connect(0)
        wait_for("a full disk", lambda: "OOM" in repr(client.call("SET", "k", 1)))
        return client

    def test_due_jobs_move_at_once_while_others_work(self) -> None:
        client, jobs = self.start(), OPTIONS.jobs
        add_due_jobs(client, "due", jobs)
        done = threading.Event()

        def produce(other: resp.Connection) -> int:
            for pushed in itertools.count():
                if done.wait(0.01):
                    break
                self.assertIsInstance(other.call("LPUSH", "ready", "new"), int)
                due, ready = other.pipeline(("MULTI",), ("ZCARD", "due"), ("LLEN", "ready"),
                                            ("EXEC",))[-1]
                self.assertEqual(due + ready, jobs + pushed + 1)
            return pushed

        def count(other: resp.Connection) -> None:
            for expected in itertools.count(1):
                self.assertEqual(other.call("INCR", "unrelated"), expected)
                if done.wait(0.01):
                    return

        with ThreadPoolExecutor() as pool:
            producer = pool.submit(produce, self.connect(1))
            counter = pool.submit(count, self.connect(2))
            try:
                self.assertEqual(client.call("EVAL", MOVE, 2, "due", "ready"), jobs)
            finally:
                done.set()
        counter.result()
        self.assertEqual(client.call("RENAME", "ready", "paused"), resp.OK)
        self.assertEqual(client.call("LLEN", "paused"), jobs + producer.result())
        self.assertEqual(client.call("LINDEX", "paused", -1), b"%01000d" % (jobs - 1))

    def test_a_long_command_gets_its_turn_beside_producers(self) -> None:
        client, entries = self.start(), OPTIONS.jobs * 15
        client.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
        fill = ("for n = 1, 10000 do redis.call('xadd', KEYS[1], '*', 'f', 'v') end "
                "redis.call('xreadgroup', 'group', 'g', 'c', 'streams', KEYS[1], '>') return 1")
        for _ in range(entries // 10_000):
            self.assertEqual(client.call("EVAL", fill, 1, "s"), 1)
        done = threading.Event()

        def produce(other: resp.Connection) -> None:
            while not done.wait(0.005):
                self.assertIsInstance(other.call("XADD", "s", "*", "f", "v"), bytes)

        with ThreadPoolExecutor() as pool:
            producers = pool.map(produce, [self.connect(n) for n in range(3)])
            try:
                self.assertEqual(client.call("XGROUP", "DELCONSUMER", "s", "g", "c"), entries)
            finally:
                done.set()
        list(producers)

    def test_an_exec_and_a_script_use_many_keys(self) -> None:
        client, keys = self.start(), OPTIONS.jobs * 5 // 2
        commands = [("SET", f"key:{n}", b"%0540d" % n) for n in range(keys)]
        client.call("MULTI")
        for first in range(0, keys, 10_000):
            client.pipeline(*commands[first:first + 10_000])
        self.assertEqual(client.call("EXEC"), [resp.OK] * keys)
        script = "for n = 0, ARGV[1] - 1 do assert(redis.call('del', 'key:' .. n) == 1) end"
        self.assertEqual(self.connect(1).call("EVAL", script + " return 1", 0, keys), 1)
        self.assertEqual(client.call("EXISTS", "key:0", f"key:{keys - 1}"), 0)

    def test_no_process_keeps_the_memory_of_a_large_script(self) -> None:
        def processes() -> set[int]:
            return {child for server in self.cluster.servers.values()
                    for child in fixture.children_of(server.pid)}

        client = self.start()
        for _ in range(20):
            self.assertEqual(client.call("EVAL", "return 1", 0), 1)
        self.assertTrue(kept := processes())
        self.assertEqual(client.call("EVAL", "return 2", 0), 2)
        self.assertLessEqual(kept, processes())

        large = "local t = {} for n = 1, 100000 do t[n] = ('x'):rep(1000) .. n end return #t"
        self.assertEqual(client.call("EVAL", large, 0), 100000)
        for pid in processes():
            status = Path(f"/proc/{pid}/status").read_text()
            self.assertLess(int(status.split("RssAnon:")[1].split()[0]), 32 << 10)
        self.assertEqual(client.call("EVAL", "return 3", 0), 3)

    def test_a_full_disk_accepts_a_script_that_only_removes(self) -> None:
        add_waiting_jobs(self.start(), OPTIONS.jobs)
        client = self.restart_with_full_disks()
        self.assertEqual(client.call("EVAL", DRAIN, 1, "wait"), OPTIONS.jobs)
        self.assertEqual(client.call("EXISTS", "wait", "job:0"), 0)

    def test_a_group_drains_a_backlog_that_exceeds_a_reply_on_a_full_disk(self) -> None:
        client = self.start(servers.PATIENT)
        client.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
        ids = [client.call("XADD", "s", "*", "f", b"x" * 1_000_000) for _ in range(70)]
        client = self.restart_with_full_disks()
        self.assertEqual(len(client.call("XREAD", "STREAMS", "s", ids[7])[0][1]), 62)
        for words in (("XREAD", "STREAMS", "s"), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s")):
            read = [b"0"]
            for _ in range(2):
                entries = client.call(*words, read[-1] if words[0] == "XREAD" else ">")[0][1]
                read += (entry[0] for entry in entries)
            self.assertEqual(read[1:], ids)
        self.assertEqual(client.call("XCLAIM", "s", "g", "d", 0, ids[0], "JUSTID"), ids[:1])
        self.assertEqual(client.call("XAUTOCLAIM", "s", "g", "e", 0, 0, "JUSTID")[1], ids)
        self.assertEqual(client.pipeline(("XACK", "s", "g", *ids), ("XDEL", "s", *ids)), [70, 70])

    def test_one_del_takes_values_of_any_size_on_a_full_disk(self) -> None:
        client, keys = self.start(servers.PATIENT), [f"large:{n}" for n in range(70)]
        for key in keys:
            self.assertEqual(client.call("SET", key, b"x" * 1_000_000), resp.OK)
        client = self.restart_with_full_disks("redis.transaction_bytes: 16MiB\n")
        self.assertEqual(client.call("EXISTS", *keys), 70)
        self.assertEqual(client.call("DEL", "missing", *keys), 70)
        self.assertEqual(client.call("EXISTS", *keys), 0)

    def test_a_long_script_is_logged_and_any_server_kills_it(self) -> None:
        self.start(servers.PATIENT.replace("10000", "60000"))
        leader = self.cluster.leaders()[0]
        client, writer, operator = (self.connect((leader + n) % 3) for n in (1, 1, 2))
        self.assertEqual(operator.call("SCRIPT", "KILL").code, "NOTBUSY")
        script = b"redis.call('incr', KEYS[1]) while true do end"
        client.call("SCRIPT", "LOAD", script)
        client.send(resp.encode("HDEL", "key", "f") + resp.encode("EVAL", script, 1, "key"))
        self.cluster.servers[self.cluster.address(leader)].says(
            f"script {hashlib.sha1(script).hexdigest()} on the key key of the client "
            f"127.0.0.1:{client.socket.getsockname()[1]} has run for 5s")
        writer.send(resp.encode("DEL", "key"))
        self.assertEqual(operator.call("SCRIPT", "KILL"), resp.OK)
        self.assertEqual(client.read(), 0)
        self.assertIn("Script killed by user", client.read().text)
        self.assertEqual(writer.read(), 0)
        self.assertEqual(operator.call("SCRIPT", "KILL").code, "NOTBUSY")

    def test_one_kill_ends_a_script_whose_leader_has_moved(self) -> None:
        self.start(servers.PATIENT.replace("10000", "60000"))
        leader = self.cluster.leaders()[0]
        old, new = (self.cluster.address((leader + n) % 3) for n in (0, 2))
        client, operator = (self.connect((leader + 1) % 3) for _ in range(2))
        client.send(resp.encode("EVAL", "redis.call('incr', KEYS[1]) while true do end", 1, "key"))
        self.cluster.servers[old].says("has run for 5s")
        self.cluster.kv739("leader", "move", "0", new)
        # A server that has only just begun to listen may kill without being counted.
        wait_for("a kill", lambda: operator.call("SCRIPT", "KILL") == resp.OK
                 or select.select([client.socket], [], [], 0)[0])
        self.assertIn("Script killed by user", client.read().text)
        self.assertEqual(client.call("EXISTS", "key"), 0)

    def test_a_limit_is_named_logged_and_counted(self) -> None:
        self.start("redis: {transaction_bytes: 16MiB, script_timeout_ms: 500, "
                   "script_memory_bytes: 8MiB}\n")
        leader = self.cluster.leaders()[0]
        client, metrics = self.connect(leader), self.cluster.metrics_ports[leader]
        server = self.cluster.servers[self.cluster.address(leader)]
        scripts = {
            "time": ("script_timeout_ms", "while true do end"),
            "memory": ("script_memory_bytes", "return #string.rep('x', 2e7)"),
            "size": ("transaction_bytes",
                     "local v = ('x'):rep(1e6) for n = 1, 20 do redis.call('set', n, v) end")}
        for limit, (setting, script) in scripts.items():
            self.assertIn(f"redis.{setting}", client.call("EVAL", script, 1, "queue").text)
            sha = client.call("SCRIPT", "LOAD", script).decode()
            server.says(f"script {sha} on the key queue has ended at a limit")
            with urllib.request.urlopen(f"http://127.0.0.1:{metrics}/metrics") as page:
                self.assertIn(b'kv739_redis_limit_errors_total{limit="%s"} 1' % limit.encode(),
                              page.read())
        self.assertEqual(client.call("EXISTS", 1), 0)
        replies = client.pipeline(("MULTI",), *[("SET", "k", b"v" * 1_000_000)] * 22, ("EXEC",))
        self.assertEqual(replies[-1].code, "EXECABORT")
        server.says("a Redis transaction has ended at a limit")


if __name__ == "__main__":
    fixture.run_tests(jobs=10_000)
