#!/usr/bin/python3
"""Clusters that start with groups of three, grow, and change their group size."""

import concurrent.futures
import contextlib
import json
import shutil
import signal
import threading
import urllib.request
from collections.abc import Iterator

import fixture
from fixture import wait_for

SETTINGS = """\
membership.calm_s: 1
storage.wal_segment_bytes: 8MiB
"""


class GroupsOfThree(fixture.Case):
    def start(self, listed: int, later: int = 0, header: str = "", settings: str = "") -> None:
        cluster = self.cluster
        cluster.configure(listed + later)
        self.lines = cluster.config.read_text().splitlines(keepends=True)
        cluster.config.write_text(header + "".join(self.lines[:listed]))
        cluster.settings.write_text(SETTINGS + settings)
        for server in range(listed):
            cluster.launch(server)
        cluster.wait_until_ready()

    def join(self, *servers: int) -> None:
        cluster = self.cluster
        for server in servers:
            address, metrics, http = (word.split("=")[-1] for word in self.lines[server].split())
            cluster.servers[address] = cluster.spawn(
                ["kv739d", "--cluster", cluster.config, "--listen", address, "--join",
                 "--data", cluster.data(server), "--settings", cluster.settings,
                 "--metrics-port", metrics, "--http-port", http], address)
            cluster.servers[address].says("joined the cluster")

    def wait_for_shape(self, voters: list[int], spares: int) -> None:
        """Also waits until the slots are balanced."""
        def reached() -> bool:
            status = self.cluster.status()
            groups = status.get("groups", [])
            return ([len(group["members"]) for group in groups] == voters
                    and not status["changes"] and not status["moves"]
                    and all(group["slots"] > 0.9 * 4096 / len(groups) for group in groups)
                    and sum(one["state"] == "spare" for one in status["servers"]) == spares)
        wait_for(f"groups of {voters} and {spares} spares", reached)

    @contextlib.contextmanager
    def writes(self) -> Iterator[None]:
        """No write may fail, and each is there afterwards."""
        stop = threading.Event()

        def write() -> list[str]:
            keys: list[str] = []
            while not keys or not stop.wait(0.1):
                keys.append(f"key{len(keys)}")
                self.cluster.kv739("--timeout", "60000", "put", keys[-1], "value")
            return keys
        with concurrent.futures.ThreadPoolExecutor() as pool:
            written = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
        for key in written.result():
            self.assertEqual(self.cluster.kv739("get", key).stdout.strip(), "value")

    def size(self, *arguments: str, exit_status: int = 0):
        result = self.cluster.kv739("--json", "group", "size", *arguments, may_fail=True)
        self.assertEqual(result.returncode, exit_status, result)
        return json.loads(result.stdout)

    def test_nine_servers_start_as_three_groups(self) -> None:
        self.start(9, header="group_size=3\n")
        status = self.cluster.status()
        self.assertEqual(status["group_size"], 3)
        self.assertEqual([(len(group["members"]), group["can_lose"]) for group in status["groups"]],
                         [(3, 1)] * 3)
        with urllib.request.urlopen(
                f"http://127.0.0.1:{self.cluster.metrics_ports[0]}/metrics") as page:
            self.assertIn("\nkv739_cluster_group_size 3\n", page.read().decode())
        self.assertIn("group_size=3\n", self.cluster.kv739("member", "file").stdout)
        self.assertEqual(self.size("5", "--dry-run", exit_status=1)["missing_servers"], 6)
        self.assertEqual(self.size(), {"group_size": 3, "groups": []})

    def test_three_grow_to_six_and_a_seventh_replaces_a_voter(self) -> None:
        self.start(3, later=4, header="group_size=3\n", settings="membership.replace_after_s: 5\n")
        with self.writes():
            self.join(3, 4)
            self.wait_for_shape([3], spares=2)
            self.join(5)
            leader = wait_for("a leader", self.cluster.leaders)[0]
            self.cluster.kill(leader)
            self.cluster.launch(leader)
            self.wait_for_shape([3, 3], spares=0)
            self.join(6)
            self.wait_for_shape([3, 3], spares=1)
            self.cluster.kill(4)
            self.wait_for_shape([3, 3], spares=0)

    def test_shrinking_keeps_no_voter_that_hangs(self) -> None:
        self.start(5)
        self.wait_for_shape([5], spares=0)

        def kept() -> list[str]:
            return self.size("3", "--dry-run")["groups"][0]["after"]
        leader = self.cluster.status()["groups"][0]["leader"]
        hung = next(server for server in kept() if server != leader)
        self.cluster.servers[hung].send_signal(signal.SIGSTOP)
        # Its connections would end only after 13 s.
        fixture.wait_for("a plan without it", lambda: hung not in kept(), timeout_s=10)

    def test_ten_servers_go_from_five_to_three(self) -> None:
        self.start(9, later=1)
        self.assertRegex(self.cluster.kv739("status").stdout.replace("\n", " "),
                         "1 more server would form another group, or group_size=3 .* 3 groups")
        self.join(9)
        self.wait_for_shape([5, 5], spares=0)
        with self.writes():
            self.assertEqual([len(group["after"]) for group in self.size("3")["groups"]], [3, 3])
            self.wait_for_shape([3, 3, 3], spares=1)
            # The cluster file still has the old size.
            self.cluster.kill(0)
            shutil.rmtree(self.cluster.data(0))
            self.cluster.launch(0).says("joined the cluster")
            self.wait_for_shape([3, 3, 3], spares=1)
            self.assertEqual(self.size("5", exit_status=1)["missing_servers"], 5)
        self.assertEqual([group["voters"] for group in self.size()["groups"]], [4, 3, 3])


if __name__ == "__main__":
    fixture.run_tests()
