#!/usr/bin/python3
"""The acceptance test: the whole life of a cluster whose servers and client have separate hosts.

The hosts follow the README's block, and have no settings. KV739_OTHER_BUILD may name the build of
the previous release, from which the case Closing then upgrades.
"""

import json
import os
import re
import select
import shutil
import subprocess
import time
import unittest
from pathlib import Path
from typing import Any

import fixture
from host_network import CLIENT, Host, Site, address_of, unit_value

CLUSTER_FILE = "/etc/kv739/cluster.conf"
SETTINGS = "/etc/kv739/kv739d.yaml"
SERVERS = ["db1:50051", "db2:50051", "db3:50051"]
CURL = "curl --silent --noproxy '*' --max-time 30"


def steps(page: str) -> list[tuple[list[str], str]]:
    """The hosts and commands below each comment "# On HOSTS:" of a page."""
    text = (fixture.ROOT / page).read_text().replace("vault", CLIENT)
    return [(re.split(", | and ", hosts), commands) for hosts, commands
            in re.findall(r"(?ms)^# On ([^\n]*):\n(.*?)(?=^# On |^```)", text)]


def readme_command(start: str) -> str:
    (line,) = (line for _, commands in steps("README.md") for line in commands.splitlines()
               if line.startswith(start))
    return line


def open_ports(host: Host) -> list[int]:
    return sorted({int(port) for port in re.findall(
        r"(?m)^\S+ +\d+ +\d+ +\S+:(\d+) ", host.run("ss -Hltn").stdout)})


class HostsCase(unittest.TestCase):
    def run(self, result: Any = None) -> None:
        fixture.enter_private_network(required=True)
        with Site(fixture.OPTIONS.build, self.HOSTS) as self.site:
            self.own_certificates = False
            self.token = ""
            super().run(result)
            if any(test is self for test, _ in result.failures + result.errors):
                self.site.print_logs()

    def use_own_certificates(self) -> None:
        self.own_certificates = True
        self.site.kv739("cert", "ca", "--dir", "certs")
        self.site.kv739("cert", "user", "ann", "--role", "admin", "--dir", "certs")
        certs = self.site.app.home / "certs"
        self.site.environment |= {"KV739_CA": f"{certs}/ca.crt", "KV739_CERT": f"{certs}/ann.crt",
                                  "KV739_KEY": f"{certs}/ann.key"}

    def install_pem(self, host: Host) -> None:
        """Copies the file from the client's directory, where it is made at the first call."""
        pem = self.site.app.home / "cluster.pem"
        if not pem.exists():
            self.site.app.run(readme_command("kv739 cert "))
        if host is not self.site.app:
            shutil.copy(pem, host.home)
        host.run(readme_command("install "))

    def set_up(self, host: Host, servers: list[str]) -> None:
        host.write(CLUSTER_FILE, "\n".join(servers) + "\n")
        if not self.own_certificates:
            self.install_pem(host)
        elif host is not self.site.app:
            self.site.kv739("cert", "server", host.name, "--dir", "certs")
            certs = self.site.app.home / "certs"
            host.write(SETTINGS, f"tls: {{mode: require, ca: {certs}/ca.crt, certificate: "
                                 f"{certs}/{host.name}.crt, key: {certs}/{host.name}.key}}\n")

    def set_up_all(self, servers: list[str]) -> list[Host]:
        hosts = list(dict.fromkeys(map(self.site.host_of, servers)))
        for host in (*hosts, self.site.app):
            self.set_up(host, servers)
        return hosts

    def start_cluster(self, hosts: list[Host]) -> None:
        for host in hosts:
            host.start_service()
        self.wait_until_healthy()

    def status(self) -> Any:
        return json.loads(self.site.kv739("--json", "status", may_fail=True).stdout)

    def wait_until_healthy(self) -> None:
        def healthy() -> bool:
            status = self.status()
            return status["verdict"] == "ok" and status["feature_level"] >= 15
        fixture.wait_for("a healthy cluster", healthy)

    def members(self) -> list[str]:
        return [line.split()[0] for line in self.site.kv739("member", "file").stdout.splitlines()
                if ":" in line]

    def scrape(self, host: Host) -> str:
        url = f"{host.name}:9090/metrics"
        if self.own_certificates:
            url = f"--cacert $KV739_CA --oauth2-bearer {self.token} https://{url}"
        return self.site.app.run(f"{CURL} {url}").stdout

    def add_token(self, name: str, role: str) -> str:
        return json.loads(self.site.kv739("--json", "token", "add", name, "--role", role)
                          .stdout)["token"]

    def start_program(self, variables: str = "") -> None:
        self.site.app.run(
            "test -e program || cc -Wall -Wextra -Werror -o program -pthread"
            f" {Path(__file__).resolve().with_name('separate_hosts_program.c')}"
            f" -I{self.site.prefix}/include -L$LD_LIBRARY_PATH -l739kv")
        self.program = subprocess.Popen(
            self.site.app.command(f"exec env {variables} ./program {CLUSTER_FILE}"),
            env=self.site.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            bufsize=1)
        self.addCleanup(self.program.__exit__, None, None, None)

    def call(self, verb: str, server: str = "-", flag: int = 0) -> None:
        began = time.monotonic()
        print(verb, server, flag, file=self.program.stdin)
        self.assertTrue(select.select([self.program.stdout], [], [], fixture.TIMEOUT_S)[0], verb)
        self.assertEqual(self.program.stdout.readline().strip(), "0", (verb, server))
        print(f"{verb} {server} {flag}: {time.monotonic() - began:.1f} s", flush=True)


class Life(HostsCase):
    HOSTS = 10

    def live(self, per_host: int) -> None:
        site = self.site
        old, new = ([f"db{host}:{50051 + n}" for host in hosts for n in range(per_host)]
                    for hosts in (range(1, 6), range(6, 11)))
        self.start_cluster(self.set_up_all(old))
        if self.own_certificates:
            self.token = self.add_token("prometheus", "reader")
        self.start_program()
        self.call("round")
        fixture.wait_for("voters that are spread over hosts", lambda: not re.search(
            "loss of host|changing|joining", site.kv739("status", may_fail=True).stdout))

        # One host, two servers, and all. Writes continue while a majority runs.
        for victims in (old[:per_host], old[-2:], old):
            for number, server in enumerate(victims):
                self.call("die", server, number % 2)
            if victims is not old:
                self.call("round")
            for server in victims:
                self.call("start", server)
            self.call("round")

        for host in dict.fromkeys(map(site.host_of, new)):
            self.set_up(host, old + new)
            host.start_service()
        for server in new:
            site.host_of(server).service.says(f"Server {server} (process")
        self.assertEqual(self.members(), old)
        site.kv739("member", "add", new[0])
        for server in new[1:]:
            self.call("start", server, 1)
        self.assertEqual(self.members(), old + new)
        site.kv739("group", "add")
        group = self.status()["groups"][-1]["id"]
        site.kv739("move", "0-255", str(group))
        self.call("round")
        for host in map(site.host_of, self.members()):
            self.assertRegex(self.scrape(host), r"(?m)^raft_node_health 1$")

        # Another spelling of an address names the same server.
        for server in reversed(old + new):
            if len(self.status()["groups"]) == 1:
                break
            if server not in self.status()["groups"][0]["target"]:
                name, port = server.split(":")
                self.call("leave", f"{address_of(name)}:{port}", 1)
        self.assertEqual(len(self.status()["groups"]), 1)
        gone = self.status()["groups"][0]["target"][0]
        self.call("leave", gone, 1)
        self.call("round")

        members = self.members()
        hosts = list(dict.fromkeys(map(site.host_of, old + new)))
        for host in hosts:
            host.lose_power()
        # The hosts boot before DNS.
        for host in hosts:
            host.forget_names()
            host.start_service()
        for host in hosts:
            host.service.says("waiting for DNS")
        for host in hosts:
            host.learn_names()
        self.wait_until_healthy()
        self.call("round")
        self.assertEqual(self.members(), members)
        self.assertIn("kv739 member file", site.kv739("status").stdout)
        # The host of a former member waits, and takes part again when it is asked to.
        site.host_of(gone).service.says(f"Server {gone} has left the cluster")
        self.call("start", gone, 1)
        site.app.write(CLUSTER_FILE, site.kv739("member", "file").stdout)
        self.wait_until_healthy()
        self.assertNotIn("kv739 member file", site.kv739("status").stdout)
        self.call("round")
        members = self.members()
        moved = re.sub(r"(?m)^(db\d+):", r"\1.moved:", site.kv739("member", "file").stdout)
        for host in hosts:
            self.assertEqual(host.stop_service(), 0)

        # All hosts get new names in another subnet.
        hosts = list(dict.fromkeys(map(site.host_of, members)))
        for host in (*hosts, site.app):
            host.move_to(75)
            host.learn_names(75, ".moved")
            host.write(CLUSTER_FILE, moved)
        self.start_cluster(hosts)
        self.assertEqual(self.members(), [member.replace(":", ".moved:") for member in members])
        self.call("round")
        for host in hosts:
            self.assertEqual(host.stop_service(), 0)

    def test_one_server_on_each_host(self) -> None:
        self.live(1)

    def test_own_certificates(self) -> None:
        self.use_own_certificates()
        self.live(1)

    def test_three_servers_on_each_host(self) -> None:
        self.live(3)


class Pages(HostsCase):
    """Types the manual's blocks for three hosts. The hosts have neither apt nor systemd, so:

    - `apt install` only checks the names of the packages and their dependencies. The programs come
      from `cmake --install`, and the settings file is the package's. cmake/package/try.sh
      installs the real packages.
    - `systemctl start` runs the unit's ExecStart with its Environment and EnvironmentFile, but as
      the test's user and without the unit's sandbox.
    """

    HOSTS = 4

    def check_packages(self, files: list[str]) -> None:
        definitions = (fixture.ROOT / "cmake/Package.cmake").read_text()
        # A dependency on another of these packages names their common version.
        needs = {name: set(re.findall(r"([\w-]+) \(>?= \$\{version\}\)", rest))
                 for name, rest in re.findall(r"(?ms)^kv739_deb\(\S+ (\S+) (.*?)\)$", definitions)}
        names = {file.removeprefix("./").removesuffix("_*.deb") for file in files}
        self.assertCountEqual(files, [f"./{name}_*.deb" for name in names])
        self.assertIn("kv739", names)
        for name in names:
            self.assertLessEqual(needs[name], names, name)

    def type(self, host: Host, commands: str) -> str:
        script = ""
        for command in commands.splitlines():
            if command.startswith("apt install "):
                self.check_packages(command.split()[2:])
            elif not command.startswith("systemctl "):
                self.assertNotRegex(command, r"\b(apt|apt-get|dpkg|systemctl)\b")
                script += command.replace("/usr/", f"{self.site.prefix}/") + "\n"
        output = host.run(script).stdout
        if commands.endswith("systemctl start --no-block kv739d\n"):
            host.run(f"test -e {unit_value('ConditionPathExists')}")
            host.start_service()
        elif commands.endswith("systemctl enable --now kv739-backup@main\n"):
            host.start_unit("kv739-backup@main").says("restore point")
        else:
            self.assertNotIn("systemctl", commands)
        return output

    def follow(self, page: str) -> str:
        """Returns the output of the last step."""
        self.site.mock("scp", 'for to; do :; done; while [ $# -gt 1 ]; do'
                       f' cp "$1" "{self.site.home}/${{to%:}}/home" || exit; shift; done')
        return [self.type(self.site.hosts[name], commands)
                for names, commands in steps(page) for name in names][-1]

    def try_every_port(self, stranger: Host, server: Host) -> list[int]:
        """Only metrics and probes may respond. Returns the ports."""
        ports = open_ports(server)
        for port in ports:
            address = f"{server.name}:{port}"
            # gRPC answers every request of HTTP/2 with 200; kv739 tries that protocol below.
            curl = f"{CURL} --http1.1 -k -o /dev/null --write-out '%{{http_code}}\\n'"
            codes = stranger.run("; ".join(
                f"{curl} -X {method} {scheme}://{address}{path} || true"
                for scheme in ("http", "https") for method in ("GET", "DELETE")
                for path in ("/v1/kv/greeting", "/v1/scan", "/v1/status"))).stdout.split()
            self.assertEqual(len(codes), 12)
            self.assertLessEqual(set(codes), {"000", "400", "401", "403", "404", "405"}, address)
            # Without TLS, with the public CA, and with the file of another cluster.
            for options in ("", "--ca ca.crt", "--ca other.pem"):
                kv739 = f"kv739 -c {address} --timeout 500 {options}"
                result = stranger.run(
                    f"for verb in 'get greeting' 'del greeting' 'server kill {address}'; do"
                    f" ({kv739} $verb && echo SUCCEEDED) & done; wait")
                self.assertNotRegex(result.stdout, "SUCCEEDED|hello", (address, options))
        return ports

    def test_the_readme_and_a_stranger(self) -> None:
        self.follow("README.md")
        db1, db2, db3, stranger = (self.site.hosts[f"db{n}"] for n in (1, 2, 3, 4))
        db1.run(f"kv739 cert cluster cluster.pem --write-ca {stranger.home}/ca.crt")
        stranger.run("kv739 cert cluster other.pem")
        self.assertEqual(self.try_every_port(stranger, db1), [8080, 9090, 50051])
        self.assertIn("raft_node_health 1", stranger.run(f"{CURL} db1:9090/metrics").stdout)
        stranger.run(f"{CURL} --fail db1:9090/readyz; {CURL} --fail -k https://db1:8080/readyz")

        join = "exec kv739d --join --peers db1:50051 --listen db4:50051 --data data"
        result = stranger.run(join, may_fail=True)
        self.assertEqual(result.returncode, 2, result)
        self.assertIn("kv739 cert cluster", result.stdout)
        self.assertFalse((stranger.home / "data").exists())
        joiner = self.site.spawn(stranger.command(f"{join} --insecure")).says("TLS")
        self.assertNotIn("db4", db1.run("kv739 member file").stdout)
        joiner.kill_with_children()

        db1.run("kv739 server stop db3:50051")
        db3.service.says("waiting for a start request")
        self.assertEqual(self.try_every_port(stranger, db3), [60051])
        for options in ("", "--ca ca.crt", "--ca other.pem"):
            start = f"kv739 -c {','.join(SERVERS)} --timeout 1000 {options} server start db3:50051"
            self.assertNotEqual(stranger.run(start, may_fail=True).returncode, 0)
        self.assertEqual(db3.service.output().count("Started server"), 1)

        # The README promises that the cluster survives the loss of a host.
        db3.lose_power()
        for host in (db1, db2):
            self.assertEqual(host.run("kv739 get greeting").stdout.strip(), "hello")

    def test_from_the_packages_to_a_backup(self) -> None:
        self.assertEqual(self.follow("docs/start/cluster.md").splitlines()[-1], "hello")
        saved = self.site.kv739("export", "--from", "/var/backups/kv739/main")
        self.assertIn("hello", saved.stdout)


class Stranger(HostsCase):
    HOSTS = 4

    def sweep(self, server: Host) -> dict[str, list[str]]:
        """What a host without credentials is served at the ports of a server."""
        stranger = self.site.hosts["db4"].run(
            f"GRPC_VERBOSITY=NONE {Path(__file__).resolve().with_name('stranger.py')} {server.name}"
            f" ca.crt openapi.json {' '.join(map(str, open_ports(server)))}")
        return json.loads(stranger.stdout)

    def test_every_call_and_route(self) -> None:
        self.maxDiff = None
        hosts = self.set_up_all(SERVERS)
        for host in hosts:
            host.write(CLUSTER_FILE, "".join(f"{server} resp=6379\n" for server in SERVERS))
        self.start_cluster(hosts)
        self.site.kv739("put", "greeting", "hello")
        home = self.site.hosts["db4"].home
        self.site.app.run(
            f"kv739 cert cluster cluster.pem --write-ca {home}/ca.crt; cd {home};"
            f" {CURL} --fail --cacert ca.crt https://db1:8080/openapi.json >openapi.json")

        health = ["grpc.health.v1.Health/Check", "grpc.health.v1.Health/Watch"]
        probes = ["/livez", "/metrics", "/primaryz", "/readyz"]
        self.assertEqual(self.sweep(hosts[0]), {
            "6379 Redis with TLS": ["QUIT", "RESET"],
            "8080 HTTP": [],
            "8080 HTTP with TLS": sorted([*probes, "/", "/openapi.json", "/v1/whoami"]),
            "9090 HTTP": probes,
            "9090 HTTP with TLS": probes,
            "50051 gRPC with TLS": health})
        self.site.kv739("server", "stop", "db3:50051")
        hosts[2].service.says("waiting for a start request")
        self.assertEqual(self.sweep(hosts[2]), {"60051 gRPC with TLS": []})

        for host in hosts:
            host.service.check_running()
            self.assertEqual(host.service.output().count("Started server"), 1)
        self.assertEqual(self.site.kv739("get", "greeting").stdout.strip(), "hello")


class Closing(HostsCase):
    """Follows the changelog's steps for an open cluster, and then replaces its cluster.pem."""

    HOSTS = 3

    def upgrade_package(self, host: Host) -> str:
        """Runs the package's script. Its output has "restart" in place of a restart."""
        (main,) = fixture.children_of(host.service.pid)
        pid = re.findall(r"NSpid:.*\s(\d+)\n", Path(f"/proc/{main}/status").read_text())[0]
        for name, script in {"adduser": "", "deb-systemd-helper": "", "systemctl": f"echo {pid}",
                             "runuser": 'shift 3; exec "$@"',
                             "deb-systemd-invoke": 'echo "$1" >&2'}.items():
            self.site.mock(name, script)
        host.write("postinst", (fixture.ROOT / "cmake/package/postinst").read_text()
                   .replace("/usr/bin/", f"{self.site.prefix}/bin/"))
        return host.run("mkdir -p /run/systemd/system; sh postinst configure 0.7.0").stdout

    def keeps_running(self, host: Host, reason: str) -> None:
        output = self.upgrade_package(host)
        self.assertRegex(output, f"(?s){reason}.*keeps running")
        self.assertNotIn("restart", output.splitlines())

    def restart(self, hosts: list[Host], settings: str) -> None:
        for host in hosts:
            host.write(SETTINGS, settings)
            self.assertEqual(self.upgrade_package(host), "restart\n")
            self.assertEqual(host.stop_service(), 0)
            self.start_cluster([host])
            self.call("round")

    def connections(self) -> set[str]:
        return set(re.findall(r"(\S+) +\S+:50051", self.site.app.run(
            "ss -Htn state established").stdout))

    def accepted(self, server: str, pem: str) -> bool:
        """Only this server counts: the leader may still have another file."""
        status = self.site.kv739("-c", server, "--ca", pem, "--timeout", "3000", "--json", "status",
                                 may_fail=True).stdout
        return bool(re.search(f'"server":"{server}",[^}}]*"reachable":true', status))

    def close(self, hosts: list[Host]) -> None:
        site, old = self.site, os.environ.get("KV739_OTHER_BUILD")
        site.app.write(CLUSTER_FILE, "\n".join(SERVERS))
        for host in hosts:
            host.write(CLUSTER_FILE, "\n".join(SERVERS))
            host.write(SETTINGS, "tls.mode: off\n")
            host.start_service(Path(old, "server") if old else None)
        self.wait_until_healthy()
        self.start_program(f"LD_LIBRARY_PATH={old}/client" if old else "")
        self.call("round")

        hosts[0].write(SETTINGS, "")
        self.keeps_running(hosts[0], "kv739 cert cluster")
        for host in hosts:
            self.install_pem(host)
        hosts[0].write(SETTINGS, "server.allow_remote_admin: true\n")
        self.keeps_running(hosts[0], "allow_remote_admin")
        hosts[0].run(f"echo >{SETTINGS}; chmod o+r /etc/kv739/cluster.pem")
        self.keeps_running(hosts[0], "readable by every user")
        self.install_pem(hosts[0])

        site.environment |= {"KV739_TLS": "prefer", "KV739_CA": "cluster.pem"}
        self.restart(hosts, "tls.mode: allow\n")
        del site.environment["KV739_TLS"], site.environment["KV739_CA"]
        self.call("failures")
        self.program.communicate()

        self.install_pem(site.app)
        self.start_program()
        self.call("round")
        self.restart(hosts, "")
        self.assertIn("TLS", site.kv739("-c", "db1:50051?tls=off", "--timeout", "3000", "get", "k",
                                        may_fail=True).stdout)

    def replace_pem(self, hosts: list[Host]) -> None:
        app = self.site.app
        rotate, retire = re.findall(r"`(kv739 cert cluster cluster.pem --.*?)`",
                                    (fixture.ROOT / "docs/operating/security.md").read_text())
        token = self.add_token("shop", "reader")
        app.run(f"cp cluster.pem leaked.pem; {rotate}")
        app.run("cp cluster.pem new.pem; kv739 cert cluster new.pem --retire-old")
        before = self.connections()
        self.install_pem(app)
        fixture.wait_for("the program's reload", lambda: not before & self.connections())
        for host, server in zip(hosts, SERVERS):
            self.install_pem(host)
            fixture.wait_for("a server's reload", lambda: self.accepted(server, "new.pem"))
            self.assertTrue(self.accepted(server, "leaked.pem"))
            self.call("round")

        app.run(retire)
        for host, server in zip(hosts, SERVERS):
            self.install_pem(host)
            # This caller trusts the new CA, so it is the server that rejects it.
            app.run("cat leaked.pem ca.crt >thief.pem; chmod 600 thief.pem")
            fixture.wait_for("a server's reload", lambda: not self.accepted(server, "thief.pem"))
            self.assertFalse(self.accepted(server, "leaked.pem"))
            self.assertTrue(self.accepted(server, "new.pem"))
            app.run(f"{CURL} --fail --cacert ca.crt --oauth2-bearer {token}"
                    f" https://{host.name}:8080/v1/scan")
            self.call("round")
        self.install_pem(app)

    def test_no_operation_fails(self) -> None:
        hosts = list(map(self.site.host_of, SERVERS))
        for step in (self.close, self.replace_pem):
            step(hosts)
            self.wait_until_healthy()
            self.call("round")
            self.call("failures")


class Changes(HostsCase):
    """Names, addresses and disks that come late or change."""

    HOSTS = 4

    def start_three(self) -> list[Host]:
        hosts = self.set_up_all(SERVERS)
        self.start_cluster(hosts)
        self.site.kv739("put", "color", "blue")
        return hosts

    def has_color(self) -> None:
        self.wait_until_healthy()
        self.assertEqual(self.site.kv739("get", "color").stdout.strip(), "blue")

    def test_addresses(self) -> None:
        site = self.site
        db1, db2, db3 = self.start_three()
        db4 = site.hosts["db4"]

        # A copy of a running server is rejected, whether it is to be added or to move.
        db3.stop_service()
        shutil.copytree(db3.root / "lib/kv739/data", db4.root / "lib/kv739/data")
        self.start_cluster([db3])
        for servers, why in ((SERVERS, "replace db3:50051 by"), (SERVERS[:2], "still running")):
            self.set_up(db4, [*servers, "db4:50051"])
            db4.start_service()
            self.assertEqual(db4.service.says(why).wait(fixture.TIMEOUT_S), 3)

        # A name that the others cannot resolve is reported, and the server goes on serving.
        db1.stop_service()
        db1.run(f"echo {address_of('db1')} kv1 >>/etc/hosts")
        db1.write(CLUSTER_FILE, "kv1:50051\ndb2:50051\ndb3:50051\n")
        db1.start_service()
        fixture.wait_for("a report", lambda: "can resolve and reach the new address"
                         in site.kv739("status", may_fail=True).stdout)
        self.assertEqual(self.members(), SERVERS)
        for host in (db2, db3, site.app):
            host.run(f"echo {address_of('db1')} kv1 >>/etc/hosts")
        db1.service.says("has moved from db1:50051 to kv1:50051")
        site.app.write(CLUSTER_FILE, site.kv739("member", "file").stdout)
        self.has_color()

        # The name stays, and gets another address.
        db1.run("ip address add 10.74.0.101/24 dev eth0")
        for host in (db1, db2, db3, site.app):
            host.run("sed 's/.* kv1$/10.74.0.101 kv1/' /etc/hosts >hosts; cat hosts >/etc/hosts")
        db1.service.says("restarting to listen there")
        self.has_color()

        # So does the start port of a stopped server.
        site.kv739("server", "stop", "kv1:50051")
        db1.service.says("bound to 10.74.0.101:60051")
        db1.run("ip address add 10.74.0.102/24 dev eth0")
        for host in (db1, db2, db3, site.app):
            host.run("sed 's/.* kv1$/10.74.0.102 kv1/' /etc/hosts >hosts; cat hosts >/etc/hosts")
        db1.service.says("bound to 10.74.0.102:60051")
        site.kv739("server", "start", "kv1:50051")
        self.has_color()

    def test_an_old_copy_that_moves_loses_no_write(self) -> None:
        site = self.site
        db1, db2, db3 = self.start_three()
        db4 = site.hosts["db4"]
        db1.stop_service()
        shutil.copytree(db1.root / "lib/kv739/data", db4.root / "lib/kv739/data")
        self.start_cluster([db1])
        db3.stop_service()
        site.kv739("put", "color", "green")
        db1.stop_service()
        db2.stop_service()

        # Neither db3 nor the copy has the write, so they elect no leader.
        servers = ["db4:50051", *SERVERS[1:]]
        self.set_up(db4, servers)
        site.app.write(CLUSTER_FILE, "\n".join(servers) + "\n")
        db3.start_service()
        db4.start_service()
        db4.service.says("could be an old copy")
        fixture.wait_for("three elections", lambda: db3.service.output().count("election") >= 3)
        self.assertNotEqual(site.kv739("get", "color", may_fail=True).returncode, 0)
        db2.start_service()
        db4.service.says("has moved from db1:50051 to db4:50051")
        self.assertEqual(site.kv739("get", "color").stdout.strip(), "green")

    def test_disks(self) -> None:
        site = self.site
        data = "/var/lib/kv739/data"
        mount = f"mount --bind /var/lib/disk {data}"
        for host in self.set_up_all(SERVERS):
            host.run(f"mkdir {data} /var/lib/disk; {mount}")
        hosts = db1, db2, _ = self.start_three()

        # All hosts boot without their disks, and one of them gets its WAL last.
        for host in hosts:
            host.stop_service()
            host.write(SETTINGS, "membership.cluster_exists: true\n")
            host.run(f"umount {data}")
        db2.run("mv /var/lib/disk/wal /var/lib; mkdir /var/lib/disk/wal")
        for host in hosts:
            host.start_service()
        for host in hosts:
            host.service.says("membership.cluster_exists is set")
        for host in hosts:
            host.run(mount)
        db2.service.says("is its disk mounted?")
        db2.run(f"mount --bind /var/lib/wal {data}/wal")
        self.has_color()

        # One host is rebuilt without its disk, which then returns.
        db1.stop_service()
        db1.run(f"umount {data}")
        db1.start_service()
        db1.service.says("joined the cluster")
        self.has_color()
        db1.run(mount)
        db1.service.says("a disk has been mounted")
        for is_restart in (False, True):
            if is_restart:
                db1.start_service()
            self.assertEqual(db1.service.says("No data was deleted").wait(fixture.TIMEOUT_S), 2)
            self.assertNotIn("deleted the replica", db1.service.output())
        db1.run(f"umount {data}")
        self.start_cluster([db1])
        self.assertEqual(site.kv739("get", "color").stdout.strip(), "blue")

    def test_an_empty_single_server_joins_the_cluster_that_calls_it(self) -> None:
        site = self.site
        db1, *others = self.set_up_all(SERVERS)
        single = "exec kv739d --single --no-supervisor --listen db1:50051 --data data"
        first = site.spawn(db1.command(single)).says("console: ")
        for host in others:
            site.spawn(host.command(
                f"exec kv739d --join --peers db1:50051 --listen {host.name}:50051 --data data"))
        fixture.wait_for("three voters", lambda: "can lose 1 server"
                         in site.kv739("status", may_fail=True).stdout)
        site.kv739("put", "color", "blue")
        first.kill_with_children()
        db1.run("rm -r data")
        site.spawn(db1.command(single)).says("joined the cluster")
        self.has_color()


class Rules(HostsCase):
    HOSTS = 4

    def refused(self, text: str, *arguments: str) -> None:
        result = self.site.kv739(*arguments, may_fail=True)
        self.assertNotEqual(result.returncode, 0, result)
        self.assertIn(text, result.stdout)

    def test_a_withdrawn_caller_is_shut_out_of_all_servers(self) -> None:
        hosts = self.set_up_all(SERVERS)
        for host in hosts:
            host.write(SETTINGS, "redis.enabled: true\n")
        self.start_cluster(hosts)
        site = self.site
        site.app.run("rm cluster.pem")  # the installed copy remains
        token = json.loads(site.kv739("--json", "token", "add", "app", "--role", "writer",
                                      "--write-ca", "ca.crt").stdout)["token"]
        site.kv739("cert", "user", "bob", "--role", "writer")
        site.kv739("cert", "cluster", "other.pem")
        site.kv739("--ca", "other.pem", "cert", "user", "stranger")
        self.refused("not from this cluster's CA", "cert", "revoke", "stranger.crt")
        bob = ("--ca", "ca.crt", "--cert", "bob.crt", "--key", "bob.key")
        site.kv739(*bob, "put", "key", "value")
        for server, credentials, withdrawal in (
                ("db1", "--cert bob.crt --key bob.key", ("cert", "revoke", "bob.crt")),
                ("db2", f"--no-auth-warning -a {token}", ("token", "remove", "app"))):
            with subprocess.Popen(
                    site.app.command(f"exec redis-cli -h {server} --tls --cacert ca.crt"
                                     f" {credentials} subscribe news"),
                    env=site.environment, stdout=subprocess.PIPE, text=True) as subscriber:
                try:
                    self.assertEqual(subscriber.stdout.readline(), "subscribe\n")
                    site.kv739(*withdrawal)
                    subscriber.wait(fixture.TIMEOUT_S)
                finally:
                    subscriber.kill()
        site.kv739("cert", "renew", "bob.crt")
        for server in SERVERS:
            self.refused("was revoked", "-c", server, *bob, "get", "key")

    def test_the_cluster_stores_what_its_file_says(self) -> None:
        lines = ["keep_spares=2", f"{SERVERS[0]} resp=7000", *SERVERS[1:]]
        hosts = self.set_up_all(SERVERS)
        for host in hosts:
            host.write(CLUSTER_FILE, "\n".join(lines) + "\n")
        self.start_cluster(hosts)
        fixture.wait_for("both in the file", lambda: re.search(
            r"(?s)keep_spares=2\n.* resp=7000\n", self.site.kv739("member", "file").stdout))

    def test_a_start_needs_the_permission_of_a_stop(self) -> None:
        self.use_own_certificates()
        self.start_cluster(self.set_up_all(SERVERS))
        site = self.site
        admin, removed = self.add_token("admin", "admin"), self.add_token("removed", "admin")
        writer = self.add_token("writer", "writer")
        site.kv739("cert", "user", "bob", "--role", "writer", "--dir", "certs")
        site.kv739("server", "stop", "db3:50051")
        site.kv739("token", "remove", "removed")  # db3's saved map still has it
        own = {name: site.environment.pop(name) for name in ("KV739_CERT", "KV739_KEY")}
        start = ("server", "start", "db3:50051")
        self.refused("role admin", "--token", writer, *start)
        self.refused("unknown token", "--token", removed, *start)
        site.kv739("--token", admin, *start)
        for server in SERVERS:
            site.kv739("--token", admin, "server", "kill", server)
        # Now no server of the cluster can reject a caller before the start port does.
        self.refused("admin certificate", "--token", admin, *start)
        self.refused("authentication required", *start)
        self.refused("role admin", "--cert", "certs/bob.crt", "--key", "certs/bob.key", *start)
        site.kv739("--cert", own["KV739_CERT"], "--key", own["KV739_KEY"], *start)
        self.refused("unknown token", "--token", "x" + admin, "server", "start", "db2:50051")
        site.kv739("--token", admin, "server", "start", "db2:50051")
        # The only running server has missed the removal of a token, but db1 has not.
        site.kv739("--token", admin, "server", "start", "db1:50051")
        site.kv739("--token", admin, "server", "stop", "db3:50051")
        site.environment |= own
        site.kv739("token", "remove", "admin")
        for verb, host in (("stop", "db1"), ("stop", "db2"), ("start", "db3")):
            site.kv739("server", verb, f"{host}:50051")
        for name in own:
            del site.environment[name]
        self.refused("unknown token", "--token", admin, "server", "start", "db1:50051")

    def test_the_supervisor_of_the_service(self) -> None:
        site = self.site
        db1, db2, db3 = self.set_up_all(SERVERS)
        self.start_cluster([db1, db2, db3])
        # The supervisor outlasts a start that fails, and a start port that is in use.
        site.kv739("server", "stop", "db3:50051")
        db3.run("mv /var/lib/kv739/data/identity /var/lib/kv739")
        db3.run("echo damaged >/var/lib/kv739/data/identity")
        self.refused("status 3", "server", "start", "db3:50051")
        db3.run("mv /var/lib/kv739/identity /var/lib/kv739/data")
        site.kv739("server", "start", "db3:50051")
        db3.stop_service()
        squatter = site.spawn(db3.command("exec python3 -u -m http.server 60051")).says("Serving")
        self.start_cluster([db3])
        site.kv739("server", "stop", "db3:50051")
        db3.service.says("Cannot open the start port")
        squatter.kill_with_children()
        db3.service.says("waiting for a start request")
        site.kv739("server", "start", "db3:50051")

    def test_only_a_supervisor_or_the_service_waits_to_be_added(self) -> None:
        site = self.site
        self.start_cluster(self.set_up_all(SERVERS))
        db4 = site.hosts["db4"]
        self.set_up(db4, [*SERVERS, "db4:50051"])

        def kv739d(arguments: str) -> fixture.Process:
            return site.spawn(db4.command(f"exec kv739d --settings {SETTINGS} {arguments}"))
        process = kv739d(f"--cluster {CLUSTER_FILE} --listen db4:50051 --data alone")
        self.assertEqual(process.says("is not a member").wait(fixture.TIMEOUT_S), 2)
        first = kv739d(f"-c {CLUSTER_FILE} --data-root root").says("it waits for")
        site.kv739("member", "add", "db4:50051")
        site.kv739("member", "remove", "db4:50051")
        first.says("shut down gracefully")
        # A host whose servers have all left is no new host.
        second = kv739d(f"-c {CLUSTER_FILE} --data-root root").says("has left the cluster")
        self.assertEqual((first.wait(fixture.TIMEOUT_S), second.wait(fixture.TIMEOUT_S)), (0, 2))

    def test_added_servers_survive_a_restart_and_a_new_file(self) -> None:
        site = self.site
        hosts = self.set_up_all(SERVERS)
        self.start_cluster(hosts)
        db1 = hosts[0]
        site.kv739("put", "color", "blue")
        for port in (50061, 50062):
            site.kv739("member", "add", f"db1:{port}")
        self.assertIn("the cluster file lacks members", site.kv739("status").stdout)
        self.assertIn("1 group would not survive the loss of host db1",
                      site.kv739("status").stdout)
        self.assertIn('kv739_groups_at_host_risk{host="db1"} 1', self.scrape(db1))
        for leaving in ("db1:50062", "db1:50051"):
            site.kv739("member", "remove", leaving)
            for file in (None, site.kv739("member", "file").stdout):
                self.assertEqual(db1.stop_service(), 0)
                if file is not None:
                    db1.write(CLUSTER_FILE, file)
                self.start_cluster([db1])
                self.assertNotIn(f"Started server {leaving}", db1.service.output())
        self.assertEqual(self.members(), ["db2:50051", "db3:50051", "db1:50061"])
        self.assertEqual(site.kv739("get", "color").stdout.strip(), "blue")


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
