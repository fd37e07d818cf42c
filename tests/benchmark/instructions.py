#!/usr/bin/python3
"""Counts the instructions of a put and a get with callgrind, in batches of 200.

A count includes five servers and the client, but neither the kernel nor flushes and compactions. It
depends on the compiler and the libraries, but little on the machine's speed. The exit status is 1
if one is too far above the baseline.
"""

import argparse
import json
import sys
from pathlib import Path

import fixture

TOLERANCE = 0.02
BASELINE = Path(__file__).with_name("instructions.json")
BATCH = 200  # as in batch_client.cc
BATCHES = {"put": 150, "get": 200}
# A get is cheap, so periodic work shows in its count. The lowest of several is used.
RUNS = {"put": 1, "get": 4}
FIRST_BATCHES = 50  # write each key once
# Little work may depend on the time: ticks are rare, and there are no snapshots.
SETTINGS = "raft: {tick_ms: 500}\nsnapshot: {entries: 1000000}\n"
CALLGRIND = ["valgrind", "--quiet", "--tool=callgrind"]


def take_count(cluster):
    """Sums and deletes the files that callgrind has written."""
    total = 0
    for file in cluster.home.glob("callgrind.out.*"):
        lines = file.read_text().splitlines()
        total += sum(int(line.split()[1]) for line in lines if line.startswith("totals:"))
        if lines:
            file.unlink()
    return total


def run(cluster, command):
    ran = cluster.call(command)
    fixture.check(ran.returncode == 0, ran)


def control_servers(cluster, option):
    for server in cluster.servers.values():
        run(cluster, ["callgrind_control", option, str(server.pid)])


def count_run(cluster, command):
    """Returns the instructions of the servers and of the client."""
    control_servers(cluster, "--zero")
    run(cluster, [*CALLGRIND, *command])
    of_client = take_count(cluster)
    control_servers(cluster, "--dump")
    return take_count(cluster), of_client


def count(cluster, client, workload):
    """Subtracts a short run from a long one, which removes the cost of starting the client."""
    counts = []
    for batches in (1, 1 + BATCHES[workload]):
        command = [client, workload, str(batches)]
        runs = [count_run(cluster, command) for _ in range(RUNS[workload])]
        counts.append(map(min, zip(*runs)))
    return [round((long - short) / BATCHES[workload] / BATCH) for short, long in zip(*counts)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="make the counts the baseline")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD,
                        help="of the servers and the library (%(default)s)")
    options = parser.parse_args()
    client = fixture.DEFAULT_BUILD / "tests/benchmark/batch_client"
    with fixture.Cluster(options.build) as cluster:
        cluster.configure()
        cluster.settings.write_text(SETTINGS)
        for address in cluster.addresses:
            cluster.servers[address] = cluster.spawn(
                [*CALLGRIND, "--instr-atstart=no", "kv739d", "--cluster", cluster.config,
                 "--listen", address, "--data", cluster.data(address),
                 "--settings", cluster.settings])
        cluster.wait_until_ready()
        run(cluster, [client, "put", str(FIRST_BATCHES)])
        control_servers(cluster, "--instr=on")
        counts = {workload: count(cluster, client, workload) for workload in BATCHES}
    totals = {workload: sum(parts) for workload, parts in counts.items()}
    if options.update:
        BASELINE.write_text(json.dumps(totals) + "\n")
    baseline = json.loads(BASELINE.read_text())
    changes = {workload: total / baseline[workload] - 1 for workload, total in totals.items()}
    for workload, (of_servers, of_client) in counts.items():
        print(f"{workload}: {totals[workload]:,} instructions ({of_servers:,} in the servers, "
              f"{of_client:,} in the client), {100 * changes[workload]:+.1f} % from the baseline")
    return 1 if max(changes.values()) > TOLERANCE else 0


if __name__ == "__main__":
    sys.exit(main())
