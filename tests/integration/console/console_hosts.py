#!/usr/bin/python3
"""The console of six servers in groups of three, in a browser on their host and on another."""

import re
import shutil

import fixture

PAGE = fixture.ROOT / "docs/operating/console.md"
SERVERS_HOST, OPERATORS_HOST = "10.0.0.1", "10.0.0.2"


class ConsoleCase(fixture.Case):
    def setUp(self) -> None:
        self.url = f"http://{SERVERS_HOST}:8080"
        self.redis = ["redis-cli", "-h", SERVERS_HOST]
        self.sign_in: list[str] = []
        holder = self.cluster.spawn(
            ["unshare", "-n", "sh", "-c", "echo ready; exec sleep infinity"])
        self.there = f"nsenter -n -t {holder.says('ready').pid}"
        self.shell(f"ip link add here type veth peer name there netns {holder.pid}")
        for prefix, link, host in ("", "here", SERVERS_HOST), (self.there, "there", OPERATORS_HOST):
            self.shell(f"{prefix} ip address add {host}/24 dev {link};"
                       f" {prefix} ip link set {link} up; {prefix} ip link set lo up")
        self.cluster.configure([f"{SERVERS_HOST}:{50051 + n}" for n in range(6)])
        self.cluster.config.write_text("group_size=3\n" + self.cluster.config.read_text())
        self.cluster.settings.write_text("redis.enabled: true\n")

    def shell(self, script: str) -> str:
        result = self.cluster.call(["sh", "-ec", script])
        self.assertEqual(result.returncode, 0, result)
        return result.stdout

    def need(self, *programs: str) -> None:
        for program in programs:
            if not shutil.which(program):
                self.skipTest(f"{program} is not installed")

    def start_with_tls(self) -> None:
        """Starts the servers, and follows the manual's steps for signing in from another host."""
        self.shell("kv739 cert cluster cluster.pem")
        self.cluster.start()

        steps = PAGE.read_text().split("### From another host")[1]
        add_token, trust_ca = re.findall(r"(?s)```sh\n(.*?)```", steps)
        self.sign_in = ["operator", self.shell(add_token).strip()]
        self.shell(trust_ca)
        self.cluster.environment["NODE_EXTRA_CA_CERTS"] = "ca.crt"
        self.redis += ["--tls", "--cacert", "ca.crt", "--pass", self.sign_in[1]]
        url = re.findall(r"`(https://\S+)/`", steps)[0]
        self.url = url.replace("db1.example.com", SERVERS_HOST)

    def store_collections(self) -> None:
        commands = ["hset w/user name Bob mail b@x", "rpush w/list a b",
                    "sadd w/set " + " ".join(f"m{n}" for n in range(3000)),
                    "hset w/hash " + " ".join(f"f{n} 12345678" for n in range(3000)),
                    *(f"hset w/large f{n} {'x' * 4000}" for n in range(300))]
        replies = self.cluster.call(self.redis, "\n".join(commands) + "\n")
        self.assertEqual(replies.stdout.split(), ["2", "2", "3000", "3000"] + ["1"] * 300, replies)
        self.cluster.kv739("namespace", "add", "brief", "--prefix", "brief/", "--ttl", "90m")

    def browse(self, host: str, *steps: str) -> None:
        result = self.cluster.call(
            [*host.split(), "node", fixture.ROOT / "tests/integration/console/console.mjs",
             self.url, *self.sign_in, *steps], timeout_s=500)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def use_console(self, host: str) -> None:
        """`host` is the prefix of commands on the browser's host."""
        self.store_collections()
        self.browse(host, "careful-editing", "balancing")
        # The group without the console's server loses its majority.
        groups = [[member["server"] for member in group["members"]]
                  for group in self.cluster.status()["groups"]]
        lost = next(group for group in groups if self.cluster.address(0) not in group)[1:]
        self.cluster.kill(*lost)
        self.browse(host, "outage", *lost)


class SameHost(ConsoleCase):
    def test_without_tls(self) -> None:
        self.need("chromedriver")
        with self.cluster.settings.open("a") as settings:
            settings.write("tls.mode: off\n")
        self.cluster.start()
        self.use_console("")


class OtherHost(ConsoleCase):
    def test_with_tls(self) -> None:
        self.need("chromedriver", "certutil")
        self.start_with_tls()
        self.use_console(self.there)


class Firefox(ConsoleCase):
    def test_from_another_host_with_tls(self) -> None:
        self.need("firefox-esr", "geckodriver", "certutil")
        self.start_with_tls()
        # This is what importing the CA in the settings of Firefox does.
        self.shell("mkdir profile; certutil -d sql:profile -A -t C,, -n kv739 -i ca.crt")
        self.cluster.environment["KV739_FIREFOX_PROFILE"] = str(self.home / "profile")
        self.use_console(self.there)


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
