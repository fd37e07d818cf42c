#!/usr/bin/python3
"""Compares kv739 with Valkey or etcd on the kinds of work that users do.

Each row runs the same work on kv739 and on one peer in turn. Its ratio is the median of the rounds,
and says how many times as fast kv739 is: above 1 it is ahead, also where latencies are compared.
Settings are the defaults unless the row says otherwise. Valkey has `appendfsync always`. With five
servers, its writes wait for two replicas, except in an import.

Ratios need a quiet machine. On a busy one, pass --cpu. It needs the target wide_driver, and
`./run install compare`. It exits with status 1 if a ratio is below its limit.
"""

import argparse
import contextlib
import dataclasses
import functools
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import fixture
from wide_systems import Etcd, Figures, Kv739, Row, System, Valkey, children_cpu

classic = functools.partial(Row, interface="classic")
listing = functools.partial(Row, peer="etcd", apart="lists")
ten_groups = functools.partial(Row, peer="etcd", groups=10, sorted=True, keys=100_000)
pipelines = functools.partial(Row, "command", servers=1, interface="redis", threads=4, batch=64,
                              keys=100_000)
million = functools.partial(Row, keys=10**6, scattered=1, batch=100, threads=4, apart="million")
large = functools.partial(Row, size=102_400, keys=500, threads=8, apart="large")
ROWS = {
    "get-1": classic("get", by="p50", target=0.25),
    "put-1": classic("put", by="p50", target=1.5),
    "get-8": classic("get", processes=8, target=0.35),
    "put-8": classic("put", processes=8, target=2.1),
    "mix-8": classic("mix", reads=95, processes=8, target=0.8),
    "mix-64": Row("mix", reads=95, threads=64, target=2),
    "hot-update-p99": Row("update", keys=1, threads=16, by="p99", target=2),
    "python-get-many": Row("get-many", interface="python", batch=100, target=0.6),
    "redis-get": Row("get", interface="redis", threads=16, target=0.45),
    "event-p99": Row("event", peer="etcd", keys=100, pause=2000, by="p99", target=1.5),
    "import": Row("import", keys=100_000, target=1),
    "get-8-lease": classic("get", processes=8, settings="raft: {read_leases: true}", target=0.7),
    "list-prefix": listing("scan", keys=100, others=100_000, target=2),
    "range": listing("range", keys=100_000, batch=100, target=2),
    "count": listing("count", keys=100_000, target=0.4),
    "range-10-groups": ten_groups("range", batch=100, target=1),
    "txn-10-groups": ten_groups("update", batch=10, threads=8, target=0.8),
    "redis-get-pipe": pipelines(command="GET|key:#", reads=100, fill="MSET/key:#|@", target=0.6),
    "redis-hset-pipe": pipelines(command="HSET|hash|field:#|@", fill="HSET|hash/field:#|@",
                                 target=0.25),
    "redis-zadd-pipe": pipelines(command="ZADD|sorted|#|member:#", fill="ZADD|sorted/#|member:#",
                                 target=0.18),
    "get-many": million("get-many", target=0.6),
    "put-many": million("put-many", target=1.2),
    "get-100k": large("get", target=0.7),
    "put-100k": large("put", target=1.6),
    "restore": Row("restore", peer="etcd", keys=300_000, size=256, target=1.7),
}
PEERS: dict[str, type[System]] = {"valkey": Valkey, "etcd": Etcd}
Rounds = list[list[Figures]]  # for each round, those of kv739 and of the peer


class Clusters(contextlib.ExitStack):
    """Keeps the systems for the next row, if that needs the same ones."""

    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__()
        self.options = options
        self.shape: object = None
        self.systems: dict[type[System], System] = {}

    def close(self) -> None:
        super().close()
        self.systems = {}

    def pair(self, row: Row) -> Iterator[System]:
        shape = row.servers, row.groups, row.sorted, row.settings, row.apart
        if shape != self.shape:
            self.close()
            self.shape = shape
        for kind in Kv739, PEERS[row.peer]:
            if kind not in self.systems:
                self.systems[kind] = self.enter_context(kind.running(self.options, row))
            yield self.systems[kind]


def compare(clusters: Clusters, row: Row) -> Rounds:
    options = clusters.options
    if row.work == "restore":
        clusters.close()
        return compare_restores(options, row)
    pair = list(clusters.pair(row))
    for system in pair:
        system.load(row)
    for system in pair:
        system.settle()
    with contextlib.ExitStack() as stack:
        steps = [stack.enter_context(system.clients(row)) for system in pair]
        for step in steps:
            step(options.seconds / 4)
        return [[step(options.seconds) for step in steps] for _ in range(options.rounds)]


def compare_restores(options: argparse.Namespace, row: Row) -> Rounds:
    """From a backup to a new cluster that serves all keys, with the start of its servers."""

    def restore(kind: type[System], backup: Path) -> Figures:
        began, before = time.monotonic(), children_cpu()
        with kind.running(options, row, backup) as system:
            figures = {"rate": row.keys / (time.monotonic() - began),
                       "servers": system.cpu() / row.keys * 1e6,
                       "clients": (children_cpu() - before) / row.keys * 1e6}
            with system.clients(dataclasses.replace(row, work="get")) as check_some_keys:
                check_some_keys(0.05)
            return figures

    with tempfile.TemporaryDirectory(prefix="kv739-") as directory:
        backups = {kind: Path(directory, kind.__name__) for kind in (Kv739, Etcd)}
        for kind, backup in backups.items():
            with kind.running(options, row) as system:
                system.load(row)
                system.save(backup)
        return [[restore(*one) for one in backups.items()] for _ in range(min(options.rounds, 3))]


def ratio(ours: Figures, theirs: Figures, by: str) -> float:
    if by == "cpu":
        return (theirs["servers"] + theirs["clients"]) / (ours["servers"] + ours["clients"])
    return ours["rate"] / theirs["rate"] if by == "rate" else theirs[by] / ours[by]


def print_row(name: str, row: Row, rounds: Rounds, by_cpu: bool) -> float:
    """Returns the row's ratio."""
    ratios = sorted(ratio(ours, theirs, "cpu" if by_cpu else row.by) for ours, theirs in rounds)
    middle = statistics.median(ratios)
    sides = [{field: statistics.median(one[field] for one in side) for field in side[0]}
             for side in zip(*rounds)]
    unit = "/s" if row.by == "rate" else f" µs {row.by}"
    cells = [name, row.peer, f"{middle:.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})",
             *(f"{side[row.by]:,.0f}{unit}" for side in sides),
             *(f"{side['servers']:,.1f} + {side['clients']:,.1f}" for side in sides)]
    print("|", " | ".join(cells), "|", flush=True)
    return middle


def parse_options() -> argparse.Namespace:
    def path(text: str) -> Path:
        return Path(text).resolve(strict=True)

    def limits(text: str) -> dict[str, float]:
        return {name: float(limit) for name, limit in (one.split("=") for one in text.split(","))}

    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=lambda text: text.split(","),
                        help=f"of {', '.join(ROWS)} (default: all, or those of --at-least)")
    parser.add_argument("--at-least", type=limits, default={}, metavar="ROW=RATIO,...")
    parser.add_argument("--targets", action="store_true", help="each row's target is its limit")
    parser.add_argument("--cpu", action="store_true", help="compare the CPU time of an operation")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=0.7, help="of each round")
    parser.add_argument("--keys", type=int, help="at most this many in each row, for a quick look")
    parser.add_argument("--settings", default="", metavar="YAML", help="of kv739's servers")
    parser.add_argument("--build", type=path, default=fixture.DEFAULT_BUILD,
                        help="the build that has wide_driver, and that is measured")
    parser.add_argument("--installed", type=path, metavar="DIR",
                        help="measure the programs in DIR/bin and the library in DIR/lib instead")
    parser.add_argument("--module", type=path, default=fixture.ROOT / "client/python",
                        metavar="DIR", help="where the Python module of that library is")
    parser.add_argument("--peers", type=path, action="append", default=[], metavar="DIR",
                        help="look here first for etcd, etcdctl and valkey-server")
    try:
        options = parser.parse_args()
    except FileNotFoundError as error:
        parser.error(str(error))
    names = [*(options.rows or options.at_least or ROWS), *options.at_least]
    if unknown := set(names) - set(ROWS):
        parser.error(f"no such row: {', '.join(sorted(unknown))}")
    options.rows = list(dict.fromkeys(names))
    return options


def main() -> None:
    options = parse_options()
    fixture.enter_private_network()
    print("| row | peer | ratio (range) | kv739 | peer | CPU of servers + clients, µs: kv739 "
          "| peer |\n" + "|---" * 7 + "|")
    low = []
    with Clusters(options) as clusters:
        for name in options.rows:
            row = ROWS[name]
            most = options.keys or sys.maxsize
            row = dataclasses.replace(row, settings=row.settings or options.settings,
                                      keys=min(row.keys, most), others=min(row.others, most))
            reached = print_row(name, row, compare(clusters, row), options.cpu)
            limit = options.at_least.get(name, row.target if options.targets else 0)
            if reached < limit:
                low.append(f"{name} {reached:.2f} < {limit:.2f}")
    if low:
        sys.exit("below their limits: " + "; ".join(low))


if __name__ == "__main__":
    main()
