#!/usr/bin/python3
"""The acceptance test: the whole life of a cluster whose servers and client have separate hosts.

The hosts follow the recipe of docs/start/install.md, and all other settings have their defaults.
The case Readme types the shorter block of the README instead.
"""

import json
import re
import select
import subprocess
import time
import unittest
from typing import Any

import fixture
from host_network import Host, Site, address_of, unit_value

CLUSTER_FILE = "/etc/kv739/cluster.conf"
SETTINGS = "/etc/kv739/kv739d.yaml"
VARIABLES = "/etc/kv739/kv739d.env"
SCRAPE = ("python3 -c 'import sys, ssl, urllib.request as u;"
          " print(u.build_opener(u.ProxyHandler({}),"
          " u.HTTPSHandler(context=ssl.create_default_context(cafile=sys.argv[2] or None)))"
          ".open(u.Request(sys.argv[1], headers={\"Authorization\": \"Bearer \" + sys.argv[3]}))"
          ".read().decode())'")


def recipe() -> str:
    """The manual's commands for each host of a cluster, without the one for systemd."""
    page = (fixture.ROOT / "docs/start/install.md").read_text()
    (block,) = (one for one in re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
                if "systemctl start kv739d" in one)
    return block.replace("systemctl start kv739d", "")


class HostsCase(unittest.TestCase):
    def run(self, result: Any = None) -> None:
        fixture.enter_private_network(required=True)
        with Site(fixture.OPTIONS.build, self.HOSTS) as self.site:
            self.tls = False
            self.token = ""
            super().run(result)
            if any(test is self for test, _ in result.failures + result.errors):
                self.site.print_logs()

    def use_tls(self) -> None:
        self.tls = True
        self.site.kv739("cert", "ca", "--dir", "certs")
        self.site.kv739("cert", "user", "ann", "--role", "admin", "--dir", "certs")
        certs = self.site.home / "certs"
        self.site.environment |= {"KV739_CA": f"{certs}/ca.crt", "KV739_CERT": f"{certs}/ann.crt",
                                  "KV739_KEY": f"{certs}/ann.key"}

    def set_up(self, host: Host, servers: list[str]) -> None:
        host.run(recipe())
        host.write(CLUSTER_FILE, "\n".join(["hash_tags=on", *servers]) + "\n")
        if self.tls and host is not self.site.app:
            self.site.kv739("cert", "server", host.name, "--dir", "certs")
            certs = self.site.home / "certs"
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
            return status["verdict"] == "ok" and status["feature_level"] >= 14
        fixture.wait_for("a healthy cluster", healthy)

    def members(self) -> list[str]:
        return [line.split()[0] for line in self.site.kv739("member", "file").stdout.splitlines()
                if ":" in line]

    def scrape(self, host: Host) -> str:
        url = f"{'https' if self.tls else 'http'}://{host.name}:9090/metrics"
        return self.site.app.run(f"{SCRAPE} {url} \"$KV739_CA\" '{self.token}'").stdout

    def add_token(self, name: str, role: str) -> str:
        return json.loads(self.site.kv739("--json", "token", "add", name, "--role", role)
                          .stdout)["token"]


class Life(HostsCase):
    HOSTS = 10

    def start_program(self) -> None:
        prefix = self.site.prefix
        source = fixture.ROOT / "tests/integration/hosts/separate_hosts_program.c"
        self.site.app.run(
            f"cc -Wall -Wextra -Werror {source}"
            f" -o program -pthread -I{prefix}/include -L$LD_LIBRARY_PATH -l739kv")
        self.program = subprocess.Popen(
            self.site.app.command(f"exec ./program {CLUSTER_FILE}"), env=self.site.environment,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.addCleanup(self.program.communicate)

    def call(self, verb: str, server: str = "-", flag: int = 0) -> None:
        began = time.monotonic()
        print(verb, server, flag, file=self.program.stdin)
        self.assertTrue(select.select([self.program.stdout], [], [], fixture.TIMEOUT_S)[0], verb)
        self.assertEqual(self.program.stdout.readline().strip(), "0", (verb, server))
        print(f"{verb} {server} {flag}: {time.monotonic() - began:.1f} s", flush=True)

    def live(self, per_host: int) -> None:
        site = self.site
        old, new = ([f"db{host}:{50051 + n}" for host in hosts for n in range(per_host)]
                    for hosts in (range(1, 6), range(6, 11)))
        self.start_cluster(self.set_up_all(old))
        if self.tls:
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
        self.start_cluster(hosts)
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
        for host in hosts:
            self.assertEqual(host.stop_service(), 0)

    def test_one_server_on_each_host(self) -> None:
        self.live(1)

    def test_tls(self) -> None:
        self.use_tls()
        self.live(1)

    def test_three_servers_on_each_host(self) -> None:
        self.live(3)


class Readme(HostsCase):
    """Types the README's block for three hosts. The hosts have neither apt nor systemd, so:

    - `apt install` only checks the names of the packages and their dependencies. The programs come
      from `cmake --install`, and the settings file is the package's. cmake/package/try.sh
      installs the real packages.
    - `systemctl start` runs the unit's ExecStart with its Environment and EnvironmentFile, but as
      the test's user and without the unit's sandbox.
    """

    HOSTS = 3

    def check_packages(self, files: list[str]) -> None:
        definitions = (fixture.ROOT / "cmake/Package.cmake").read_text()
        # A dependency on another of these packages names their common version.
        needs = {name: set(re.findall(r"([\w-]+) \(>?= \$\{version\}\)", rest))
                 for name, rest in re.findall(r"(?ms)^kv739_deb\(\S+ (\S+) (.*?)\)$", definitions)}
        names = {file.removeprefix("./").removesuffix("_*.deb") for file in files}
        self.assertCountEqual(files, [f"./{name}_*.deb" for name in names])
        self.assertLessEqual({"kv739-server", "kv739"}, names)
        for name in names:
            self.assertLessEqual(needs[name], names, name)

    def type(self, host: Host, commands: str) -> None:
        for command in commands.splitlines():
            if command.startswith("apt install "):
                self.check_packages(command.split()[2:])
            elif command == "systemctl start --no-block kv739d":
                host.run(f"test -e {unit_value('ConditionPathExists')}")
                host.start_service()
            else:
                self.assertNotRegex(command, r"\b(apt|apt-get|dpkg|systemctl)\b")
                host.run(command)

    def test_from_the_packages_to_a_put(self) -> None:
        ((on_each, on_one),) = re.findall(
            r"```sh\n# On each host:\n(.*?)# Then on any one of them:\n(.*?)```",
            (fixture.ROOT / "README.md").read_text(), re.DOTALL)
        db1, db2, db3 = (self.site.hosts[f"db{n}"] for n in (1, 2, 3))
        for host in (db1, db2, db3):
            self.type(host, on_each)
        self.type(db3, on_one)
        # The README promises that the cluster survives the loss of a host.
        db3.lose_power()
        for host in (db1, db2):
            self.assertEqual(host.run("kv739 get greeting").stdout.strip(), "hello")


class Rules(HostsCase):
    HOSTS = 4
    SERVERS = ["db1:50051", "db2:50051", "db3:50051"]

    def refused(self, text: str, *arguments: str) -> None:
        result = self.site.kv739(*arguments, may_fail=True)
        self.assertNotEqual(result.returncode, 0, result)
        self.assertIn(text, result.stdout)

    def test_a_start_needs_the_permission_of_a_stop(self) -> None:
        self.use_tls()
        self.start_cluster(self.set_up_all(self.SERVERS))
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
        for server in self.SERVERS:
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

    def test_the_service_without_the_recipe(self) -> None:
        site = self.site
        db1, db2, db3 = self.set_up_all(self.SERVERS)
        db1.run(f"rm {VARIABLES}")
        db2.write(SETTINGS, "")
        self.start_cluster([db1, db2, db3])
        # The service ends with its server, so systemd can start it again.
        site.kv739("server", "kill", "db1:50051")
        self.assertEqual(db1.service.wait(fixture.TIMEOUT_S), 1)
        self.refused("KV739_SUPERVISE=1", "server", "start", "db1:50051")
        db1.start_service()
        self.wait_until_healthy()
        # By default, only the server's own host may stop and start it.
        db2.run("kv739 server stop db2:50051")
        self.refused("allow_remote_admin", "server", "start", "db2:50051")
        self.assertRegex(site.kv739("status", may_fail=True).stdout,
                         "db2:50051.*connection refused")
        db2.run("kv739 server start db2:50051")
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
        # A new host waits even without the recipe.
        db4 = site.hosts["db4"]
        self.set_up(db4, [*self.SERVERS, "db4:50051"])
        db4.run(f"rm {VARIABLES}")
        db4.start_service()
        db4.service.says("it waits for")
        site.kv739("member", "add", "db4:50051")
        site.kv739("server", "stop", "db4:50051")
        self.assertEqual(db4.service.wait(fixture.TIMEOUT_S), 0)

    def test_only_a_supervisor_or_the_service_waits_to_be_added(self) -> None:
        site = self.site
        self.start_cluster(self.set_up_all(self.SERVERS))
        db4 = site.hosts["db4"]
        db4.run(recipe())

        def kv739d(arguments: str) -> fixture.Process:
            return site.spawn(db4.command(f"exec kv739d --settings {SETTINGS} {arguments}"))
        for ports in ((50051, 50052), (50051,)):
            db4.write(CLUSTER_FILE, "\n".join(
                ["hash_tags=on", *self.SERVERS, *(f"db4:{port}" for port in ports)]))
            process = kv739d(f"--cluster {CLUSTER_FILE} --listen auto --data auto{len(ports)}")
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
        hosts = self.set_up_all(self.SERVERS)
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
