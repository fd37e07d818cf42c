#!/usr/bin/python3
"""Compares two builds in many short pairs, each with five servers on 127.0.0.1.

Both clusters run throughout, and the one that goes first alternates, so that a change in the
machine's speed affects both alike. Each build is loaded by its own `kv739 bench`. Prints a Markdown
table of ratios, this build to the other: geometric means, with two standard errors.
"""

import argparse
import contextlib
import math
import statistics
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from ranges import ROOT, System, kv739_cluster

ROWS = ("put-threads-1", "put-threads-64", "put-async-1000", "put-unary-64",
        "get-threads-1", "get-threads-64", "get-async-1000", "get-unary-64")
COLUMNS = ("rate", "p50", "p99.9", "CPU of servers", "CPU of client")


@contextlib.contextmanager
def loaded_cluster(options: argparse.Namespace, build: Path) -> Iterator[System]:
    own = argparse.Namespace(**{**vars(options), "build": build})
    with kv739_cluster(own, groups=1) as system:
        system.load(options.keys)
        yield system


def measure(system: System, row: str) -> list[float]:
    """Returns one figure for each of COLUMNS."""
    workload, mode, in_flight = row.split("-")
    pids = ",".join(str(server.pid) for server in system.servers)
    result: dict[str, Any] = system.measure(
        system.options.keys, "--workload", workload, "--mode", mode, "--in-flight", in_flight,
        "--pid", pids)
    return [result["ops_per_second"], result["p50_ms"], result["p999_ms"],
            result["cpu"]["server_us_per_op"], result["cpu"]["client_us_per_op"]]


def cell(ratios: list[float]) -> str:
    logs = [math.log(ratio) for ratio in ratios]
    mean = math.exp(statistics.mean(logs))
    return f"{mean:.2f} ± {2 * mean * statistics.stdev(logs) / math.sqrt(len(logs)):.2f}"


def measure_pair(this: System, other: System, row: str, pair: int) -> list[list[float]]:
    """Returns the figures of this build, then those of the other."""
    order = -1 if pair % 2 else 1
    with ThreadPoolExecutor(max_workers=2 if this.options.together else 1) as pool:
        return list(pool.map(lambda system: measure(system, row), [this, other][::order]))[::order]


def compare(this: System, other: System, row: str, pairs: int) -> str:
    ours, theirs = zip(*(measure_pair(this, other, row, pair) for pair in range(pairs)))
    cells = [cell([a[column] / b[column] for a, b in zip(ours, theirs)])
             for column in range(len(COLUMNS))]
    rate = statistics.median(result[0] for result in ours)
    return f"| {row} | {rate:,.0f} | {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("other", type=Path, help="the build directory to compare with")
    parser.add_argument("rows", nargs="*", metavar="ROW", default=ROWS,
                        help=f"WORKLOAD-MODE-IN_FLIGHT of `kv739 bench` ({' '.join(ROWS)})")
    parser.add_argument("--pairs", type=int, default=20, help="for each row (%(default)s)")
    parser.add_argument("--together", action="store_true",
                        help="load both at once: steadier CPU times, but they share the cores")
    parser.add_argument("--seconds", type=float, default=0.5, help="of a turn (%(default)s)")
    parser.add_argument("--warmup", type=float, default=0.15, help="seconds before (%(default)s)")
    parser.add_argument("--keys", type=int, default=100_000, help="(%(default)s)")
    parser.add_argument("--value-size", type=int, default=256, help="bytes (%(default)s)")
    parser.add_argument("--settings", type=Path, help="a settings file for all servers")
    parser.add_argument("--build", type=Path, default=ROOT / "build/release")
    options = parser.parse_args()
    if options.pairs < 2:
        parser.error("--pairs must be at least 2")
    if malformed := [row for row in options.rows if row.count("-") != 2]:
        parser.error(f"not a row: {', '.join(malformed)}; write it like {ROWS[1]}")
    with (
        loaded_cluster(options, options.build) as this,
        loaded_cluster(options, options.other) as other,
    ):
        print(f"| row | per second | {' | '.join(COLUMNS)} |\n|{'---|' * (len(COLUMNS) + 2)}")
        for row in options.rows:
            this.wait_until_idle()
            other.wait_until_idle()
            print(compare(this, other, row, options.pairs), flush=True)


if __name__ == "__main__":
    main()
