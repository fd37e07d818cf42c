#!/usr/bin/python3
"""Strangers, and servers that answer heartbeats but do not work, each on a host of its own.

    tests/integration/deployment/identity_and_health.py [--build DIR] [CLASS[.TEST]...]

The exit status is 77 if there are no network namespaces.
"""

import concurrent.futures
import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import urllib.error
import urllib.request

import fixture
from container_network import Network
from fixture import wait_for

SETTINGS = """\
tls.mode: off
redis.enabled: true
raft.election_timeout_ticks: 100
storage.wal_segment_bytes: 8MiB
"""


class Case(fixture.Case):
    """The cluster file lists hosts 0 to 2. Hosts 3 and 4 are free."""

    def setUp(self):
        try:
            network = Network(self.cluster)
        except OSError as error:
            self.skipTest(str(error))
        self.hosts = [network.add(f"host{n}") for n in range(5)]
        self.names = [f"{host.address}:50051" for host in self.hosts]
        self.cluster.configure(self.names[:3])
        self.cluster.settings.write_text(SETTINGS)
        self.running = {}

    def start(self, n, *flags, name=None, **variables):
        listed = () if "--single" in flags else ("--cluster", self.cluster.config)
        self.running[n] = self.cluster.spawn(
            [*self.hosts[n].enter, "env", *(f"{k}={v}" for k, v in variables.items()), "kv739d",
             *listed, "--listen", self.names[n if name is None else name], "--bind", "0.0.0.0",
             "--data", f"data{n}", "--settings", self.cluster.settings, *flags], f"host{n}")
        return self.running[n]

    def start_all(self):
        for n in range(3):
            if n not in self.running:
                self.start(n)
        self.cluster.wait_until_ready()

    def kill(self, *hosts, wipe=False):
        for n in hosts:
            self.running.pop(n).kill_with_children()
            if wipe:
                shutil.rmtree(self.home / f"data{n}")

    def lead(self, n):
        wait_for("a transfer", lambda: self.cluster.kv739(
            "leader", "move", "0", self.names[n], may_fail=True).returncode == 0)

    def get(self, n, path, port=8080):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{self.hosts[n].address}:{port}{path}", timeout=30) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError:
            return 0, ""

    def metrics(self, n):
        return self.get(n, "/metrics", 9090)[1]

    def metric(self, n, name):
        return sum(float(line.split()[-1]) for line in self.metrics(n).splitlines()
                   if line.startswith(name + "{"))

    def redis(self, n, *words):
        """The last line of the reply, or None."""
        words = [word if isinstance(word, bytes) else word.encode() for word in words]
        with (contextlib.suppress(OSError),
              socket.create_connection((self.hosts[n].address, 6379), 30) as connection):
            connection.sendall(b"*%d\r\n" % len(words)
                               + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
            with connection.makefile("rb") as replies:
                line = replies.readline()
                if line.startswith(b"$") and line != b"$-1\r\n":
                    line = replies.readline()
                return line.decode().strip()

    def set(self, n, key, value):
        wait_for("a write", lambda: self.redis(n, "SET", key, value) == "+OK")

    def await_problem(self, text):
        wait_for(f"{text!r} in the status", lambda: text in json.dumps(self.cluster.status()))
        self.assertEqual(self.cluster.kv739("status", may_fail=True).returncode, 4)


class Identity(Case):
    def test_a_stranger_at_the_address_of_a_lost_leader_gets_no_request(self):
        self.start_all()
        self.lead(0)
        for n in (1, 2):
            self.set(n, "owner", "ours")
        self.kill(0, wipe=True)
        self.start(0, "--single", "--no-supervisor", "--new-cluster")
        self.set(0, "owner", "theirs")
        self.await_problem(f"{self.names[0]} belongs to another cluster")
        for turn in range(6):
            self.set(1 + turn % 2, "redis", "ours")
            self.cluster.kv739("put", "command", "ours")
            self.assertEqual(self.redis(1 + turn % 2, "GET", "owner"), "ours")
            self.assertEqual(self.get(1 + turn % 2, "/v1/kv/owner"), (200, "ours"))
            self.assertEqual(self.cluster.kv739("get", "--stale", "owner").stdout.strip(), "ours")
        self.assertEqual(self.redis(0, "EXISTS", "redis", "command"), ":0")
        wait_for("the metric",
                 lambda: f'kv739_stranger{{host="{self.hosts[0].address}"}} 1' in self.metrics(1))

        # Admin calls name their cluster, so the stranger does not stop.
        stop = self.cluster.kv739("server", "stop", self.names[0], may_fail=True)
        self.assertIn("another cluster", stop.stderr)
        self.assertEqual(self.redis(0, "GET", "owner"), "theirs")

        plan = self.cluster.kv739("recover", "plan", self.names[0], may_fail=True)
        self.assertNotIn("another cluster than", plan.stderr)

        for command in (("put", "tie", "1"), ("status",)):
            tie = self.cluster.kv739("-c", ",".join(self.names[:2]), *command, may_fail=True)
            self.assertNotEqual(tie.returncode, 0)
            self.assertRegex(tie.stdout + tie.stderr, r"(?s)([0-9a-f]{16}-[0-9a-f]{16}.*){2}")

    def test_two_clusters_from_one_file_stay_separate(self):
        self.start_all()
        for n in (3, 4):
            self.start(n, "--join")
            self.set(n, "owner", "previous")
        self.kill(0, 1, 2, wipe=True)
        # The two servers that the file does not list keep these from creating a cluster.
        for server in [self.start(n) for n in range(3)]:
            server.says("waiting to join")
        self.kill(0, 1, 2, wipe=True)
        for n in range(3):
            self.start(n, "--new-cluster")
        self.set(0, "owner", "current")
        self.await_problem(f"a stranger on host {self.hosts[3].address}")
        self.assertNotEqual(self.redis(3, "GET", "owner"), "current")
        self.assertNotEqual(self.redis(4, "SET", "astray", "1"), "+OK")
        self.cluster.kv739("-c", ",".join(self.names[3:]), "put", "astray", "2", may_fail=True)
        self.assertEqual(self.redis(0, "EXISTS", "astray"), ":0")

    def test_a_server_of_the_previous_cluster_answers_no_stale_read(self):
        self.start_all()
        self.set(2, "owner", "previous")
        self.kill(2)
        self.kill(0, 1, wipe=True)
        for n in (0, 1):
            self.start(n, "--new-cluster")
        self.set(0, "other", "current")
        self.start(2)
        self.await_problem(f"{self.names[2]} belongs to another cluster")
        for _ in range(12):
            stale = self.cluster.kv739("get", "--stale", "owner", may_fail=True)
            self.assertEqual((stale.returncode, stale.stdout), (1, ""))

    def by_id(self):
        servers = sorted(self.cluster.status()["servers"], key=lambda one: int(one["id"], 16))
        return [self.names.index(one["server"]) for one in servers]

    def test_a_clone_of_the_server_that_opens_no_connections_is_reported(self):
        self.start_all()
        last = self.by_id()[-1]
        self.kill(last)
        shutil.copytree(self.home / f"data{last}", self.home / "data3")
        self.start_all()
        self.start(3, name=last)
        self.await_problem(f"a stranger on host {self.hosts[3].address} claims to be")

    def test_a_clone_is_not_admitted_even_without_the_original(self):
        self.start_all()
        first = self.by_id()[0]
        one, other = (n for n in range(3) if n != first)
        self.kill(first)
        shutil.copytree(self.home / f"data{first}", self.home / "data3")
        self.set(one, "key", "later")
        self.start(3, name=first).says("its address does not lead to its process")
        self.await_problem(f"a stranger on host {self.hosts[3].address}")
        self.running[one].says(f"a stranger on host {self.hosts[3].address} claims to be")
        self.assertLess(self.metric(3, "kv739_last_log_index"),
                        self.metric(one, "kv739_last_log_index"))

        # It is the member once the member's address leads to it.
        address = self.hosts[first].address
        Network.configure(self.hosts[first].enter, "link set eth0 down")
        Network.configure(self.hosts[3].enter, f"address add {address}/24 dev eth0")
        for enter in ([], self.hosts[one].enter, self.hosts[other].enter):
            Network.configure(enter, f"neighbor flush to {address}")
        self.cluster.wait_until_ready()


class Health(Case):
    def test_a_leader_that_nobody_can_connect_to_hands_over(self):
        self.start_all()
        self.lead(0)
        rule = f"to {self.hosts[0].address} ipproto tcp dport 50051 prohibit"
        for n in (1, 2):
            Network.configure(self.hosts[n].enter, f"rule add {rule}")
        self.await_problem(f"{self.names[0]} is unreachable from")
        wait_for("another leader", lambda: self.cluster.leaders().get(0) in (1, 2))
        for n in (1, 2):
            self.set(n, "key", "value")
            Network.configure(self.hosts[n].enter, f"rule delete {rule}")
        self.cluster.wait_until_ready()

    def test_a_leader_that_gets_only_small_packets_hands_over(self):
        self.start_all()
        self.lead(0)
        # This queue drops every packet that is larger than its burst.
        queue = f"tc qdisc add dev {self.hosts[0].link} root tbf rate 10mbit burst 1000 limit 99999"
        subprocess.check_call(queue.split())
        wait_for("another leader", lambda: self.cluster.leaders().get(0) in (1, 2))
        self.set(1, "key", "v" * 5000)

    def test_a_follower_without_new_connections_costs_only_itself(self):
        self.start_all()
        self.lead(0)
        for n in (0, 1):
            for source, target in ((n, 2), (2, n)):
                Network.configure(self.hosts[source].enter, (
                    f"rule add to {self.hosts[target].address} ipproto tcp dport 50051 "
                    "sport 20000-29999 prohibit"))
        for host in self.hosts[:3]:
            # Established connections have ports of the earlier range.
            subprocess.check_call([*host.enter, "sh", "-c",
                                   "echo 20000 29999 >/proc/sys/net/ipv4/ip_local_port_range"])
        wait_for("the gauge", lambda: "\nkv739_ready 0" in self.metrics(2))
        self.await_problem(f"{self.names[2]} is unreachable from")
        wait_for("its own verdict", lambda: "cannot connect to this" in self.get(2, "/readyz")[1])
        for n in (0, 1):
            self.set(n, "key", "value")
            self.assertIn("\nkv739_ready 1", self.metrics(n))
        self.assertNotIn("cannot connect to this one", self.running[0].output())

    def test_the_check_waits_for_a_server_that_restarts(self):
        self.start_all()
        self.lead(0)
        self.kill(2)
        self.await_problem(f"{self.names[2]} is unreachable")
        self.start(2)
        self.cluster.kv739("check")

    def test_a_follower_is_ready_when_it_has_caught_up_and_gets_each_entry_once(self):
        self.start_all()
        self.lead(0)
        self.kill(2)
        values, size = 100, 100_000
        for n in range(values):
            self.set(0, f"image:{n}", os.urandom(size))
        last = self.metric(0, "kv739_last_log_index")
        link = ["dev", self.hosts[2].link]
        self.assertEqual(self.cluster.call(
            ["tc", "qdisc", "add", *link, "root", "tbf", "rate", "8mbit", "burst", "64kb",
             "latency", "100ms"]).returncode, 0)
        self.start(2)
        self.await_problem(f"{self.names[2]} is behind in group 0")
        self.assertIn(f'member="{self.names[2]}",reason="behind"', self.metrics(0))
        self.assertEqual(self.metric(0, "kv739_group_failures_tolerated"), 0)
        wait_for("readiness", lambda: self.get(2, "/readyz")[0] == 200)
        self.assertGreaterEqual(self.metric(2, "kv739_durable_index"), last)
        sent = json.loads(subprocess.check_output(["tc", "-j", "-s", "qdisc", "show", *link]))
        self.assertLess(sent[0]["bytes"], 1.3 * values * size)

    def expect_a_handover_under_load(self, *slow_link):
        """Probes still succeed on that link, but it cannot carry the writes."""
        self.start_all()
        self.lead(0)
        subprocess.check_call([*slow_link, "root", "tbf", "rate", "2mbit", "burst", "16kb",
                               "latency", "100ms"])
        with concurrent.futures.ThreadPoolExecutor(16) as writers:
            def has_handed_over():
                list(writers.map(lambda n: self.redis(1 + n % 2, "SET", f"key{n}", "v" * 4000),
                                 range(200)))
                return "because this server's link holds up commits" in self.running[0].output()
            wait_for("a handover", has_handed_over)
        wait_for("another leader", lambda: self.cluster.leaders().get(0) in (1, 2))
        self.set(1, "key", "value")

    def test_a_leader_with_a_slow_outgoing_link_hands_over(self):
        self.expect_a_handover_under_load(*self.hosts[0].enter, "tc", "qdisc", "add", "dev", "eth0")

    def test_a_leader_with_a_slow_incoming_link_hands_over(self):
        self.expect_a_handover_under_load("tc", "qdisc", "add", "dev", self.hosts[0].link)

    def test_a_leader_with_a_slow_disk_hands_over(self):
        control = self.home / "shim"
        control.write_bytes(bytes(8))
        self.start(0, KV739_TEST_DISK_SHIM=control,
                   LD_PRELOAD=fixture.OPTIONS.build / "tests/fault/kv739-disk-shim.so",
                   ASAN_OPTIONS="verify_asan_link_order=0")
        self.start_all()
        self.lead(0)
        with control.open("r+b") as file:
            file.write(struct.pack("I", 4))  # ShimMode::kSlow
        wait_for("a handover", lambda: self.redis(1, "SET", "key", "value")
                 and "because this server's disk is slow" in self.running[0].output())
        self.await_problem(f"{self.names[0]} has a slow disk")
        wait_for("another leader", lambda: self.cluster.leaders().get(0) in (1, 2))


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
