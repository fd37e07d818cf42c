#!/usr/bin/python3
"""Compares one group with ten, with and without TLS, each on five servers of this host.

All clusters run throughout, and take turns in each round. A ratio compares a cluster with the first
one in the same round. Prints Markdown tables of the median (lowest-highest) of the rounds.
"""

import argparse
import contextlib
import re
import ssl
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import fixture
from ranges import System, new_table, show

ROWS = ("put-threads-1", "put-threads-64", "put-async-1000", "put-unary-64",
        "get-threads-1", "get-threads-64", "get-async-1000", "get-unary-64")
SHAPES = ("1", "1-tls", "10", "10-tls")


@dataclass
class Shape:
    name: str
    system: System
    cluster: fixture.Cluster

    def syncs(self) -> float:
        certs = self.cluster.home / "certs"
        context = None
        if certs.exists():
            context = ssl.create_default_context(cafile=certs / "ca.crt")
            context.load_cert_chain(certs / "bench.crt", certs / "bench.key")
        scheme = "https" if context else "http"
        pages = (urllib.request.urlopen(f"{scheme}://127.0.0.1:{port}/metrics", context=context)
                 for port in self.cluster.metrics_ports)
        return sum(float(count) for page in pages
                   for count in re.findall(rb"(?m)^kv739_wal_syncs_total\S* (\S+)", page.read()))


def packets() -> int:
    names, counts = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines()
                     if line.startswith("Tcp:"))
    return int(counts[names.index("OutSegs")])


def require_tls(cluster: fixture.Cluster) -> None:
    certs = cluster.home / "certs"
    for what in (["ca"], ["server", "127.0.0.1"], ["user", "bench", "--role", "admin"]):
        cluster.kv739("cert", *what, "--dir", str(certs))
    with cluster.settings.open("a") as settings:
        settings.write(f"\ntls: {{mode: require, ca: {certs}/ca.crt, "
                       f"certificate: {certs}/127.0.0.1.crt, key: {certs}/127.0.0.1.key}}\n")
    cluster.client_options += ["--ca", f"{certs}/ca.crt", "--cert", f"{certs}/bench.crt",
                               "--key", f"{certs}/bench.key"]


@contextlib.contextmanager
def running(options: argparse.Namespace, name: str) -> Iterator[Shape]:
    groups, *traits = name.split("-")
    build = (options.other if "other" in traits else options.build).resolve()
    with fixture.Cluster(build) as cluster:
        cluster.configure(5, int(groups))
        cluster.settings.write_text("" if "other" in traits else options.settings)
        if "tls" in traits:
            require_tls(cluster)
        cluster.start()
        command = [str(build / "client/command/kv739"), "-c", str(cluster.config)]
        system = System(options, command + cluster.client_options, [], cluster.processes)
        spread_leaders(cluster)
        system.load(options.keys)
        yield Shape(name, system, cluster)


def spread_leaders(cluster: fixture.Cluster) -> None:
    """Balancing would get there too, but takes half a minute."""
    for group in cluster.leaders():
        cluster.kv739("leader", "move", str(group), cluster.address(group % 5))


def measure(shape: Shape, row: str) -> dict[str, float]:
    options = shape.system.options
    workload, mode, in_flight = row.split("-")
    pids = ",".join(str(server.pid) for server in shape.system.servers)
    syncs, sent = shape.syncs(), packets()
    result = shape.system.measure(options.keys, "--workload", workload, "--mode", mode,
                                  "--in-flight", in_flight, "--pid", pids)
    operations = result["ops_per_second"] * (options.seconds + options.warmup)
    return {"per second": result["ops_per_second"], "p50, ms": result["p50_ms"],
            "µs of servers": result["cpu"]["server_us_per_op"],
            "µs of client": result["cpu"]["client_us_per_op"],
            "packets": (packets() - sent) / operations,
            "syncs": (shape.syncs() - syncs) / operations}


def compare(shapes: list[Shape], row: str, rounds: int) -> None:
    table = new_table()
    for number in range(rounds):
        order = shapes[::-1] if number % 2 else shapes
        results = {shape.name: measure(shape, row) for shape in order}
        for shape in shapes:
            figures = results[shape.name]
            ratio = figures["per second"] / results[shapes[0].name]["per second"]
            for column, figure in ({"ratio": ratio} | figures).items():
                table[shape.name][column].append(figure)
    show(row, table)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", default=ROWS,
                        help=f"WORKLOAD-MODE-IN_FLIGHT of `kv739 bench` ({' '.join(ROWS)})")
    parser.add_argument("--shapes", type=lambda text: text.split(","), default=SHAPES,
                        help=f"GROUPS[-tls][-other], with commas ({','.join(SHAPES)})")
    parser.add_argument("--rounds", type=int, default=5, help="(%(default)s)")
    parser.add_argument("--seconds", type=float, default=0.7, help="of a turn (%(default)s)")
    parser.add_argument("--warmup", type=float, default=0.2, help="seconds before (%(default)s)")
    parser.add_argument("--keys", type=int, default=100_000, help="(%(default)s)")
    parser.add_argument("--value-size", type=int, default=256, help="bytes (%(default)s)")
    parser.add_argument("--settings", default="", metavar="YAML", help="of this build's servers")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--other", type=Path, help="the build of the shapes with -other")
    options = parser.parse_args()
    fixture.enter_private_network()
    with contextlib.ExitStack() as stack:
        shapes = [stack.enter_context(running(options, name)) for name in options.shapes]
        for shape in shapes:
            shape.system.wait_until_idle()
        for row in options.rows:
            compare(shapes, row, options.rounds)


if __name__ == "__main__":
    main()
