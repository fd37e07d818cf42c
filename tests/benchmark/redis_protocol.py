#!/usr/bin/python3
"""Measures the Redis listener, with five servers on 127.0.0.1.

  library    SET and GET of redis-benchmark, in turn with lib739kv
  pipelines  SET on one connection, in pipelines of 100 and one at a time
  hot        INCR and a rate limiter's script, with 50 connections on one key
  failover   INCR while a leader is killed that does not hold the connections
  redis      redis-benchmark, in turn with Valkey with four replicas and appendfsync always

With one group, the connections go to its leader and then to a follower.
Prints Markdown tables of the median (lowest-highest) of the rounds.
"""

import argparse
import contextlib
import csv
import json
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))
sys.dont_write_bytecode = True

import fixture  # noqa: E402
import resp  # noqa: E402
import servers  # noqa: E402
from ranges import Table, new_table, show  # noqa: E402

CONNECTIONS = 50
FAILOVER_CONNECTIONS = 8
# That of rate-limiter-flexible.
LIMITER = """
redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX')
local consumed = redis.call('incrby', KEYS[1], ARGV[1])
local ttl = redis.call('pttl', KEYS[1])
if ttl == -1 then
  redis.call('expire', KEYS[1], ARGV[2])
  ttl = 1000 * ARGV[2]
end
return {consumed, ttl}
"""
PROMISES = """
kv739 replies to a write when it is on disk on three of five servers. No failover loses it, and
reads are linearizable. Valkey replies when the write is on the primary's disk, and replicates it
afterwards. A failover can lose it, and reads can be stale around a failover."""


@dataclass(frozen=True)
class Load:
    """A run of redis-benchmark."""

    command: str  # set, get, incr (on one key) or script (on one key)
    connections: int = CONNECTIONS
    pipeline: int = 1


class ErrorReply(Exception):
    """redis-benchmark has stopped at an error reply."""


@dataclass
class Endpoint:
    """A port that speaks RESP."""

    options: argparse.Namespace
    name: str
    port: int
    last_rates: dict[Load, float] = field(default_factory=dict)

    def load_keys(self) -> None:
        """Writes the keys that redis-benchmark reads."""
        value = b"x" * self.options.value_size
        with resp.Connection(self.port) as connection:
            for first in range(0, self.options.keys, 100):
                numbers = range(first, min(first + 100, self.options.keys))
                replies = connection.pipeline(*(("SET", f"key:{n:012}", value) for n in numbers))
                if errors := [reply for reply in replies if reply != resp.OK]:
                    sys.exit(f"{self.name}: cannot load the keys: {errors[0]}")

    def workload(self, command: str) -> list[str]:
        if command == "incr":
            return ["-t", "incr"]
        if command == "script":
            with resp.Connection(self.port) as connection:
                sha = connection.call("SCRIPT", "LOAD", LIMITER)
            if isinstance(sha, resp.Error):
                raise ErrorReply(f"{self.name}: SCRIPT LOAD: {sha.text}")
            return ["evalsha", sha.decode(), "1", "limit", "1", "60"]
        return ["-t", command, "-r", str(self.options.keys), "-d", str(self.options.value_size)]

    def benchmark(self, load: Load, requests: float) -> float:
        in_flight = load.connections * load.pipeline
        count = in_flight * max(1, round(requests / in_flight))
        command = ["redis-benchmark", "-p", str(self.port), "--csv", "-n", str(count),
                   "-c", str(load.connections), "-P", str(load.pipeline)]
        ran = subprocess.run(command + self.workload(load.command), capture_output=True, text=True)
        if ran.returncode != 0:
            raise ErrorReply(f"{self.name}: {load}: {ran.stderr.strip()}")
        # A run of less than a millisecond has the rate "inf".
        return min(float(next(csv.DictReader(ran.stdout.splitlines()))["rps"]), count * 1000)

    def rate(self, load: Load) -> float:
        """Requests per second. redis-benchmark takes a count, which the previous run suggests."""
        if load not in self.last_rates:
            guess = self.benchmark(load, 10 * load.connections * load.pipeline)
            self.last_rates[load] = self.benchmark(load, guess * self.options.seconds / 3)
        self.last_rates[load] = self.benchmark(load, self.last_rates[load] * self.options.seconds)
        return self.last_rates[load]


@dataclass
class Bench:
    """A running cluster, and the tables of the whole run by title."""

    options: argparse.Namespace
    cluster: fixture.Cluster
    endpoints: list[Endpoint]
    tables: dict[str, Table]

    def library_rate(self, workload: str, *more: str) -> float:
        options = self.options
        result = json.loads(self.cluster.kv739(
            "bench", "--workload", workload, "--distribution", "uniform", "--mode", "threads",
            "--in-flight", str(CONNECTIONS), "--keys", str(options.keys), "--value-size",
            str(options.value_size), "--seconds", str(options.seconds), "--warmup",
            str(options.seconds / 4), *more, "--json").stdout)
        if result["errors"] or result["unknown"]:
            print(f"warning: lib739kv, {workload}: {result['first_error']}", file=sys.stderr)
        return float(result["ops_per_second"])

    def add(self, title: str, row: str, figures: dict[str, float]) -> None:
        for column, figure in figures.items():
            self.tables[title][row][column].append(figure)

    def add_ratio(self, title: str, row: str, rates: dict[str, float]) -> None:
        """Adds two rates, and the first divided by the second."""
        first, second = rates.values()
        self.add(title, row, {f"{name}, per s": rate for name, rate in rates.items()})
        self.add(title, row, {"ratio": first / second})


def measure_library(bench: Bench) -> None:
    for number in range(bench.options.rounds):
        for command in ("set", "get"):
            load_keys = ["--load"] if number == 0 and command == "set" else []
            library = bench.library_rate(command, *load_keys)
            for endpoint in bench.endpoints:
                bench.add_ratio(
                    "50 connections or threads (target: 0.6)",
                    f"{command.upper()}, {endpoint.name}",
                    {"Redis protocol": endpoint.rate(Load(command)), "lib739kv": library})


def measure_pipelines(bench: Bench) -> None:
    for endpoint in bench.endpoints * bench.options.rounds:
        bench.add_ratio(
            "SET on one connection (target: 10 with one group, 4 with eight)", endpoint.name,
            {f"-P {depth}": endpoint.rate(Load("set", 1, depth)) for depth in (100, 1)})


def measure_hot(bench: Bench) -> None:
    title = "rate limiter's script on one key (target: 5, and no errors)"
    for endpoint in bench.endpoints:
        errors = 0
        for _ in range(bench.options.rounds):
            bench.add_ratio("50 connections (target: 0.7)", endpoint.name, {
                "INCR on one key": endpoint.rate(Load("incr")),
                "SET on many keys": endpoint.rate(Load("set"))})
            try:
                bench.add_ratio(title, endpoint.name, {
                    "50 connections": endpoint.rate(Load("script")),
                    "1 connection": endpoint.rate(Load("script", 1))})
            except ErrorReply as error:
                print(f"warning: {error}", file=sys.stderr)
                errors += 1
        bench.add(title, endpoint.name, {"rounds with an error": errors})


def increment_until(stop: threading.Event, port: int, key: str) -> tuple[Counter[str], float]:
    """Counts what happens to the increments of a new key. Also returns the longest one's time."""
    seen: Counter[str] = Counter()
    value, unknown, longest = 0, 0, 0.0
    try:
        with resp.Connection(port) as connection:
            while not stop.is_set():
                started = time.monotonic()
                reply = connection.call("INCR", key)
                longest = max(longest, time.monotonic() - started)
                seen["requests"] += 1
                if isinstance(reply, resp.Error):
                    seen["errors"] += 1
                    unknown += reply.code == "UNKNOWN"
                    continue
                seen["lost"] += max(0, value + 1 - reply)
                extra = max(0, reply - value - 1)
                seen["applied twice"] += max(0, extra - unknown)
                value, unknown = reply, max(0, unknown - extra)
    except ConnectionError:
        seen["closed connections"] += 1
    return seen, longest


def measure_failover(bench: Bench) -> None:
    cluster = bench.cluster
    title, row = "a leader is killed (target: only zeros)", groups_of(cluster)
    total: Counter[str] = Counter()
    for number in range(bench.options.rounds):
        victim = Counter(cluster.leaders().values()).most_common(1)[0][0]
        port = cluster.redis_ports[(victim + 1) % len(cluster.addresses)]
        stop = threading.Event()
        with ThreadPoolExecutor(FAILOVER_CONNECTIONS) as pool:
            futures = [pool.submit(increment_until, stop, port, f"failover:{number}:{n}")
                       for n in range(FAILOVER_CONNECTIONS)]
            try:
                time.sleep(bench.options.seconds / 2)
                cluster.kill(victim)
                time.sleep(bench.options.seconds)
            finally:
                stop.set()
        counts, longest = zip(*(future.result() for future in futures))
        total = sum(counts, total)
        bench.add(title, row, {"longest request, ms": 1000 * max(longest)})
        cluster.start()
    columns = ("requests", "errors", "lost", "applied twice", "closed connections")
    bench.add(title, row, {f"{column} in all rounds": total[column] for column in columns})


@contextlib.contextmanager
def replicated_redis(options: argparse.Namespace, replicas: int = 4) -> Iterator[Endpoint]:
    durable = ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"]
    with contextlib.ExitStack() as stack:
        port = stack.enter_context(servers.redis(*durable, program=servers.VALKEY))
        replica = [*durable, "--replicaof", "127.0.0.1", str(port)]
        for _ in range(replicas):
            stack.enter_context(servers.redis(*replica, program=servers.VALKEY))
        with resp.Connection(port) as connection:
            fixture.wait_for("the replicas of Redis", lambda: connection.call(
                "INFO", "replication").count(b"state=online") == replicas)
        yield Endpoint(options, "Valkey", port)


def measure_redis(bench: Bench) -> None:
    if bench.cluster.groups_per_five != bench.options.groups[0]:
        return
    loads = {
        "SET, 50 connections": Load("set"),
        "GET, 50 connections": Load("get"),
        "SET, 1 connection": Load("set", 1),
        "GET, 1 connection": Load("get", 1),
        "SET, 1 connection, -P 100": Load("set", 1, 100),
        "script on one key, 50 connections": Load("script"),
    }
    ours = bench.endpoints[-1]
    with replicated_redis(bench.options) as redis:
        redis.load_keys()
        for row, load in list(loads.items()) * bench.options.rounds:
            bench.add_ratio(f"beside Valkey ({ours.name})", row,
                            {"kv739": ours.rate(load), "Valkey": redis.rate(load)})


# The failover comes last, because it moves the leader.
PARTS = {
    "library": measure_library,
    "pipelines": measure_pipelines,
    "hot": measure_hot,
    "redis": measure_redis,
    "failover": measure_failover,
}


def groups_of(cluster: fixture.Cluster) -> str:
    return f"groups: {cluster.groups_per_five}"


def endpoints_of(options: argparse.Namespace, cluster: fixture.Cluster) -> list[Endpoint]:
    name = groups_of(cluster)
    if cluster.groups_per_five > 1:
        return [Endpoint(options, name, cluster.redis_ports[0])]
    leader = cluster.leaders()[0]
    return [Endpoint(options, f"{name}, at the leader", cluster.redis_ports[leader]),
            Endpoint(options, f"{name}, at a follower", cluster.redis_ports[leader - 1])]


def parse_options() -> argparse.Namespace:
    def numbers(text: str) -> list[int]:
        return [int(word) for word in text.split(",")]

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )

    def add(name: str, kind: Any, default: Any, what: str) -> None:
        parser.add_argument(name, type=kind, default=default, help=f"{what} (%(default)s)")

    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all")
    add("--groups", numbers, "1,8", "numbers of groups; redis uses the first")
    add("--keys", int, 100_000, "number of keys")
    add("--value-size", int, 3, "bytes")
    add("--rounds", int, 3, "measurements of each figure")
    add("--seconds", float, 1, "approximate length of one measurement")
    add("--build", Path, fixture.DEFAULT_BUILD, "build directory")
    add("--settings", Path, None, "settings file of the servers")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(unknown)}; choose from {', '.join(PARTS)}")
    options.parts = [part for part in PARTS if part in (options.parts or PARTS)]
    if options.parts == ["redis"]:
        del options.groups[1:]
    return options


def main() -> None:
    options = parse_options()
    settings = options.settings or ""
    tables: dict[str, Table] = defaultdict(new_table)
    try:
        for groups in options.groups:
            with fixture.running(options.build, 5, groups, settings, redis=True) as cluster:
                bench = Bench(options, cluster, endpoints_of(options, cluster), tables)
                bench.endpoints[0].load_keys()
                for part in options.parts:
                    print(f"{groups_of(cluster)}, {part}", file=sys.stderr)
                    PARTS[part](bench)
    except ErrorReply as error:
        sys.exit(str(error))
    finally:
        for title, table in tables.items():
            show(title, table)
    if "redis" in options.parts:
        print(PROMISES)


if __name__ == "__main__":
    main()
