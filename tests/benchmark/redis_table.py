#!/usr/bin/python3
"""Runs redis-benchmark with 50 connections on kv739 and on Valkey in turn, for 16 commands.

Valkey has appendfsync always. With one server, both sync before each reply. With five, Valkey has
four replicas and still replies after one disk, and kv739 is asked at a follower.
Needs `./run install compare`. Prints a Markdown table of the medians of the rounds.
"""

import argparse
import csv
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))
sys.dont_write_bytecode = True

import fixture  # noqa: E402
import resp  # noqa: E402
from job_queues import Store, kv739, valkey  # noqa: E402

RANDOM = "__rand_int__"
VALUE = "v" * 100
COMMANDS = {
    "SET": f"SET key:{RANDOM} {VALUE}".split(),
    "GET": f"GET key:{RANDOM}".split(),
    "INCR": f"INCR counter:{RANDOM}".split(),
    "MSET, 10 keys": ("MSET" + f" key:{RANDOM} {VALUE}" * 10).split(),
    "LPUSH": f"LPUSH list {VALUE}".split(),
    "LRANGE, 100": "LRANGE list 0 99".split(),
    "RPOP": "RPOP list".split(),
    "SADD": f"SADD set member:{RANDOM}".split(),
    "SPOP": "SPOP set".split(),
    "HSET": f"HSET hash field:{RANDOM} {VALUE[12:]}{RANDOM}".split(),
    "HGET": f"HGET hash field:{RANDOM}".split(),
    "HSET, small": f"HSET user:{RANDOM} name {VALUE}".split(),
    "ZADD": f"ZADD sorted {RANDOM} member:{RANDOM}".split(),
    "ZPOPMIN": "ZPOPMIN sorted".split(),
    "XADD": f"XADD stream * field {VALUE}".split(),
    "EVAL": ["EVAL", "return redis.call('INCR', KEYS[1])", "1", f"limit:{RANDOM}"],
}
POPS = ("RPOP", "SPOP", "ZPOPMIN")
COLORS = ("#c0392b", "#2980b9")


def load(store: Store, elements: int) -> float:
    """Writes that many strings, and collections of that size. Returns the seconds."""
    start = time.monotonic()
    with resp.Connection(store.ports[0]) as connection:
        for first in range(0, elements, 500):
            part = [f"{n * 7919 % elements:012}" for n in range(first, first + 500)]
            for name, element in (("MSET", f"key:# {VALUE}"), ("LPUSH list", VALUE),
                                  ("SADD set", "member:9#"), ("HSET hash", f"field:# {VALUE}"),
                                  ("ZADD sorted", "# member:9#")):
                words = " ".join([name, *(element.replace("#", n) for n in part)]).split()
                reply = connection.call(*words)
                fixture.check(not isinstance(reply, resp.Error), reply)
    return time.monotonic() - start


def measure(options: argparse.Namespace, store: Store, row: str) -> tuple[float, float]:
    """Returns the requests per second, and the servers' microseconds of CPU for each."""
    requests = options.requests
    if row in POPS:  # they must not empty their collection
        requests = min(requests, options.elements * 3 // 4 // options.rounds)
    before = store.cpu_us()
    ran = subprocess.run(
        ["redis-benchmark", "--csv", "-p", str(store.ports[0]), "-c", "50", "-n", str(requests),
         "-P", str(options.pipeline), "-r", str(options.elements), *COMMANDS[row]],
        capture_output=True, text=True, check=False)
    fixture.check(ran.returncode == 0 and "Error" not in ran.stdout + ran.stderr, ran)
    rate = float(next(csv.reader(ran.stdout.splitlines()[-1:]))[-7])
    return rate, (store.cpu_us() - before) / requests


def print_table(options: argparse.Namespace, servers: int) -> dict[str, float]:
    """Returns the ratio of each row."""
    ratios = {}
    with kv739(options, servers) as first, valkey(options, servers) as second:
        stores = first, second
        ours, theirs = (load(store, options.elements) for store in stores)
        print(f"\nServers: {servers}. Loading: {ours:.1f} s, and {theirs:.1f} s in Valkey.\n\n"
              "| command | kv739, per s | × Valkey | CPU, µs | Valkey's |\n|---|---|---|---|---|")
        for row in options.rows:
            rounds = [(*measure(options, stores[0], row), *measure(options, stores[1], row))
                      for _ in range(options.rounds)]
            rate, cpu, _, their_cpu = map(statistics.median, zip(*rounds))
            ratios[row] = statistics.median(one[0] / one[2] for one in rounds)
            print(f"| {row} | {rate:,.0f} | {ratios[row]:.2f} | {cpu:.0f} | {their_cpu:.0f} |",
                  flush=True)
    print(f"| geometric mean | | {statistics.geometric_mean(ratios.values()):.2f} | | |")
    return ratios


def chart(tables: dict[int, dict[str, float]]) -> str:
    """An SVG picture with a bar for each row of each table."""
    left, top, unit, step = 110, 40, 500, 10 * len(tables) + 6
    rows = list(next(iter(tables.values())))
    bottom = top + step * len(rows)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="740" height="{bottom + 25}" '
             'font-family="sans-serif" font-size="12">',
             '<rect width="100%" height="100%" fill="white"/>',
             f'<text x="{left}" y="20">share of Valkey\'s rate</text>']
    for tick in range(6):
        x = left + unit * tick // 5
        parts += [f'<line x1="{x}" x2="{x}" y1="{top}" y2="{bottom}" stroke="#ddd"/>',
                  f'<text x="{x}" y="{bottom + 16}" text-anchor="middle">{tick / 5:g}</text>']
    parts += [f'<text x="{left - 6}" y="{top + step * n + step // 2 + 4}" text-anchor="end">'
              f'{row}</text>' for n, row in enumerate(rows)]
    for place, (servers, ratios) in enumerate(tables.items()):
        color = COLORS[place % len(COLORS)]
        parts.append(f'<text x="{left + 300 + 100 * place}" y="20" fill="{color}">{servers} '
                     f'{"server" if servers == 1 else "servers"}</text>')
        parts += [f'<rect x="{left}" y="{top + step * n + 10 * place + 3}" height="9" '
                  f'width="{unit * ratio:.0f}" fill="{color}"/>'
                  for n, ratio in enumerate(ratios.values())]
    return "\n".join([*parts, "</svg>\n"])


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--servers", type=int, nargs="+", default=[1, 5], help="(%(default)s)")
    parser.add_argument("--rows", nargs="+", choices=COMMANDS, default=COMMANDS, metavar="ROW")
    for name, default in (("pipeline", 1), ("rounds", 3), ("elements", 100_000),
                          ("requests", 24_000)):
        parser.add_argument(f"--{name}", type=int, default=default, help="(%(default)s)")
    parser.add_argument("--chart", type=Path, help="also draw the ratios in this SVG file")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    options = parser.parse_args()
    tables = {servers: print_table(options, servers) for servers in options.servers}
    if options.chart:
        options.chart.write_text(chart(tables))


if __name__ == "__main__":
    main()
