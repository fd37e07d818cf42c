#!/usr/bin/python3
"""Measures sorted ranges, session reads and quotas, with five servers on 127.0.0.1.

  pages  time of a sorted page of 100 keys, in turn with etcd
  puts   put rate without a namespace, in a sorted one, and beside one
  reads  CPU time of the busiest server for each get, by consistency
  quota  delay and overshoot until a writer is stopped, and a neighbour's errors

Prints Markdown tables of the median (lowest-highest) of the rounds.
"""

import argparse
import contextlib
import ctypes
import importlib
import itertools
import json
import os
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import fixture
from fixture import ROOT, wait_for

PATIENCE_S = 120
KEY_BYTES = 16

# Each row's figures, by column, one for each round.
Table = dict[str, dict[str, list[float]]]


def new_table() -> Table:
    return defaultdict(lambda: defaultdict(list))


def show(title: str, table: Table) -> None:
    def number(value: float) -> str:
        return f"{value:,.0f}" if value >= 1000 else f"{value:.3g}"

    def cell(values: list[float]) -> str:
        if not values:
            return ""
        return f"{number(statistics.median(values))} ({number(min(values))}-{number(max(values))})"

    columns = list(dict.fromkeys(column for row in table.values() for column in row))
    print(f"\n| {title} | {' | '.join(columns)} |\n|{'---|' * (len(columns) + 1)}")
    for name, row in table.items():
        print(f"| {name} | {' | '.join(cell(row[column]) for column in columns)} |", flush=True)


def run(command: list[str]) -> str:
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    if ran.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{ran.stdout}{ran.stderr}")
    return ran.stdout


@dataclass
class System:
    """Five running servers."""

    options: argparse.Namespace
    kv739: list[str]  # the command with its global options
    target: list[str]  # options of its benchmark
    servers: list[fixture.Process]

    def check(self) -> None:
        """Stops before another program that has one of the ports would be measured."""
        for server in self.servers:
            server.check_running()

    def bench_command(self, keys: int, *more: str) -> list[str]:
        sizes = ["--keys", str(keys), "--value-size", str(self.options.value_size)]
        return [*self.kv739, "bench", *self.target, *sizes, *more]

    def load(self, keys: int) -> None:
        self.check()
        run(self.bench_command(keys, "--load", "--seconds", "0"))

    def measure(self, keys: int, *more: str, warmup: bool = True) -> dict[str, Any]:
        self.check()
        times = ["--seconds", str(self.options.seconds)]
        times += ["--warmup", str(self.options.warmup if warmup else 0)]
        result: dict[str, Any] = json.loads(run(self.bench_command(keys, *times, *more, "--json")))
        if result["errors"] or result["unknown"]:
            print(f"warning: {' '.join(more)}: {result['first_error']}", file=sys.stderr)
        return result

    def add_namespace(self, name: str, prefix: str, *more: str) -> None:
        run([*self.kv739, "namespace", "add", name, "--prefix", prefix, *more])

    def wait_for_index(self, prefix: str) -> None:
        def is_fast() -> bool:
            page = [*self.kv739, "range", "--prefix", prefix, "--limit", "1"]
            ran = subprocess.run(page, capture_output=True, check=False)
            return ran.returncode == 0 and b"note:" not in ran.stderr

        wait_for("the index", is_fast)

    def cpu_seconds(self) -> list[float]:
        def of(pid: int) -> float:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

        return [of(server.pid) for server in self.servers]

    def wait_until_idle(self) -> None:
        """Compactions continue after a load, and would share the cores with the measurement."""

        def is_idle() -> bool:
            before = sum(self.cpu_seconds())
            time.sleep(1)
            return sum(self.cpu_seconds()) - before < 0.2

        wait_for("idle servers", is_idle)


def command_of(options: argparse.Namespace) -> str:
    return str(options.build / "client/command/kv739")


@contextlib.contextmanager
def kv739_cluster(options: argparse.Namespace, groups: int, size: int = 5) -> Iterator[System]:
    with fixture.running(options.build, size, groups, options.settings or "") as cluster:
        command = [command_of(options), "-c", str(cluster.config)]
        yield System(options, command, [], cluster.processes)


@contextlib.contextmanager
def etcd_cluster(options: argparse.Namespace, size: int = 5, host: str = "127.0.0.1",
                 bind: str = "127.0.0.1") -> Iterator[System]:
    with fixture.Sandbox() as sandbox:
        addresses = [f"{host}:{port}" for port in sandbox.reserve_ports(2 * size)]
        clients, peers = addresses[:size], [f"http://{address}" for address in addresses[size:]]
        members = ",".join(f"m{i}={peers[i]}" for i in range(size))
        commands = [
            ["etcd", "--name", f"m{i}", "--data-dir", str(i), "--initial-cluster", members,
             "--initial-advertise-peer-urls", peers[i],
             "--listen-peer-urls", peers[i].replace(host, bind),
             "--listen-client-urls", f"http://{clients[i].replace(host, bind)}",
             "--advertise-client-urls", f"http://{clients[i]}",
             "--quota-backend-bytes", str(8 << 30), "--logger", "zap", "--log-level", "error"]
            for i in range(size)
        ]  # fmt: skip
        servers = [sandbox.spawn(command) for command in commands]
        endpoints = ",".join(clients)
        get = ["etcdctl", "--endpoints", endpoints, "get", "a"]
        wait_for("etcd", lambda: sandbox.call(get).returncode == 0)
        target = ["--target", "etcd", "--endpoint", endpoints]
        yield System(options, [command_of(options)], target, servers)


def measure_pages(options: argparse.Namespace) -> None:
    table = new_table()

    def measure(system: System, name: str, keys: int) -> None:
        system.load(keys)
        system.wait_until_idle()
        for _ in range(options.rounds):
            result = system.measure(keys, "--workload", "range", "--in-flight", "1")
            for column in ("p50_ms", "p99_ms"):
                table[f"{name}, {keys:,} keys"][column].append(result[column])

    for keys in options.keys:
        if keys <= options.etcd_max_keys:
            with etcd_cluster(options) as system:
                measure(system, "etcd", keys)
        for groups in options.groups:
            with kv739_cluster(options, groups) as system:
                system.add_namespace("bench", "bench", "--sorted")
                measure(system, f"kv739, groups: {groups}", keys)
    show("page of 100 keys", table)


def measure_puts(options: argparse.Namespace) -> None:
    table = new_table()
    keys = options.keys[0]
    cases = {"no namespace": "", "in a sorted one": "bench", "beside a sorted one": "other"}
    for _ in range(options.rounds):
        for name, prefix in cases.items():
            with kv739_cluster(options, options.groups[0]) as system:
                if prefix:
                    system.add_namespace(prefix, prefix, "--sorted")
                    system.wait_for_index(prefix)
                system.load(keys)
                for mode, in_flight in (("threads", "64"), ("async", "1000")):
                    how = ["--workload", "put", "--mode", mode, "--in-flight", in_flight]
                    column = f"{mode} {in_flight}"
                    rate = system.measure(keys, *how)["ops_per_second"]
                    table[name][f"{column}, per s"].append(rate)
                    plain = table["no namespace"][f"{column}, per s"][-1]
                    table[name][f"{column}, ratio"].append(rate / plain)
    show("puts", table)


def measure_reads(options: argparse.Namespace) -> None:
    table = new_table()
    keys = options.keys[0]
    loads = (("threads", "64"), ("async", "1000"))
    with kv739_cluster(options, options.groups[0]) as system:
        system.load(keys)
        for _, (mode, in_flight) in itertools.product(range(options.rounds), loads):
            costs = {}
            for consistency in ("linearizable", "session", "stale"):
                how = ["--workload", "get", "--mode", mode, "--in-flight", in_flight]
                before = system.cpu_seconds()
                result = system.measure(keys, *how, "--consistency", consistency, warmup=False)
                used = [after - start for after, start in zip(system.cpu_seconds(), before)]
                costs[consistency] = 1e6 * max(used) / result["ops"]
                row = table[f"{consistency}, {mode} {in_flight}"]
                row["per s"].append(result["ops_per_second"])
                row["busiest server, us"].append(costs[consistency])
                row["ratio"].append(costs[consistency] / costs["linearizable"])
    show("gets", table)


def load_module(options: argparse.Namespace) -> Any:
    ctypes.CDLL(str(options.build / "client/lib739kv.so.1"))
    sys.path.insert(0, str(ROOT / "client/python"))
    sys.dont_write_bytecode = True
    return importlib.import_module("kv739")


def fill(kv739: Any, system: System, name: str) -> dict[str, float]:
    """Writes new keys until a whole batch is rejected."""
    options = system.options
    value = os.urandom(options.value_size)
    key_bytes = KEY_BYTES - len(name) - 1
    written, began, reached = 0, time.monotonic(), None
    with kv739.connect(f"{system.kv739[-1]}?namespace={name}", timeout=PATIENCE_S) as client:
        for first in itertools.count(0, options.batch):
            numbers = range(first, first + options.batch)
            puts = [kv739.Operation.set(b"%0*d" % (key_bytes, n), value) for n in numbers]
            try:
                accepted = len(client.batch(puts))
            except kv739.BatchError as error:
                accepted = sum(isinstance(each, kv739.Answer) for each in error.outcomes)
                full = sum(isinstance(each, kv739.NamespaceFull) for each in error.outcomes)
                if accepted + full < len(puts):
                    raise
            now = time.monotonic()
            written += accepted * (KEY_BYTES + len(value))
            if reached is None and written >= options.quota:
                reached = now
            if accepted == 0:
                break
            if reached is not None and now > reached + PATIENCE_S:
                sys.exit("the writer was not stopped")
    return {
        "MB/s": written / 1e6 / (now - began),
        "stopped after, s": 0 if reached is None else now - reached,
        "overshoot, %": 100 * (written / options.quota - 1),
    }


def measure_quota(options: argparse.Namespace) -> None:
    kv739 = load_module(options)
    table = new_table()
    for groups in options.groups:
        with kv739_cluster(options, groups) as system:
            system.add_namespace("neighbour", "neighbour/", "--max-bytes", str(1 << 40))
            load = ["--namespace", "neighbour", "--rate", "200", "--warmup", "0"]
            for number in range(options.rounds):
                name = f"q{number}"
                system.add_namespace(name, f"{name}/", "--max-bytes", str(options.quota))
                command = system.bench_command(1000, *load, "--seconds", "86400", "--json")
                with subprocess.Popen(command, stdout=subprocess.PIPE) as neighbour:
                    try:
                        time.sleep(options.warmup)
                        figures = fill(kv739, system, name)
                        time.sleep(options.seconds)
                    finally:
                        neighbour.terminate()  # it then prints its results
                    seen = json.loads(neighbour.communicate()[0])
                figures["neighbour's requests"] = seen["ops"]
                figures["neighbour's errors"] = seen["errors"] + seen["unknown"]
                for column, figure in figures.items():
                    table[f"groups: {groups}"][column].append(figure)
    show(f"quota of {options.quota:,} bytes", table)


PARTS = {
    "pages": measure_pages,
    "puts": measure_puts,
    "reads": measure_reads,
    "quota": measure_quota,
}


def main() -> None:
    def numbers(text: str) -> list[int]:
        return [int(word) for word in text.split(",")]

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )

    def add(name: str, kind: Any, default: Any, what: str) -> None:
        parser.add_argument(name, type=kind, default=default, help=f"{what} (%(default)s)")

    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all")
    add("--keys", numbers, "300000,3000000", "numbers of keys; puts and reads use the first")
    add("--groups", numbers, "1,10", "numbers of groups; puts and reads use the first")
    add("--etcd-max-keys", int, 300_000, "leave etcd out above this many keys")
    add("--value-size", int, 256, "bytes")
    add("--quota", int, 100_000_000, "bytes")
    add("--batch", int, 256, "writes in flight while filling the quota")
    add("--rounds", int, 3, "measurements of each figure")
    add("--seconds", float, 3, "length of one measurement")
    add("--warmup", float, 1, "seconds before it")
    add("--build", Path, ROOT / "build/release", "build directory")
    add("--settings", Path, None, "settings file of the servers")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(unknown)}; choose from {', '.join(PARTS)}")
    for part in options.parts or PARTS:
        PARTS[part](options)


if __name__ == "__main__":
    main()
