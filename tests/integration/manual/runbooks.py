#!/usr/bin/python3
"""Loses servers, and recovers the cluster with the commands of docs/operating/runbooks.md.

The blocks of the page run as printed, and their output is compared as in recipes.py.
The exit status is 0 if all cases pass, 1 if one fails, and 77 if there is no private network.
"""

import argparse
import json
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import fixture
import recipes
from fixture import check as expect

PAGE = fixture.ROOT / "docs/operating/runbooks.md"
SERVERS = [f"localhost:{port}" for port in range(50051, 50061)]
RECOVERY_GOAL_S = 60
WAIT_S = 180  # five spares form a group after a minute


def steps_of(heading: str) -> list[recipes.Step]:
    text = PAGE.read_text()
    section = re.search(f"^### {heading}\n.*?(?=^#+ |\\Z)", text, re.MULTILINE | re.DOTALL)
    expect(section, f"{PAGE} has no section {heading}")
    # The empty lines keep the page's line numbers.
    return recipes.parse_page("\n" * text.count("\n", 0, section.start()) + section[0])


class Cluster(fixture.Cluster):
    """Adds an operator's shell in the cluster's directory."""

    def create(self, servers: list[str]) -> None:
        self.configure(servers)
        self.start()

    def shell(self, command: str, text: str = "") -> recipes.Result:
        ran = self.call(["bash", "-ec", command], text, subprocess.STDOUT, WAIT_S)
        return recipes.Result(ran.returncode, ran.stdout)

    def run(self, command: str, status: int = 0, says: str = "", text: str = "") -> str:
        result = self.shell(command, text)
        expect(result.status == status and says in result.output,
               f"`{command}` should exit with {status} and say {says!r}, but exited with "
               f"{result.status}:\n{recipes.quoted(result.output)}")
        return result.output

    def run_step(self, step: recipes.Step, status: int = 0) -> None:
        problem = recipes.judge(step, recipes.Result(0, self.run(step.command, status)))
        expect(not problem, f"{PAGE}:{step.line}: {problem}")

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        fixture.wait_for(what, condition, WAIT_S)

    def write_keys(self) -> dict[str, str]:
        keys = {f"key{number}": f"value {number}" for number in range(1000)}
        lines = (json.dumps({"key": key, "value": value}) + "\n" for key, value in keys.items())
        self.run("kv739 import -", text="".join(lines))
        self.run("kv739 check")  # every replica has them now
        return keys

    def export(self, options: str = "", status: int = 0) -> list[dict[str, str]]:
        self.run(f"kv739 --connect-timeout 30000 export {options} > export.jsonl", status)
        with (self.home / "export.jsonl").open() as lines:
            records = [json.loads(line) for line in lines]
        expect(status == 0 or "error" in records.pop(), "a failed export is not marked")
        return records

    def keys(self, options: str = "", status: int = 0) -> dict[str, str]:
        return {record["key"]: record["value"] for record in self.export(options, status)}


def recover(cluster: Cluster, heading: str, apply_status: int, key: str) -> None:
    """Runs the section, and then reads `key`, which must have survived."""
    cluster.wait_until("the status advises a recovery",
                       lambda: "kv739 recover plan" in cluster.shell("kv739 status").output)
    started = time.monotonic()
    for step in steps_of(heading):
        cluster.run_step(step, apply_status if "recover apply" in step.command else 0)
    cluster.run(f"kv739 get {key}")
    seconds = time.monotonic() - started
    print(f"  served {seconds:.1f} s after the start of `recover plan`", flush=True)
    expect(seconds < RECOVERY_GOAL_S, "the recovery took too long")


def start_lost_servers(cluster: Cluster, lost: list[str], keys: dict[str, str]) -> None:
    for server in lost:
        cluster.launch(server)
    cluster.wait_until("the servers with old disks have exited",
                       lambda: all(cluster.servers[s].poll() is not None for s in lost))
    expect(cluster.keys() == keys, "the old disks have changed the keys")

    start, confirm = steps_of("Start the lost servers again")
    for server in lost:
        cluster.servers[server] = cluster.spawn(["bash", "-ec", start.command], server,
                                                SERVER=server, DATA=str(cluster.data(server)))

    def is_complete() -> bool:
        status = cluster.status()
        voters = [[member["server"] for member in group["members"] if member["place"] == "voter"]
                  for group in status["groups"]]
        return (status["verdict"] == "ok" and all(len(group) == 5 for group in voters)
                and all(any(server in group for group in voters) for server in lost))

    cluster.wait_until("the lost servers are voters, and each group has five", is_complete)
    cluster.wait_until("the cluster is confirmed to be healthy",
                       lambda: cluster.shell(confirm.command).status == 0)
    expect(cluster.keys() == keys, "the keys have changed since the recovery")


def lose_three_disks(cluster: Cluster) -> None:
    keys = cluster.write_keys()
    lost = SERVERS[2:5]
    # Only the second survivor has the last write.
    cluster.kill(SERVERS[0])
    cluster.run("kv739 put late write")
    newest = max(int(record["version"]) for record in cluster.export())
    cluster.wait_until("the survivor has the last write",
                       lambda: "late" in cluster.keys(f"--stale --server {SERVERS[1]}"))
    cluster.kill(*lost)
    cluster.launch(SERVERS[0])
    cluster.wait_until("the other survivor runs",
                       lambda: cluster.shell(f"kv739 -c {SERVERS[0]} server list").status != 3)

    recover(cluster, "Most servers of a group", 0, "late")
    keys["late"] = "write"
    expect(cluster.keys() == keys, "the recovery has changed the keys")
    cluster.run("kv739 put late again")
    keys["late"] = "again"
    expect(int(cluster.export("--prefix late")[0]["version"]) > newest, "a version went back")
    audit_log = cluster.data(SERVERS[1]) / "access.log"
    cluster.wait_until("the audit log has the recovery",
                       lambda: "become the only voter of group 0" in audit_log.read_text())
    start_lost_servers(cluster, lost, keys)


def three_disks(cluster: Cluster) -> None:
    cluster.create(SERVERS[:5])
    lose_three_disks(cluster)


def salvage(cluster: Cluster, server: str) -> str:
    """Stops the cluster, and exports the old data directory of a server that was rejected."""
    cluster.kill(*cluster.servers)
    data = cluster.data(server)
    cluster.run(f"rm -r '{data}' '{data}.lost/cluster_map'; mv '{data}.lost' '{data}'")
    cluster.launch(server)
    export = f"kv739 export --stale --server {server}"
    cluster.wait_until("the old server runs", lambda: cluster.shell(export).status != 3)
    return cluster.run(export, 4)


def lose_group(cluster: Cluster, heading: str, lost: list[str], with_backup: bool) -> None:
    cluster.create(SERVERS)
    keys = cluster.write_keys()
    survivor = next(server for server in SERVERS if server not in lost)
    kept = cluster.keys(f"--stale --server {survivor}", status=4)
    gone = next(key for key in keys if key not in kept)
    if with_backup:
        cluster.run("kv739 backup create backups/main")
    cluster.kill(*lost)

    recover(cluster, heading, 4, next(iter(kept)))
    cluster.run(f"kv739 --timeout 1000 get {gone}", 3)
    expect(re.fullmatch(r"[\d,-]+\n", cluster.run("kv739 recover open --dry-run")),
           "the closed slots are not listed")
    restore, open_empty = steps_of("Restore or open the lost slots")
    cluster.run_step(restore if with_backup else open_empty)
    expected = keys if with_backup else kept
    expect(cluster.keys() == expected, "the keys are not those that were kept or restored")
    cluster.run("kv739 recover open", says="no slots are closed")
    cluster.run(f"kv739 put {gone} again")
    start_lost_servers(cluster, lost, expected | {gone: "again"})
    expect(f'"{gone}"' in salvage(cluster, lost[0]),
           "the rejected server has deleted its keys")


def group_0(cluster: Cluster) -> None:
    lose_group(cluster, "All servers of group 0", SERVERS[:5], with_backup=False)


def other_group(cluster: Cluster) -> None:
    can_restore = "\n  restore " in cluster.run("kv739 --help")
    if not can_restore:
        print("  this kv739 has no `restore`, so the lost slots are opened empty")
    lose_group(cluster, "All servers of another group", SERVERS[5:], with_backup=can_restore)


def create_with_tls(cluster: Cluster, servers: list[str]) -> None:
    """Afterwards the operator has only a token."""
    cluster.run("kv739 cert ca && kv739 cert server localhost 127.0.0.1 ::1 && "
                "kv739 cert user root --role admin")
    cluster.settings.write_text(
        "tls: {mode: require, ca: ca.crt, certificate: localhost.crt, key: localhost.key}\n")
    cluster.environment["KV739_CA"] = str(cluster.home / "ca.crt")
    cluster.environment |= {"KV739_CERT": str(cluster.home / "root.crt"),
                            "KV739_KEY": str(cluster.home / "root.key")}
    cluster.create(servers)
    for role in ("admin", "writer"):
        cluster.run(f"kv739 token add {role} --role {role} > {role}.token")
    token = (cluster.home / "admin.token").read_text().strip()
    del cluster.environment["KV739_CERT"], cluster.environment["KV739_KEY"]
    cluster.environment["KV739_TOKEN"] = token


def tls_and_bad_plans(cluster: Cluster) -> None:
    create_with_tls(cluster, SERVERS[:5])
    plan = "kv739 recover plan localhost:{50053..50055}"
    apply = "kv739 recover apply --accept-data-loss"
    as_writer = "KV739_TOKEN=$(cat writer.token)"
    cluster.run("kv739 put first value")
    cluster.run(plan, 1, "localhost:50053")
    cluster.kill(*SERVERS[2:5])
    cluster.run("kv739 recover plan localhost:50053", 3, "localhost:50054")
    cluster.run(f"{plan} localhost:50059", 2, "localhost:50059")
    cluster.run(f"{as_writer} {plan}", 1, "admin")
    cluster.run(f"{plan} > early.txt")
    cluster.run(f"{as_writer} {apply} early.txt", 1, "admin")

    # The servers were not lost after all, and the plan becomes outdated.
    cluster.start()
    cluster.run(f"{apply} early.txt", 1, "responds")
    cluster.run("kv739 del first")
    cluster.run("kv739 check")
    cluster.kill(*SERVERS[2:5])
    cluster.run(f"{apply} early.txt", 1)
    cluster.start()

    lose_three_disks(cluster)
    cluster.run(f"sed 's/$/\\r/' plan.txt | {apply} -", says="already finished")
    cluster.run(f"{apply} early.txt", 1)

    cluster.kill(*SERVERS[2:5])
    cluster.run(f"{plan} --json > plan.json")
    result = json.loads(cluster.run(f"{apply} --json plan.json"))
    expect(result["finished"] and not result["already_finished"], f"wrong result: {result}")
    cluster.run("kv739 get late", says="again")

    cluster.kill(*cluster.servers)
    cluster.run("rm ./*.crt ./*.key ./*.crl")
    del cluster.environment["KV739_TOKEN"]
    create_with_tls(cluster, SERVERS[5:8])
    cluster.run(f"{apply} plan.txt", 1, "the plan is for cluster")


CASES = {case.__name__: case for case in (three_disks, group_0, other_group, tls_and_bad_plans)}


def run_case(name: str, build: Path) -> bool:
    fixture.enter_private_network(required=True)
    started = time.monotonic()
    with Cluster(build) as cluster:
        try:
            CASES[name](cluster)
        except (AssertionError, subprocess.TimeoutExpired) as failure:
            cluster.print_logs()
            print(f"{cluster.shell('kv739 status').output}FAILED: {name}: {failure}")
            return False
    print(f"ok: {name} ({time.monotonic() - started:.1f} s)", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", metavar="CASE",
                        help=f"{', '.join(CASES)} (default: all)")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD,
                        metavar="DIR", help="the build tree (default: build/release)")
    options = parser.parse_args()
    if unknown := set(options.cases) - set(CASES):
        parser.error(f"no such case: {', '.join(unknown)}")
    return 0 if all([run_case(name, options.build) for name in options.cases or CASES]) else 1


if __name__ == "__main__":
    sys.exit(main())
