#!/usr/bin/python3
"""Tests `kv739d --single` on its default ports, each test in a private network.

    tests/integration/keys/single_server.py [--build DIR] [CLASS[.TEST]...]

The exit status is 77 if there is no private network.
"""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import fixture
from fixture import wait_for

SERVER_FILE = """\
rpcAddr: ":8081"
httpAddr: ":8080"

raft:
  nodeID: "node1"
  bindAddr: ":8082"
  advertisedAddr: "localhost:8082"
  dataDir: "data/node1"
  logLevel: "info"
  snapshotInterval: 30
  snapshotThreshold: 1024
  maxSnapshots: 5
"""


class Case(fixture.Case):
    def start(self, line: str) -> fixture.Process:
        return self.cluster.spawn(shlex.split(line))

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        return self.cluster.call(shlex.split(line), stderr=subprocess.STDOUT)

    def expect(self, line: str, text: str = "", status: int = 0) -> str:
        result = self.call(line)
        self.assertEqual(result.returncode, status, f"{line}\n{result.stdout}")
        self.assertIn(text, result.stdout, line)
        return result.stdout

    def await_status(self, text: str, options: str = "") -> None:
        wait_for(f"{text!r} in the status",
                 lambda: text in self.call(f"kv739 {options} status").stdout)

    def start_single(self, flags: str = "", options: str = "") -> fixture.Process:
        server = self.start(f"kv739d --single {flags}").says("console: ")
        self.await_status("OK: ", options)
        return server


class Alone(Case):
    def test_reads_with_leases(self) -> None:
        (self.home / "leases.yaml").write_text("raft.read_leases: true\n")
        self.start_single("--settings leases.yaml")
        self.expect("kv739 put a 1")
        for _ in range(20):
            self.expect("kv739 get a", "1")

    def test_serves_and_resumes(self) -> None:
        self.expect("kv739d", "--single", 2)
        self.expect("kv739 get a", "kv739d --single", 2)
        server = self.start_single().says("no redundancy").says("console: http://localhost:8080/")
        server.says("Redis clients: redis-cli -p 6379")
        self.expect("kv739 status", "OK: single server, no redundancy")
        self.expect("kv739 put a 1")
        self.expect("kv739 put brief 1 --ttl 100ms")
        wait_for("the key to expire", lambda: self.call("kv739 get brief").returncode == 1)
        self.expect("kv739 check")
        self.expect("kv739 backup create backup")
        self.expect("python3 -c 'import kv739; print(kv739.connect().get(\"a\"))'", "1")
        self.expect("env KV739_NO_DEFAULT_SERVER=1 kv739 get a", "no cluster file", 2)
        self.expect("kv739d --single", status=3)
        self.assertEqual(server.stop(), 0)
        self.assertNotIn("could not transfer", server.output())

        server = self.start_single()
        self.expect("kv739 put b 2")
        pid = json.loads(self.expect("kv739 --json status"))["servers"][0]["pid"]
        os.kill(pid, signal.SIGKILL)
        self.assertEqual(server.wait(fixture.TIMEOUT_S), 1)
        (self.home / "kv739-data/cluster_map").unlink()
        server = self.start_single()
        self.expect("kv739 get a", "1")
        self.expect("kv739 get b", "2")
        server.stop()

        (self.home / "kv739-data/db/CURRENT").write_text("garbage")
        self.expect("kv739d --single", "No other server has a copy", 3)
        self.assertFalse((self.home / "kv739-data/damaged").exists())
        self.start("kv739d --single --data restored").says("console: ")
        self.await_status("OK: ")
        self.expect("kv739 restore backup")
        self.expect("kv739 get a", "1")

    def test_changes_its_address(self) -> None:
        with socket.create_server(("0.0.0.0", 9090)):
            server = self.start_single().says("metrics on port 9091")
        self.expect("kv739 put a 1")
        server.stop()
        data = self.home / "kv739-data"
        before = {name: (data / name).read_bytes() for name in ("identity", "cluster_map")}
        server = self.start_single("--listen 127.0.0.2:7000", "-c 127.0.0.2:7000")
        server.says("has moved from localhost:50051 to 127.0.0.2:7000")
        self.expect("kv739 -c 127.0.0.2:7000 get a", "1")
        with urllib.request.urlopen("http://127.0.0.2:8080/v1/kv/a") as response:
            self.assertEqual(response.read(), b"1")
        server.stop()
        # As after a crash that only the Raft log has survived.
        for name, content in before.items():
            (data / name).write_bytes(content)
        self.start_single()
        self.expect("kv739 get a", "1")

    def test_its_data_starts_no_other_cluster(self) -> None:
        server = self.start_single()
        self.expect("kv739 put a 1")
        server.stop()
        (self.home / "three").write_text("localhost:50051,localhost:50052,localhost:50053")
        (self.home / "one").write_text("localhost:50051")
        line = "kv739d --listen localhost:50051 --new-cluster"
        self.expect(f"{line} --cluster three --data kv739-data", "start it with --single", 3)
        # A file that lists only this server describes the same cluster.
        server = self.start(f"{line} --cluster one --data kv739-data").says("console: ")
        self.expect("kv739 --timeout 30000 get a", "1")
        server.stop()
        self.expect(f"{line} --cluster one --data empty", "kv739d --single", 2)
        self.expect("kv739d -c one", "kv739d --single", 2)


class Compatibility(Case):
    def test_file_without_peers(self) -> None:
        (self.home / "config1.yaml").write_text(SERVER_FILE)
        self.start("kv739d --config config1.yaml").says("no redundancy").says("console: ")
        self.await_status("OK: ", "-c localhost:8082")
        self.expect("kv739 -c localhost:8081 put key1 value1")
        with urllib.request.urlopen("http://localhost:8080/get?key=key1") as response:
            self.assertIn(b"value1", response.read())

    def test_servers_that_start_together_get_their_own_ports(self) -> None:
        servers = [self.start(f"kv739d --single --port {port} --data {port}")
                   for port in (50051, 50052, 50053)]
        logs = "".join(server.says("console: ").output() for server in servers)
        for port in (9090, 9091, 9092):
            self.assertIn(f"metrics on port {port}", logs)
        self.expect("kv739d --single --data other", "the ports are in use", 3)

    def test_empty_values_are_rejected(self) -> None:
        self.expect("kv739d --single --data= --await-restore", "--data has an empty value", 2)
        self.expect("kv739d --single --data --await-restore", "--data needs a value", 2)

    def test_status_waits_for_a_busy_host(self) -> None:
        server = self.start_single("--no-supervisor")
        os.kill(server.pid, signal.SIGSTOP)
        self.expect("kv739 --timeout 1000 status", "no server responded", 3)
        threading.Timer(2, os.kill, (server.pid, signal.SIGCONT)).start()
        self.expect("kv739 status", "OK: ")

    def test_port_and_id(self) -> None:
        for port, name, redis in ((10001, "server-1", "redis-cli -p 6379"),
                                  (50051, "server", "Redis clients: port 6379 in use")):
            self.start(f"kv739d --port={port} --id={name}").says(redis).says("console: ")
            self.await_status("OK: ", f"-c localhost:{port}")
            self.expect(f"kv739 -c localhost:{port} put a 1", "new key")

    def test_five_servers_with_factor_and_virtual_nodes(self) -> None:
        peers = [f"node-{n}@127.0.0.1:5005{n}" for n in range(1, 6)]
        servers = [self.start(f"kv739d -id node-{n} -addr :5005{n} -replication-factor 3 "
                              f"-virtual-nodes 10 -peers {','.join(peers[:n - 1] + peers[n:])}")
                   for n in range(1, 6)]
        servers[0].says("4096 slots").says("keeps 5 replicas")
        self.await_status("OK: every group can lose 2 servers")
        self.expect("kv739 put a 1")
        servers[0].stop()

        # A member's data never becomes a cluster of its own.
        data = "data/127.0.0.1-50051"
        (self.home / "alone.yaml").write_text(
            f"raft: {{advertisedAddr: '127.0.0.1:50051', dataDir: {data}}}")
        self.expect("kv739d --config alone.yaml", "no other servers are configured", 3)
        self.expect(f"kv739d --single --data {data}", "--listen 127.0.0.1:50051", 3)
        member = self.start_single(f"--data {data} --listen 127.0.0.1:50051")
        self.assertNotIn("no redundancy", member.output())
        self.expect("kv739 status", "5 servers")


class Growth(Case):
    def test_on_one_host(self) -> None:
        server = self.start_single()
        self.expect("kv739 put a 1")
        server.stop()
        server = self.start_single()
        self.expect("kv739 member add localhost:50052")
        self.expect("kv739 status", "the cluster stops if either fails", 4)
        for port in (50053, 50054):
            self.expect(f"kv739 member add localhost:{port}")
        self.expect("kv739 member add localhost:50055 --zone 'a b'", "invalid zone", 2)
        self.expect("kv739 member add localhost:50055 --zone west")
        self.assertEqual(server.stop(), 0)

        server = self.start_single()
        self.await_status("OK: every group can lose 2 servers")
        self.assertNotIn("redundancy", server.output() + self.expect("kv739 status"))
        self.expect("kv739 --json status", "west")
        self.expect("kv739 server kill localhost:50051")
        self.expect("kv739 get a", "1")
        with socket.create_connection(("localhost", 6381)) as redis:
            redis.sendall(b"GET a\r\n")
            self.assertEqual(redis.recv(100), b"$1\r\n1\r\n")
        self.assertNotIn("no cluster file", self.call("kv739 ping --count 1").stdout)
        self.expect("kv739 server start localhost:50051")
        server.stop()

        shutil.rmtree(self.home / "kv739-data")
        self.start("kv739d --single").says("joining them")
        self.await_status("OK: every group can lose 2 servers")
        self.expect("kv739 get a", "1")

    def test_servers_that_join_together_get_their_own_ports(self) -> None:
        self.start_single()
        with socket.create_server(("0.0.0.0", 9091)):
            joiners = [self.start("kv739d --join --peers localhost:50051 "
                                  f"--listen localhost:{port} --data {port}")
                       for port in (50052, 50053)]
            logs = "".join(joiner.says("console: ").output() for joiner in joiners)
        for text in ("metrics on port 9092", "metrics on port 9093", "HTTP on port 8082"):
            self.assertIn(text, logs)

    def test_a_server_that_dies_while_joining(self) -> None:
        self.start_single()
        # It joins, and then fails to open its metrics port.
        with socket.create_server(("0.0.0.0", 9091)):
            joiner = self.start("kv739d --join --peers localhost:50051 --listen localhost:50052 "
                                "--data two --metrics-port 9091").says("joined the cluster")
            self.assertEqual(joiner.wait(fixture.TIMEOUT_S), 1)
        self.expect("kv739 put a 1")
        self.expect("kv739 status", "kv739 member remove localhost:50052", 4)
        self.expect("kv739 member remove localhost:50052")
        self.await_status("OK: single server")

    def other_host(self) -> str:
        """Gives this host 10.0.0.1, and returns the prefix of commands on 10.0.0.2."""
        host = self.start("unshare -n sh -c 'echo ready; exec sleep infinity'").says("ready")
        there = f"nsenter -n -t {host.pid}"
        self.expect(f"ip link add here type veth peer name there netns {host.pid}")
        for prefix, link, address in (("", "here", "10.0.0.1"), (there, "there", "10.0.0.2")):
            self.expect(f"{prefix} ip address add {address}/24 dev {link}")
            self.expect(f"{prefix} ip link set {link} up")
        self.expect(f"{there} ip link set lo up")
        return there

    def test_onto_another_host(self) -> None:
        member = f"{self.other_host()} kv739d --peers 10.0.0.1:50051 --listen 10.0.0.2"
        self.expect("kv739d --single --bind ::", "kv739 cert cluster", 2)
        (self.home / ".config/kv739").mkdir(parents=True)
        self.expect("kv739 cert cluster .config/kv739/cluster.pem")
        server = self.start_single("--bind ::")
        self.expect("kv739 put a 1")
        self.expect(f"{member}:50051 --join", "kv739d --single --listen 10.0.0.1:50051", 2)
        server.stop()

        options = "-c 10.0.0.1:50051"
        others = [self.start(f"{member}:50051 --join")]
        server = self.start("kv739d --single --listen 10.0.0.1:50051")
        others[0].says("console: ")
        others.append(self.start(f"{member}:50052 --join"))
        self.await_status("OK: every group can lose 1 server", options)
        server.stop()
        self.expect("kv739d --single", "--listen 10.0.0.1:50051", 3)
        others[1].stop()
        self.start(f"{member}:50052").says("console: ")
        self.expect("kv739 -c 10.0.0.2:50052 --timeout 30000 get a", "1")


def main() -> None:
    if Path("/etc/kv739").exists():
        print("skipped: clients would find the cluster of /etc/kv739")
        sys.exit(fixture.SKIPPED)
    fixture.run_tests(fixed_ports=True)


if __name__ == "__main__":
    main()
