#!/usr/bin/python3
"""The time that one server needs to move due jobs of 1 kB in one script, beside Valkey's.

Needs `./run install compare`. Both sync before they reply. Prints a Markdown table.
"""

import argparse
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))
sys.dont_write_bytecode = True

import fixture  # noqa: E402
import resp  # noqa: E402
from backlog import MOVE, add_due_jobs  # noqa: E402
from job_queues import Store, kv739, valkey  # noqa: E402


def measure(store: Store, jobs: int) -> tuple[float, float]:
    """Seconds of CPU, and elapsed, until the jobs can be read in their new place."""
    with resp.Connection(store.ports[0]) as client:
        add_due_jobs(client, "due", jobs)
        while store.cpu_us_of([("BLPOP", "idle", 1)]) > 100_000:
            pass  # it still compacts what was loaded
        start, cpu = time.monotonic(), store.cpu_us()
        moved = client.call("EVAL", MOVE, 2, "due", "ready"), client.call("LLEN", "ready")
        fixture.check(moved == (jobs, jobs), moved)
        return (store.cpu_us() - cpu) / 1e6, time.monotonic() - start


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("jobs", type=int, nargs="*", default=[10_000, 100_000])
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    options = parser.parse_args()
    print("| due jobs | kv739: CPU | elapsed | Valkey: CPU | elapsed |\n|---|---|---|---|---|")
    for jobs in options.jobs:
        seconds: list[float] = []
        for start in (kv739, valkey):
            with start(options, 1) as store:
                seconds += measure(store, jobs)
        print(f"| {jobs:,} |", " | ".join(f"{one:.2g} s" for one in seconds), "|", flush=True)


if __name__ == "__main__":
    main()
