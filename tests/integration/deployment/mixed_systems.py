#!/usr/bin/python3
"""A cluster whose servers run on this system and on another Debian, with TLS between them.

    tests/integration/deployment/mixed_systems.py TREE

TREE is from `./run try-system up`. As root.
"""

import json
import random
import re
import ssl
import sys
import urllib.request
from pathlib import Path

import fixture
from fixture import check, wait_for

SETTINGS = """
snapshot: {{entries: 50, trailing_entries: 10}}
storage: {{write_buffer_bytes: 1MiB}}
tls: {{mode: require, ca: {0}/ca.crt, certificate: {0}/127.0.0.1.crt, key: {0}/127.0.0.1.key}}
"""


class MixedCluster(fixture.Cluster):
    def __init__(self, tree):
        super().__init__(fixture.DEFAULT_BUILD)
        self.other = [fixture.ROOT / "cmake/debian_tree.sh", "run", tree]
        self.on_other = {2, 3, 4}
        self.expected = {}
        self.random = random.Random(1)
        self.configure(5, groups_per_five=2)
        # Each system verifies what the other has signed.
        certs = str(self.home / "certs")
        self.kv739("cert", "ca", "--dir", certs)
        self.other_kv739("cert", "server", "127.0.0.1", "--dir", certs)
        self.kv739("cert", "user", "ann", "--role", "admin", "--dir", certs)
        self.client_options = ["-c", str(self.config), "--ca", f"{certs}/ca.crt",
                               "--cert", f"{certs}/ann.crt", "--key", f"{certs}/ann.key"]
        self.tls = ssl.create_default_context(cafile=f"{certs}/ca.crt")
        self.tls.load_cert_chain(f"{certs}/ann.crt", f"{certs}/ann.key")
        self.settings.write_text(SETTINGS.format(certs))

    def spawn(self, command, name="", /, **variables):
        if self.addresses.index(name) in self.on_other:
            command = [*self.other, "build/release/server/kv739d", *command[1:]]
        return super().spawn(command, name, **variables)

    def other_kv739(self, *arguments):
        result = self.call([*self.other, "build/release/client/command/kv739",
                            *self.client_options, *arguments])
        check(result.returncode == 0, result)
        return result

    def write(self):
        """Enough entries for a snapshot of each group, and enough bytes for table files."""
        lines = []
        for _ in range(600):
            key = f"key{self.random.randrange(2000)}"
            self.expected[key] = self.random.randbytes(self.random.choice((10, 1000, 20000))).hex()
            lines.append(f"set {key} {self.expected[key]}\n")
        result = self.call(["kv739", *self.client_options, "shell"], "".join(lines))
        check(result.returncode == 0, result.stderr)

    def verify(self, what):
        for command in (self.kv739, self.other_kv739):
            records = map(json.loads, command("export").stdout.splitlines())
            found = {record["key"]: record["value"] for record in records if "key" in record}
            check(found == self.expected, f"{what}: {len(found)} keys of {len(self.expected)}")
        self.kv739("check")
        check(not list(self.home.glob("data/*/damaged")), f"{what}: a store was quarantined")
        print("ok:", what, flush=True)

    def lead(self, *leaders):
        for group, server in enumerate(leaders):
            self.kv739("leader", "move", str(group), self.address(server))
        check(self.leaders() == dict(enumerate(leaders)), self.leaders())

    def snapshots(self, server, direction):
        url = f"https://127.0.0.1:{self.metrics_ports[server]}/metrics"
        with urllib.request.urlopen(url, context=self.tls) as response:
            pattern = rf"^kv739_snapshots_{direction}_total\S* (\d+)"
            return sum(map(int, re.findall(pattern, response.read().decode(), re.MULTILINE)))

    def stop(self, server):
        check(self.servers.pop(self.address(server)).stop() == 0, "the server failed to stop")


def snapshots_cross(cluster):
    for leader, follower in ((0, 4), (4, 0)):
        cluster.kill(follower)
        wait_for("leaders", lambda: len(set(cluster.leaders().values()) - {follower}) > 0)
        cluster.write()
        cluster.lead(leader, leader)
        cluster.start()
        check(cluster.snapshots(leader, "sent") == cluster.snapshots(follower, "received") == 2,
              "the follower did not get both snapshots from the other system")
        cluster.verify(f"snapshots from server {leader} to server {follower}")


def slots_cross(cluster):
    cluster.kv739("rebalance", "pause")
    cluster.lead(0, 4)
    for group in ("1", "0"):
        cluster.kv739("move", "0-255", group)
        cluster.write()
        cluster.verify(f"slots moved to group {group}")
    cluster.kv739("compact")


def data_crosses(cluster):
    """Each host changes its system: in turn, and then all together after a crash."""
    for server in range(5):
        cluster.stop(server)
        cluster.on_other ^= {server}
        cluster.start()
        cluster.write()
    cluster.verify("a rolling change of systems")
    cluster.kv739("compact")
    cluster.kill(*range(5))
    cluster.on_other ^= set(range(5))
    cluster.start()
    cluster.verify("all servers back on their first system")


def backups_cross(cluster):
    for name, backs_up, restores in (("a", cluster.kv739, cluster.other_kv739),
                                     ("b", cluster.other_kv739, cluster.kv739)):
        backs_up("backup", "create", str(cluster.home / name))
        cluster.kv739("del", *list(cluster.expected)[:50])
        restores("restore", "--replace", str(cluster.home / name))
        cluster.verify(f"backup {name} restored by the other system")


def main():
    fixture.enter_private_network()
    with MixedCluster(Path(sys.argv[1]).resolve()) as cluster:
        cluster.start()
        for step in (snapshots_cross, slots_cross, data_crosses, backups_cross):
            step(cluster)


if __name__ == "__main__":
    main()
