#!/usr/bin/python3
"""Reads all keys at one instant while 64 clients write, in turn with etcd, on five servers each.

kv739 runs `scan`, and for comparison `scan --loose`. etcd runs `etcdctl get --prefix`,
which reads one revision. The writers' p99 is measured in periods of --seconds, and the table has
the worst period during a read. The last row of kv739 has a client that opens views without rest.

Prints a Markdown table of the median (lowest-highest) of the rounds.
"""

import argparse
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from fixture import ROOT, check
from ranges import System, Table, etcd_cluster, kv739_cluster, new_table, show

WRITERS = ["--workload", "put", "--mode", "unary", "--in-flight", "64"]


def timed(command: list[str], text: bytes, times: int) -> float:
    """The seconds until the command has ended. Its output must have `text` that many times."""
    start = time.monotonic()
    ran = subprocess.run(command, capture_output=True, check=False)
    seconds = time.monotonic() - start
    check(ran.returncode == 0 and ran.stdout.count(text) >= times, (command, ran.stderr))
    return seconds


def measure(system: System, row: dict[str, list[float]], command: list[str] | None) -> None:
    """Repeats the command during the first period, and writes until its last run has ended."""
    keys = system.options.keys

    def repeat(until: float) -> list[float]:
        time.sleep(system.options.warmup)
        runs = []
        while command and time.monotonic() < until:
            runs.append(timed(command, b"bench", 1 if "--limit" in command else keys))
        return runs

    with ThreadPoolExecutor() as pool:
        reads = pool.submit(
            repeat, time.monotonic() + system.options.warmup + system.options.seconds)
        periods = [system.measure(keys, *WRITERS)]
        while not reads.done():
            periods.append(system.measure(keys, *WRITERS, warmup=False))
    if runs := reads.result():
        row["read, s"].append(sum(runs) / len(runs))
    row["puts per s"].append(periods[0]["ops_per_second"])
    row["put p99, ms"].append(max(period["p99_ms"] for period in periods))


def measure_all(system: System, table: Table, commands: dict[str, list[str] | None]) -> None:
    system.load(system.options.keys)
    system.wait_until_idle()
    for _ in range(system.options.rounds):
        for name, command in commands.items():
            measure(system, table[name], command)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in (("keys", 1_000_000), ("groups", 3), ("value-size", 256), ("rounds", 3),
                          ("seconds", 5), ("warmup", 1)):
        parser.add_argument(f"--{name}", type=int, default=default, help="default: %(default)s")
    parser.add_argument("--build", type=Path, default=ROOT / "build/release")
    parser.add_argument("--settings", type=Path, help="settings file of the servers")
    options = parser.parse_args()

    table = new_table()
    with etcd_cluster(options) as system:
        get = ["etcdctl", "--endpoints", system.target[-1], "--command-timeout", "10m", "get"]
        measure_all(system, table, {"etcd, only writers": None,
                                    "etcd, one revision": [*get, "--prefix", "bench"]})
    with kv739_cluster(options, options.groups) as system:
        scan = [*system.kv739, "--timeout", "600000", "scan", "bench"]
        measure_all(system, table, {
            "kv739, only writers": None, "kv739, plain scan": [*scan, "--loose"],
            "kv739, view": scan,
            "kv739, views of one key": [*scan, "--limit", "1"]})
    table["kv739, view"]["rate of a plain scan"] = [
        plain / view for plain, view in zip(table["kv739, plain scan"]["read, s"],
                                            table["kv739, view"]["read, s"], strict=True)]
    show(f"{options.keys:,} keys", table)


if __name__ == "__main__":
    main()
