#!/usr/bin/python3
"""Clients that stay open follow their cluster and its standby, and no other cluster.

Each test has its own network and its own /etc/hosts.
"""

import ctypes
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path

import fixture
from fixture import check, wait_for

Shell = Callable[[str], str]


def http_port(server: str) -> int:
    """The server 127.0.S.N has the port 80SN, because every server also listens on 127.0.0.1."""
    return int("80" + "".join(server.split(":")[0].split(".")[2:]))


def line_of(server: str) -> str:
    return f"{server} http={http_port(server)} metrics={http_port(server) + 1000}"


def status_of(server: str, path: str) -> int:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{http_port(server)}{path}") as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        error.close()
        return error.code


class Case(fixture.Case):
    def setUp(self) -> None:
        self.hosts, self.list = self.home / "hosts", self.home / "client.conf"
        self.hosts.touch()
        self.cluster.call(["mount", "--bind", self.hosts, "/etc/hosts"]).check_returncode()
        self.addCleanup(subprocess.run, ["umount", "-l", "/etc/hosts"], check=True)

    def site(self, number: int, color: str, count: int = 3) -> fixture.Cluster:
        site = self.enterContext(fixture.Cluster(fixture.OPTIONS.build))
        site.configure([line_of(f"127.0.{number}.{n + 1}:50051") for n in range(count)])
        site.start()
        site.kv739("put", "color", color)
        return site

    def point_to(self, *servers: str) -> None:
        """Changes the clients' file, and the name kv.test."""
        self.list.write_text("".join(f"{server}\n" for server in servers))
        self.hosts.write_text("".join(f"{server.split(':')[0]} kv.test\n" for server in servers))

    def open(self, config: str | Path) -> Shell:
        shell = self.enterContext(subprocess.Popen(
            ["kv739", "-c", config, "shell"], env=self.cluster.environment, cwd=self.home,
            text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.addCleanup(shell.kill)

        def ask(command: str) -> str:
            assert shell.stdout
            print(command, file=shell.stdin, flush=True)
            return shell.stdout.readline().strip()
        return ask

    def await_color(self, clients: list[Shell], color: str) -> None:
        for number, ask in enumerate(clients):
            wait_for(f"{color} at client {number}", lambda: ask("get color") == color)


class Lists(Case):
    def test_an_idle_client_returns_to_its_file_or_name(self) -> None:
        site = self.site(1, "blue", 4)
        old, *others = site.addresses
        # These clients know only a server that the cluster loses before their first call.
        self.point_to(old)
        clients = [self.open(self.list), self.open("dns://kv.test")]
        for ask in clients:
            ask("no-such-command")
        site.kill(old)
        self.point_to(*others)
        self.await_color(clients, "blue")

    def test_all_servers_are_replaced(self) -> None:
        site = self.site(1, "blue")
        self.point_to(*site.addresses)
        ask = self.open(self.list)
        self.await_color([ask], "blue")
        old, new = site.addresses, [f"127.0.2.{n + 1}:50051" for n in range(3)]
        site.config.write_text("".join(f"{line_of(server)}\n" for server in old + new))
        for server in new:
            site.spawn(["kv739d", "--cluster", site.config, "--listen", server, "--join",
                        "--data", site.data(server), "--settings", site.settings], server)
            wait_for("a member", lambda: server in site.kv739("member", "file").stdout)
        self.point_to(*new)

        def remove() -> bool:
            """A member counts as a spare only once the leader is connected to it."""
            result = site.kv739("-c", str(self.list), "member", "remove", *old, may_fail=True)
            self.assertTrue(result.returncode == 0 or "connected spare" in result.stderr, result)
            return result.returncode == 0

        wait_for("the removal", remove)
        for server in old:
            site.servers.pop(server).wait(fixture.TIMEOUT_S)
        self.assertEqual(ask("get color"), "blue")

    def test_a_changed_list_leads_to_no_stranger(self) -> None:
        own, other = self.site(1, "blue"), self.site(2, "red")
        self.point_to(*own.addresses)
        clients = [self.open(self.list), self.open("dns://kv.test")]
        self.await_color(clients, "blue")
        own.kill(*own.addresses)
        self.point_to(*other.addresses)
        for ask in clients:
            self.assertIn("kv739: ", ask("put color green --timeout 2000"))
        self.assertEqual(other.kv739("get", "color").stdout.strip(), "red")
        own.start()
        self.await_color(clients, "blue")


class Standby(Case):
    def follow(self, primary: fixture.Cluster, standby: fixture.Cluster, name: str) -> None:
        self.url = str(self.home / name)
        self.backup = primary.spawn(["kv739", "backup", "follow", self.url, "--name", name,
                                     "--point-every", "1s"]).says("saved restore")
        self.follower = standby.spawn(["kv739", "standby", "follow", self.url, "--replace"])
        self.follower.says("the standby has restore point")

    def promote(self, standby: fixture.Cluster, color: str, *options: str) -> None:
        standby.kv739("standby", "promote", self.url, *options)
        self.follower.wait(fixture.TIMEOUT_S)
        standby.kv739("put", "color", color)

    def await_health(self, site: fixture.Cluster, primary: int) -> None:
        for server in site.addresses:
            wait_for(f"the health of {server}", lambda: (200, primary) == (
                status_of(server, "/readyz"), status_of(server, "/primaryz")))

    def test_a_planned_switch_and_a_disaster(self) -> None:
        east, west, other = self.site(1, "blue"), self.site(2, "none"), self.site(3, "red")
        west.kv739("standby", "demote")
        self.follow(east, west, "first")
        self.await_health(east, 200)
        self.await_health(west, 503)
        self.point_to(*east.addresses)
        clients = [self.open(config) for config in (self.list, "dns://kv.test", "kv.test:50051")]
        self.await_color(clients, "blue")
        watch = self.cluster.spawn(["kv739", "-c", self.list, "watch", "color"])
        wait_for("the watch", lambda: east.kv739("put", "color", "blue")
                 and "blue" in watch.output())

        point = east.kv739("standby", "demote", self.url).stdout.split()[-1]
        self.await_health(east, 503)
        self.point_to(*other.addresses)
        for ask in clients:
            self.assertIn("kv739: ", ask("get color --timeout 1500"))
        self.promote(west, "green", "--at-least", point)
        self.await_health(west, 200)
        self.point_to(*west.addresses)
        self.await_color(clients, "green")
        self.assertEqual(watch.wait(fixture.TIMEOUT_S), 7, watch.output())  # its position is gone
        for number, ask in enumerate(clients):
            ask(f"put client/{number} here")
            wait_for("its write", lambda: west.kv739(
                "get", f"client/{number}", may_fail=True).stdout.strip() == "here")

        # The clients return to a cluster that they have left, but not while theirs serves.
        self.backup.stop()
        east.kv739("backup", "forget", "first")
        self.follow(west, east, "second")
        self.promote(east, "yellow", "--force")
        clients = [self.open(self.list), *clients[:2]]
        self.await_color(clients, "green")
        self.point_to(*east.addresses)
        self.await_color(clients, "green")
        west.kill(*west.addresses)
        self.await_color(clients, "yellow")


class Addresses(Case):
    def test_a_dead_address_does_not_use_up_the_time(self) -> None:
        # Packets for the IPv6 address go to a hardware address that nobody has.
        network = """
            link add name near type veth peer name far
            address add 192.0.2.2/24 dev near
            address add 2001:db8::2/64 dev near nodad
            link set near up
            link set far up
            neighbour add 2001:db8::1 lladdr 02:00:00:00:00:99 dev near
            """ + "".join(f"address add 192.0.2.{10 + n}/32 dev lo\n" for n in range(3))
        self.cluster.call(["ip", "-batch", "-"], network.lstrip()).check_returncode()
        self.hosts.write_text("".join(
            f"2001:db8::1 db{n}\n192.0.2.{10 + n} db{n}\n" for n in range(3)))
        first = self.cluster.call(["getent", "ahosts", "db0"]).stdout.split()[0]
        check(first == "2001:db8::1", f"the resolver prefers {first}")
        site = self.cluster
        site.configure([f"db{n}:50051 http={8000 + n} metrics={9000 + n}" for n in range(3)])
        site.settings.write_text("tls.mode: off\n")
        site.start()  # needs the peers' connections, their probes, and gRPC
        site.kv739("put", "color", "blue")
        site.kv739("backup", "create", str(self.home / "backup"))


class Cancellation(Case):
    def test_a_cancelled_thread_finishes_its_call(self) -> None:
        site, program = self.site(1, "red"), self.home / "program"
        site.call(["cc", Path(__file__).resolve().parent / "cancel_program.c", "-I", fixture.ROOT,
                   "-L", fixture.OPTIONS.build / "client", "-l739kv", "-pthread", "-std=gnu23",
                   "-o", program]).check_returncode()
        done = site.call([program])
        check(done.returncode == 0, done)


if __name__ == "__main__":
    fixture.enter_private_network(required=True)
    CLONE_NEWNS = 0x20000
    if (ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0
            or subprocess.run(["mount", "--make-rprivate", "/"]).returncode != 0):
        print("skipped: this host allows no mount namespace")
        sys.exit(fixture.SKIPPED)
    fixture.run_tests(fixed_ports=True)
