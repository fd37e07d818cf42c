#!/usr/bin/python3
"""Commands that read before they write run at their key's leader, through any server."""

import json
import re
import signal
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import fixture
import resp
import servers
from fixture import wait_for

COUNT = "return redis.call('hincrby', KEYS[1], 'n', 1)"
NO_SCRIPTS = "redis: {timeout_ms: 30000, scripts: false}\n"


class AtLeader(fixture.Case):
    def start(self, count=5, redis=servers.PATIENT):
        self.cluster.configure(count, redis=True)
        self.cluster.settings.write_text(servers.SMALL_STORAGE + redis)
        self.cluster.start()
        self.leader = self.cluster.leaders()[0]
        self.follower = (self.leader + 1) % 5

    def connect(self, server):
        return self.enterContext(resp.Connection(self.cluster.redis_ports[server]))

    def redis_requests(self, server):
        url = f"http://127.0.0.1:{self.cluster.metrics_ports[server]}/metrics"
        with urllib.request.urlopen(url) as page:
            found = re.search(r'frontend="redis",status="ok"} (\d+)', page.read().decode())
        return int(found[1])

    def test_a_follower_sends_one_request_however_many_keys_a_script_finds(self):
        self.start()
        client = self.connect(self.follower)
        script = "for n = 1, 50 do redis.call('rpush', 'k' .. n, n) end return 1"
        self.assertEqual(client.call("EVAL", script, 0), 1)
        before = self.redis_requests(self.follower)
        self.assertEqual(client.call("EVAL", script, 0), 1)
        self.assertLess(self.redis_requests(self.follower) - before, 10)
        self.assertEqual(client.call("LRANGE", "k50", 0, -1), [b"50", b"50"])

        large = [b"%d" % n * 600_000 for n in range(3)]  # more than a session stores
        self.assertEqual(client.call("RPUSH", "large", *large), 3)
        self.assertEqual(client.pipeline(("LPOP", "large"), ("LPOP", "large", 5)),
                         [large[0], large[1:]])
        self.assertEqual(client.call("RPUSH", "long", *range(50_000)), 50_000)
        # It shares a batch with the script.
        self.assertEqual(client.pipeline(("LTRIM", "long", -2, -1), ("EVAL", script, 0)),
                         [resp.OK, 1])
        self.assertEqual(client.call("LRANGE", "long", 0, -1), [b"49998", b"49999"])

    def test_trims_of_large_elements_or_under_a_long_key(self):
        self.start(count=3)
        client = self.connect((self.leader + 1) % 3)
        large = b"x" * 1_010_000

        def fill(count, *command):
            client.pipeline(*[command] * count)

        fill(68, "RPUSH", "list", large)
        client.call("RPUSH", "list", *range(9000))  # lowers the average size
        self.assertEqual(client.pipeline(("LTRIM", "list", -2, -1), ("LRANGE", "list", 0, -1)),
                         [resp.OK, [b"8998", b"8999"]])
        client.pipeline(*(("ZADD", "set", n, b"%d" % n + large) for n in range(36)))
        self.assertEqual(client.call("ZREMRANGEBYRANK", "set", 0, -2), 35)
        fill(68, "XADD", "stream", "*", "f", large)
        self.assertEqual(client.pipeline(("XADD", "stream", "MAXLEN", 2, "9999999999999-1", "f",
                                          large), ("XLEN", "stream")), [b"9999999999999-1", 2])

        long = "k" * 4096  # is in the key of each page
        fill(10, "RPUSH", long, *[b"x" * 600] * 500)
        self.assertEqual(client.pipeline(("LTRIM", long, 2, 4), ("LLEN", long), ("DEL", long)),
                         [resp.OK, 3, 1])
        fill(5000, "XADD", long, "*", "f", b"x" * 600)
        script = "return redis.call('xadd', KEYS[1], 'maxlen', '~', 9, '9999999999999-1', 'f', '')"
        self.assertEqual(client.call("EVAL", script, 1, long), b"9999999999999-1")
        left = client.call("XLEN", long)
        self.assertLess(left, 5000)
        self.assertEqual(client.call("XTRIM", long, "MAXLEN", 9), left - 9)

    def test_a_large_commit_does_not_wait_for_its_own_batch(self):
        self.start()
        script = "for n = 1, 9 do redis.call('set', 'k' .. n, string.rep('x', 1024000)) end"
        client = self.connect(self.leader)
        self.assertEqual(client.call("EVAL", script + " return 1", 1, "k1", "a" * 9000), 1)
        self.assertEqual(client.call("STRLEN", "k9"), 1024000)

    def restart_follower(self, redis):
        self.cluster.kill(self.follower)
        self.cluster.settings.write_text(servers.SMALL_STORAGE + redis)
        self.cluster.start()
        return self.connect(self.follower)

    def test_a_leader_runs_no_script_for_a_server_without_scripts(self):
        self.start()
        sha = self.connect(self.leader).call("SCRIPT", "LOAD", COUNT)
        client = self.restart_follower(NO_SCRIPTS)
        self.assertIn("redis.scripts", client.call("EVALSHA", sha, 1, "k").text)
        self.assertEqual(client.call("HINCRBY", "k", "n", 1), 1)

    def test_a_server_runs_its_scripts_if_the_leader_has_none(self):
        self.start(redis=NO_SCRIPTS)
        self.assertEqual(self.restart_follower(servers.PATIENT).call("EVAL", COUNT, 1, "k"), 1)

    def test_each_command_counts_once_when_leaders_freeze_and_die(self):
        self.start()
        counts, stop = [], threading.Event()

        def count(n, port):
            with resp.Connection(port) as client:
                while not stop.is_set():
                    counts.append(client.call("EVAL", COUNT, 1, "k") if n % 2
                                  else client.call("HINCRBY", "k", "n", 1))

        def await_progress():
            enough = len(counts) + 100
            wait_for("more commands", lambda: len(counts) > enough)

        for dies in (False, True, False, True):
            leader = wait_for("a leader", self.cluster.leaders)[0]
            process = self.cluster.servers[self.cluster.address(leader)]
            ports = [port for n, port in enumerate(self.cluster.redis_ports) if n != leader]
            stop.clear()
            with ThreadPoolExecutor(8) as pool:
                runs = pool.map(count, range(8), ports * 2)
                try:
                    await_progress()
                    process.send_signal(signal.SIGSTOP)
                    await_progress()
                    self.cluster.kill(leader) if dies else process.send_signal(signal.SIGCONT)
                    self.cluster.start()
                finally:
                    stop.set()
                list(runs)
        self.assertEqual([count for count in counts if not isinstance(count, int)], [])
        self.assertEqual(sorted(counts), list(range(1, len(counts) + 1)))

    def test_a_new_leader_does_not_ask_its_frozen_predecessor(self):
        self.start(redis="redis: {timeout_ms: 1950}\n")  # for one silent server, and not two
        clients = [self.connect(n) for n in range(5) if n != self.leader]
        for client in clients:
            wait_for("a write", lambda client=client: client.call("SET", "s", 1) == resp.OK)
        frozen = self.cluster.servers[self.cluster.address(self.leader)]
        frozen.send_signal(signal.SIGSTOP)
        self.addCleanup(frozen.send_signal, signal.SIGCONT)
        wait_for("a new leader", lambda: self.cluster.leaders().get(0) not in (None, self.leader))
        others = {*range(5)} - {self.leader, self.cluster.leaders()[0]}
        self.assertEqual(self.connect(others.pop()).call("RPUSH", "k", 1), 1)

    def test_a_push_does_not_wait_behind_endless_scripts(self):
        self.start(redis="redis: {timeout_ms: 30000, script_timeout_ms: 700}\n")
        clients = [self.connect(self.follower) for _ in range(8)]
        with ThreadPoolExecutor(8) as pool:
            runs = [pool.submit(client.call, "EVAL", "while true do end", 1, n)
                    for n, client in enumerate(clients)]
            pusher = self.connect(self.follower)
            wait_for("the scripts", lambda: pusher.call("CLIENT", "LIST").count(b"cmd=eval") == 8)
            self.assertEqual(pusher.call("RPUSH", "k", 1), 1)
            self.assertLess(sum(run.done() for run in runs), 6)

    def test_slow_scripts_on_one_key_take_turns_beyond_the_timeout(self):
        self.start(redis="redis: {timeout_ms: 3000, script_timeout_ms: 400}\n")
        clients = [self.connect(n % 5) for n in range(12)]
        writer = self.connect(self.follower)

        def run(client):
            return [client.call("EVAL", "redis.call('incr', KEYS[1]) while true do end", 1, "k")
                    for _ in range(2)]

        with ThreadPoolExecutor(len(clients)) as pool:
            runs = [pool.submit(run, client) for client in clients]
            while not all(one.done() for one in runs):
                self.assertEqual(writer.call("SET", "k", 1), resp.OK)
        for one in runs:
            for reply in one.result():
                self.assertIn("exceeded the time limit", reply.text)

    def test_a_job_that_waits_for_a_lost_group_fails_alone(self):
        self.start(10, "redis: {timeout_ms: 4000, script_timeout_ms: 10000}\n")
        keys = {json.loads(self.cluster.kv739("--json", "ring", key).stdout)["group"]: key
                for key in "abcdefghijkl"}
        lost = self.cluster.status()["groups"][1]["members"]
        self.cluster.kill(*(member["server"] for member in lost[:3]))
        script = "redis.call('hset', KEYS[1], 'f', 1) return redis.call('incr', ARGV[1])"
        stop = threading.Event()

        def count(n):
            with resp.Connection(self.cluster.redis_ports[n]) as client:
                while not stop.is_set():
                    self.assertIsInstance(client.call("HINCRBY", keys[0], n, 1), int)

        with ThreadPoolExecutor(6) as pool:
            runs = pool.map(count, [self.follower, *range(5)])
            reply = self.connect(self.follower).call("EVAL", script, 1, keys[0], keys[1])
            stop.set()
            list(runs)
        self.assertEqual(reply.code, "UNAVAILABLE")
        self.assertEqual(self.connect(self.follower).call("HEXISTS", keys[0], "f"), 0)


if __name__ == "__main__":
    fixture.run_tests()
