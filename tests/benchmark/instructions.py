#!/usr/bin/python3
"""Counts the instructions of a put, a get and four Redis commands with callgrind.

Puts and gets go in batches of 200, and Redis commands through 50 connections to the leader.
A count includes five servers and the client (request_path.cc), but not sockets, the kernel, flushes
or compactions. It depends on the compiler and the libraries, but not on the machine's speed or
load. The exit status is 1 if one is too far above the baseline.
"""

import argparse
import json
import sys
from pathlib import Path

import fixture

TOLERANCE = 0.02
BASELINE = Path(__file__).with_name("instructions.json")
# The requests of each workload are too few for a snapshot.
REQUESTS = {"put": 6000, "get": 6000, "LPUSH": 2000, "HGET": 2000, "ZADD": 1000, "EVAL": 2000}


def count(build, workload):
    with fixture.Sandbox() as sandbox:
        profile = sandbox.home / "callgrind.out"
        ran = sandbox.call(
            ["valgrind", "--quiet", "--tool=callgrind", "--toggle-collect=*::CountedRequests(*)",
             f"--callgrind-out-file={profile}", build.resolve() / "tests/benchmark/request_path",
             workload, str(REQUESTS[workload]), sandbox.home], timeout_s=1800)
        fixture.check(ran.returncode == 0, ran)
        total = int(profile.read_text().split("\ntotals:")[1].split()[0])
    fixture.check(total > 0, "callgrind did not find the function CountedRequests")
    return round(total / REQUESTS[workload])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="make the counts the baseline")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD, help="(%(default)s)")
    options = parser.parse_args()
    counts = {workload: count(options.build, workload) for workload in REQUESTS}
    if options.update:
        BASELINE.write_text(json.dumps(counts) + "\n")
    baseline = json.loads(BASELINE.read_text())
    changes = {workload: total / baseline[workload] - 1 for workload, total in counts.items()}
    for workload, total in counts.items():
        print(f"{workload}: {total:,} instructions, "
              f"{100 * changes[workload]:+.1f} % from the baseline")
    return 1 if max(changes.values()) > TOLERANCE else 0


if __name__ == "__main__":
    sys.exit(main())
