#!/usr/bin/python3
"""Measures five servers and a client that are all the same round trip apart. Run it as root.

  trips  the time of common operations, in round trips
  etcd   latency and throughput of puts and gets, in turn with etcd

Prints Markdown tables of the median (lowest-highest).
"""

import argparse
import contextlib
import itertools
import json
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))
sys.dont_write_bytecode = True

import delay  # noqa: E402
import fixture  # noqa: E402
import resp  # noqa: E402
from ranges import System, command_of, etcd_cluster, load_module, new_table, show  # noqa: E402

KEYS = 1000


@contextlib.contextmanager
def distant_cluster(options, groups):
    with fixture.Cluster(options.build) as cluster:
        lines = [f"{delay.REMOTE}:{20000 + n} resp={21000 + n}" for n in range(5)]
        cluster.configure(lines, groups)
        cluster.settings.write_text(f"server.bind: {delay.LOCAL}\ntls.mode: off\n")
        cluster.start()
        yield cluster


def operations(cluster, kv739, client):
    def group_of(key):
        route = json.loads(cluster.kv739("--json", "ring", key).stdout)
        return (route[0] if isinstance(route, list) else route)["group"]

    def first_write():
        with kv739.connect(cluster.config) as new:
            new.set(keys[0], "1")

    def transaction(step, count):
        return lambda: client.transaction(then=[step(key) for key in keys[:count]])

    keys = list({group_of(key): key for key in map(str, range(20))}.values())
    follower = min(set(range(5)) - set(cluster.leaders().values()))
    redis = cluster.enter_context(resp.Connection(21000 + follower, host=delay.REMOTE))
    locks = (f"lock-{n}" for n in itertools.count())
    return {
        "put": lambda: client.put(keys[0], "1"),
        "get": lambda: client.get(keys[0]),
        "`kv739 put`": lambda: cluster.kv739("put", keys[0], "1"),
        "`kv739 get`": lambda: cluster.kv739("get", keys[0]),
        "connect, first write, close": first_write,
        "transaction, two groups": transaction(lambda key: kv739.Operation.set(key, "1"), 2),
        "read-only, two groups": transaction(kv739.Operation.get, 2),
        "read-only, three groups": transaction(kv739.Operation.get, 3),
        "Redis `SET`": lambda: redis.call("SET", keys[0], "1"),
        "Redis `SET NX PX`": lambda: redis.call("SET", next(locks), "1", "NX", "PX", "60000"),
        "Redis `HSET`": lambda: redis.call("HSET", "hash", "field", "1"),
        "Redis script": lambda: redis.call(
            "EVAL", "return redis.call('incr', KEYS[1])", 1, keys[0]),
        "Redis `MGET`, two groups": lambda: redis.call("MGET", *keys[:2]),
        "Redis `MGET`, three groups": lambda: redis.call("MGET", *keys[:3]),
    }


def measure_trips(options, round_trip_ms, table):
    kv739 = load_module(options)
    with distant_cluster(options, groups=3) as cluster, kv739.connect(cluster.config) as client:
        fixture.wait_for("three leaders", lambda: len(set(cluster.leaders().values())) == 3)
        for name, operation in operations(cluster, kv739, client).items():
            operation()
            for _ in range(3 * options.rounds):
                start = time.monotonic()
                result = operation()
                trips = 1000 * (time.monotonic() - start) / round_trip_ms
                fixture.check(not isinstance(result, resp.Error), result)
                table[name][f"trips of {round_trip_ms:g} ms"].append(trips)


def measure_etcd(options, round_trip_ms, table):
    with (distant_cluster(options, groups=1) as cluster,
          etcd_cluster(options, bind=delay.LOCAL, host=delay.REMOTE) as etcd):
        command = [command_of(options), "-c", str(cluster.config)]
        ours = System(options, command, [], cluster.processes)
        for system in (ours, etcd):
            system.load(KEYS)
        rows = itertools.product(range(options.rounds), ("put", "get"), (1, 64, 1000))
        for _, workload, in_flight in rows:
            field = "p50_ms" if in_flight == 1 else "ops_per_second"
            arguments = ["--workload", workload, "--in-flight", str(in_flight)]
            figure = ours.measure(KEYS, *arguments, "--mode", "async")[field]
            row = table[f"{workload}, {in_flight} in flight, {field}"]
            row[f"kv739 at {round_trip_ms:g} ms"].append(figure)
            of_etcd = etcd.measure(KEYS, *arguments)[field]
            row[f"× etcd at {round_trip_ms:g} ms"].append(figure / of_etcd)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=("trips", "etcd"))
    parser.add_argument("round_trips", type=float, nargs="*", default=[40], metavar="MS",
                        help="(%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="(%(default)s)")
    parser.add_argument("--seconds", type=float, default=1.5, help="of a turn (%(default)s)")
    parser.add_argument("--warmup", type=float, default=0.5, help="seconds before (%(default)s)")
    parser.add_argument("--value-size", type=int, default=256, help="bytes (%(default)s)")
    parser.add_argument("--build", type=lambda path: Path(path).resolve(),
                        default=fixture.DEFAULT_BUILD)
    options = parser.parse_args()
    if min(options.round_trips) <= 0:
        parser.error("a round trip must be longer than 0 ms")
    fixture.enter_private_network(required=True)
    table = new_table()
    measure = measure_trips if options.part == "trips" else measure_etcd
    for round_trip_ms in options.round_trips:
        with delay.network(round_trip_ms):
            measure(options, round_trip_ms, table)
    show("operation", table)


if __name__ == "__main__":
    main()
