#!/usr/bin/python3
"""Clients that know only the sentinels leave a server that cannot serve them.

Each server has a network namespace. The programs in sentinel_clients take a token, which is empty
without TLS, and the hosts of the sentinels. For each line of input they try one write, and print
one line: CLIENT INFO of the server that took it, or the error.
"""

import concurrent.futures
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import fixture
import resp
import servers
from resp import Connection

HOSTS = ["10.75.0.1", "10.75.0.2", "10.75.0.3"]
SOURCES = Path(__file__).resolve().parent / "sentinel_clients"
FAILOVER_S = 15
SETTINGS = servers.SMALL_STORAGE + """\
redis: {sentinel: true, sentinel_names: [mymaster, orders]}
raft.election_timeout_ticks: 50
"""
# As in the Helm chart, with a shorter delay.
TLS = "server.stop_delay_ms: 3000\n"

Client = subprocess.Popen[str]


def master_at(host: str, name: str) -> str:
    with Connection(26379, host=host) as sentinel:
        return str(sentinel.call("SENTINEL", "get-master-addr-by-name", name)[0].decode())


class OnHosts(fixture.Case):
    """`first` is the host that the shared name means."""

    tls = False

    def setUp(self) -> None:
        cluster = self.cluster
        cluster.configure([f"{host}:50051 resp=6379" for host in HOSTS])
        cluster.settings.write_text(SETTINGS + (TLS if self.tls else "tls.mode: off\n"))
        self.ip(None, "link add br0 type bridge", "address add 10.75.0.254/24 dev br0",
                "link set br0 up")
        self.networks: dict[str, int] = {}
        for host in HOSTS:
            holder = cluster.spawn(["unshare", "-n", "sh", "-c", "echo up; exec sleep infinity"])
            self.networks[host] = holder.says("up").pid
            self.ip(None, f"link add to{host} type veth peer name eth0 netns {holder.pid}",
                    f"link set to{host} master br0 up")
            self.ip(host, "link set lo up", f"address add {host}/24 dev eth0", "link set eth0 up")
        if self.tls:
            cluster.kv739("cert", "cluster", "cluster.pem", "--write-ca", "ca.crt")
        for host in HOSTS:
            self.launch(host)
        cluster.wait_until_ready()
        self.token = (cluster.kv739("token", "add", "app", "--role", "writer").stdout.strip()
                      if self.tls else "")
        by_id = sorted(cluster.status()["servers"], key=lambda one: int(one["id"], 16))
        self.by_id = [one["server"].split(":")[0] for one in by_id]
        self.first, *self.others = sorted(self.by_id, key=self.await_shared().__ne__)

    def ask(self, host: str, *words: str) -> list[str]:
        tls = ["--tls", "--cacert", "ca.crt"] * self.tls
        return self.cluster.call(
            ["redis-cli", *tls, "-h", host, "-p", "26379", "sentinel", *words]).stdout.split()

    def await_shared(self) -> str:
        named: set[str] = set()

        def agree() -> bool:
            named.clear()
            named.update(" ".join(self.ask(host, "get-master-addr-by-name", "kv739-shared"))
                         for host in HOSTS)
            return len(named) == 1 and "" not in named
        fixture.wait_for("one shared master", agree)
        return named.pop().split()[0]

    def on(self, host: str | None) -> list[str]:
        return ["nsenter", f"--net=/proc/{self.networks[host]}/ns/net"] if host else []

    def ip(self, host: str | None, *commands: str) -> None:
        done = self.cluster.call([*self.on(host), "ip", "-batch", "-"], "\n".join(commands) + "\n")
        fixture.check(done.returncode == 0, done)

    def launch(self, host: str) -> None:
        self.cluster.servers[f"{host}:50051"] = self.cluster.spawn(
            [*self.on(host), "kv739d", "--cluster", "cluster.conf", "--listen", f"{host}:50051",
             "--data", host, "--settings", self.cluster.settings], host)

    def kill(self) -> None:
        self.cluster.kill(f"{self.first}:50051")

    def stop(self) -> None:
        self.cluster.servers.pop(f"{self.first}:50051").terminate()

    def cut(self) -> None:
        """Packets between it and the other servers go to a hardware address that nobody has."""
        for other in self.others:
            for host, peer in ((self.first, other), (other, self.first)):
                self.ip(host, f"neighbour replace {peer} lladdr 02:00:00:00:00:99 dev eth0")

    def vanish(self) -> None:
        self.ip(None, f"link set to{self.first} nomaster")


class Protocol(OnHosts):
    def test_replies_and_announcements(self) -> None:
        first, (second, third) = self.first, self.others
        sentinel = self.enterContext(Connection(26379, host=third))
        fixture.wait_for("the other sentinels", lambda: [
            one[1] for one in sentinel.call("SENTINEL", "SENTINELS", "any")
        ] == [f"{host}:26379".encode() for host in self.by_id if host != third])
        fixture.wait_for("agreement", lambda: all(
            (master_at(host, "any"), master_at(host, "kv739-shared")) == (host, first)
            for host in HOSTS))
        self.assertEqual([one[1] for one in sentinel.call("SENTINEL", "MASTERS")],
                         [b"mymaster", b"orders", b"kv739-shared"])
        self.assertIn("unknown command", sentinel.call("SET", "a", 1).text)
        self.assertEqual(
            sentinel.pipeline(("SUBSCRIBE", "+sdown"), ("PSUBSCRIBE", "+s*"), ("PING",),
                              ("UNSUBSCRIBE",), ("SUBSCRIBE", "x" * 129)),
            [[b"subscribe", b"+sdown", 1], [b"psubscribe", b"+s*", 2], [b"pong", b""],
             [b"unsubscribe", b"+sdown", 1],
             resp.Error("ERR a sentinel takes 128 subscriptions of up to 128 bytes")])

        # The stop causes an election, which must close no connection.
        self.cluster.kv739("leader", "move", "0", f"{first}:50051", may_fail=True)
        client = self.enterContext(Connection(6379, host=third))
        own = self.enterContext(Connection(26379, host=first))
        own.call("PSUBSCRIBE", "+s*")
        # It names only a server that it knows to be ready. No reply shows that it has had such
        # a notice, and they are sent twice a second.
        time.sleep(1)
        self.stop()
        for subscriber, masters in ((own, self.others), (sentinel, [third])):
            # A healthy sentinel announces its own server, as it would answer.
            # The notice that a new server is ready may still be on its way.
            self.assertIn(
                [b" ".join(subscriber.read()).decode() for _ in range(6)][2:4],
                [[f"pmessage +s* +sdown master mymaster {first} 6379",
                  f"pmessage +s* +switch-master mymaster {first} 6379 {other} 6379"]
                 for other in masters])
        fixture.wait_for("a write", lambda: client.call("SET", "a", 1) == resp.OK)

        self.cluster.kill(f"{second}:50051")
        self.assertRaises(ConnectionError, client.read)
        self.assertRaises(ConnectionError, master_at, third, "any")
        with Connection(26379, host=third) as probe:
            self.assertEqual(probe.call("PING"), resp.Status("PONG"))


class Plain(OnHosts):
    """With --all-clients 1, it needs `./run install redis_clients`."""

    def start_clients(self) -> dict[str, Client]:
        commands: dict[str, fixture.Command] = {
            kind: [sys.executable, SOURCES / "python_clients.py", kind]
            for kind in ("redis-py", "Jedis", "Redisson")}
        if fixture.OPTIONS.all_clients:
            (self.home / "node_modules").symlink_to(
                fixture.ROOT / ".local/redis-clients/node_modules")
            commands |= {name: ["node", shutil.copy(SOURCES / f"{name}.mjs", self.home)]
                         for name in ("ioredis", "node_redis")}
            commands["ruby-redis"] = ["ruby", SOURCES / "ruby_redis.rb"]
        if fixture.OPTIONS.all_clients and not self.tls:
            commands["go-redis"] = [self.home / "go_redis"]
            subprocess.run(["go", "build", "-o", self.home / "go_redis", SOURCES / "go_redis.go"],
                           check=True,
                           env=os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"})
        clients = {}
        for kind, command in commands.items():
            clients[kind] = self.enterContext(subprocess.Popen(
                [*command, self.token, self.first, *self.others], cwd=self.home, text=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=1))
            self.addCleanup(clients[kind].kill)
        return clients

    def await_writes(self, clients: dict[str, Client], hosts: list[str], limit_s: float) -> None:
        """All clients try at the same time, until one of `hosts` takes a write."""
        start = time.monotonic()
        answers = dict.fromkeys(clients, "")

        def write(kind: str) -> bool:
            client = clients[kind]
            assert client.stdin and client.stdout
            client.stdin.write("\n")
            answers[kind] = client.stdout.readline()
            found = re.search(r"laddr=([\d.]+):6379", answers[kind])
            return bool(found and found[1] in hosts)

        def seconds(kind: str) -> float:
            fixture.wait_for(f"a write of {kind}", lambda: write(kind), limit_s)
            return round(time.monotonic() - start, 1)

        pool = concurrent.futures.ThreadPoolExecutor(len(clients))
        try:
            took = dict(zip(clients, pool.map(seconds, clients, timeout=limit_s)))
        except (AssertionError, OSError) as error:
            self.fail(f"{error!r} within {limit_s} s; the last answers: {answers}")
        finally:
            pool.shutdown(wait=False)
        if hosts == self.others:
            print(f"seconds: {took}", end=" ", file=sys.stderr)

    def await_sentinels(self, host: str, count: int) -> None:
        fixture.wait_for("ready sentinels",
                         lambda: self.ask(host, "sentinels", "any").count("sentinel") == count)

    def check_failover(self, fault: Callable[[], None]) -> None:
        for host in HOSTS:
            self.await_sentinels(host, 2)
        clients = self.start_clients()
        self.await_writes(clients, [self.first], fixture.TIMEOUT_S)
        fault()
        self.await_writes(clients, self.others, FAILOVER_S)

    def test_kill(self) -> None:
        self.check_failover(self.kill)

    def test_stop(self) -> None:
        self.check_failover(self.stop)

    def test_cut(self) -> None:
        self.check_failover(self.cut)

    def test_vanish(self) -> None:
        self.check_failover(self.vanish)

    def test_first_is_not_ready(self) -> None:
        self.kill()
        self.cut()
        self.launch(self.first)
        self.cluster.servers[f"{self.first}:50051"].says("Redis clients: ")
        for host in self.others:
            self.await_sentinels(host, 1)
        self.await_writes(self.start_clients(), self.others, FAILOVER_S)


class WithTls(Plain):
    tls = True


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True, all_clients=0)
