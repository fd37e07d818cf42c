#!/usr/bin/python3
"""Counts the instructions of a put and a get with callgrind, in batches of 200.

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
REQUESTS = 6000  # too few for a snapshot


def count(build, workload):
    with fixture.Sandbox() as sandbox:
        profile = sandbox.home / "callgrind.out"
        ran = sandbox.call(
            ["valgrind", "--quiet", "--tool=callgrind", "--toggle-collect=*::CountedRequests(*)",
             f"--callgrind-out-file={profile}", build.resolve() / "tests/benchmark/request_path",
             workload, str(REQUESTS), sandbox.home], timeout_s=1800)
        fixture.check(ran.returncode == 0, ran)
        total = int(profile.read_text().split("\ntotals:")[1].split()[0])
    fixture.check(total > 0, "callgrind did not find the function CountedRequests")
    return round(total / REQUESTS)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="make the counts the baseline")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD, help="(%(default)s)")
    options = parser.parse_args()
    counts = {workload: count(options.build, workload) for workload in ("put", "get")}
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
