#!/usr/bin/python3
"""Measures collections and job queues, with five servers on 127.0.0.1.

  bullmq    one queue, through all servers
  untagged  the same on five groups, with a name that has no hash tag
  lists     LPUSH with BRPOP through all servers, and the delay of a blocked client
  scripts   the CPU time of a redis.call(), and of starting a large script
  sizes     the CPU time of commands on small and on large collections; three servers

All but `untagged` and `sizes` run in turn with Valkey, with four replicas and appendfsync always.
Needs `./run install redis_clients compare`. Prints Markdown tables of the median (lowest-highest).
"""

import argparse
import contextlib
import itertools
import os
import random
import shutil
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))
sys.dont_write_bytecode = True

import fixture  # noqa: E402
import resp  # noqa: E402
from ranges import new_table, show  # noqa: E402
from redis_protocol import replicated_redis  # noqa: E402

NAMES = itertools.count()


@dataclass
class Store:
    ports: list[int]
    pids: list[int]

    def cpu_us(self):
        def of(pid):
            times = (thread / "schedstat" for thread in Path(f"/proc/{pid}/task").iterdir())
            return (sum(int(path.read_text().split()[0]) for path in times) / 1000
                    + sum(map(of, fixture.children_of(pid))))
        while True:
            with contextlib.suppress(OSError):  # a thread or a child has ended
                return sum(map(of, self.pids))

    def cpu_us_of(self, commands, depth=1):
        """For each command."""
        with resp.Connection(self.ports[0]) as connection:
            before, count, rest = self.cpu_us(), 0, iter(commands)
            while part := list(itertools.islice(rest, depth)):
                for reply in connection.pipeline(*part):
                    fixture.check(not isinstance(reply, resp.Error), reply)
                count += len(part)
            return (self.cpu_us() - before) / count


@contextlib.contextmanager
def kv739(options, servers=5, groups=1):
    """The first of its five ports is a follower's, if there is one."""
    if servers > 1:
        with fixture.running(options.build, servers, groups, redis=True) as cluster:
            first = cluster.leaders()[0] - 1
            yield Store([cluster.redis_ports[(first + n) % servers] for n in range(5)],
                        [process.pid for process in cluster.processes])
        return
    with fixture.Cluster(options.build) as sandbox:
        port, http, metrics, redis = sandbox.reserve_ports(4)
        server = sandbox.spawn([
            "kv739d", "--single", "--data", "data", f"--listen=127.0.0.1:{port}",
            f"--http-port={http}", f"--metrics-port={metrics}", f"--redis-port={redis}"])
        server.wait_for_redis(redis)
        yield Store([redis] * 5, [server.pid])


@contextlib.contextmanager
def valkey(options, servers):
    others = set(fixture.children_of(os.getpid()))
    with replicated_redis(options, replicas=servers - 1) as endpoint:
        yield Store([endpoint.port] * 5, list(set(fixture.children_of(os.getpid())) - others))


def run_bullmq(store, name, in_flight, waiting, jobs):
    with fixture.Sandbox() as sandbox:
        (sandbox.home / "node_modules").symlink_to(
            fixture.ROOT / ".local/redis-clients/node_modules")
        script = shutil.copy(fixture.ROOT / "tests/redis/clients/load/bullmq_rate.mjs",
                             sandbox.home)
        command = ["node", script, name, *map(str, [in_flight, waiting, jobs, *store.ports])]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
            marks = [(line, time.monotonic(), store.cpu_us()) for line in node.stdout]
        fixture.check(node.returncode == 0, marks)
        (_, start, cpu_before), (_, end, cpu) = marks
        return jobs / (end - start), (cpu - cpu_before) / jobs


def measure_bullmq(store):
    for in_flight, waiting, jobs in ((50, 200, 4000), (50, 0, 2000), (1, 0, 300)):
        rate, cpu = run_bullmq(store, f"{{q{next(NAMES)}}}", in_flight, waiting, jobs)
        row = f"BullMQ, {in_flight} in flight, {waiting} waiting"
        yield f"{row}, jobs/s", rate
        yield f"{row}, µs of CPU per job", cpu


def measure_lists(store):
    key, count, start = f"list{next(NAMES)}", 3000, time.monotonic()
    programs = [subprocess.Popen(["redis-benchmark", "-p", str(port), "-c", "5", "-n", str(count),
                                  *words], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                for port in store.ports
                for words in (["lpush", key, "x" * 100], ["brpop", key, "0"])]
    fixture.check(not any([program.wait() for program in programs]), "an error reply")
    yield "LPUSH with BRPOP, 50 connections, elements/s", 5 * count / (time.monotonic() - start)
    delays = []
    with resp.Connection(store.ports[0]) as worker, resp.Connection(store.ports[1]) as producer:
        for _ in range(21):
            worker.send(resp.encode("BRPOP", key, 0))
            time.sleep(0.04)
            start = time.monotonic()
            producer.send(resp.encode("LPUSH", key, "x"))
            worker.read()
            delays.append(1000 * (time.monotonic() - start))
            producer.read()
    yield "from LPUSH to the reply to BRPOP, ms", statistics.median(delays)


def measure_scripts(store):
    def cost(body, runs):
        with resp.Connection(store.ports[0]) as connection:
            sha = connection.call("SCRIPT", "LOAD", body)
        return store.cpu_us_of([("EVALSHA", sha, 1, "counter")] * runs, depth=min(runs, 100))

    functions = "".join(f"local function f{n}(key)\n" + "".join(
        f"  if key == 'state {n} {line}' then return redis.call('hget', key, 'field') end\n"
        for line in range(8)) + "end\n" for n in range(60))  # 38 kB
    tiny = cost("return 1", 3000)
    yield "a tiny script, µs", tiny
    yield "more for a script of 38 kB, µs", cost(functions + "return 1", 3000) - tiny
    yield "a redis.call() of INCR, µs", cost(
        "for n = 1, 5000 do redis.call('incr', KEYS[1]) end", 20) / 5000


def measure_sizes(options, table):
    def fill(name, key, elements):
        elements = iter(elements)
        parts = iter(lambda: list(itertools.islice(elements, 1000)), [])
        store.cpu_us_of((name, key, *itertools.chain(*part)) for part in parts)

    with fixture.running(options.build, 3, 1, redis=True) as cluster:
        store = Store(cluster.redis_ports, [process.pid for process in cluster.processes])
        for column, size in (("small", 10_000), ("large", options.elements)):
            fill("HSET", "hash", ((f"m{n}", n) for n in range(size)))
            fill("ZADD", "zset", ((n, f"m{n}") for n in range(size)))
            fill("RPUSH", "list", zip(range(size + size // 10)))
            store.cpu_us_of([("LPOP", "list", 1000)] * (size // 10_000))
            commands = {"HSET": lambda n: ("hash", f"m{n}", "x"), "LPOP": lambda n: ("list",),
                        "HGET": lambda n: ("hash", f"m{n}"), "ZRANK": lambda n: ("zset", f"m{n}"),
                        "ZADD": lambda n: ("zset", random.randrange(size), f"m{n}")}
            fixture.wait_for("the end of compactions", lambda: is_idle(store), 600)
            for name, words in list(commands.items()) * options.rounds:
                table[f"{name}, µs of CPU"][column].append(store.cpu_us_of(
                    (name, *words(random.randrange(size))) for _ in range(500)))
            with resp.Connection(store.ports[0]) as connection:
                for key, removal in (("string", ["DEL"]), ("string", ["PEXPIRE", 1]),
                                     ("list", ["PEXPIRE", 1]), ("hash", ["DEL"]),
                                     ("zset", ["DEL"])):
                    connection.call("SET", "string", 1)
                    start = time.monotonic()
                    connection.call(removal[0], key, *removal[1:])
                    while connection.call("EXISTS", key):
                        pass
                    table[f"{removal[0]} until the {key} is gone, ms"][column].append(
                        1000 * (time.monotonic() - start))
                connection.call("DEL", "string")
            fixture.wait_for("the deletion of the pages",
                             lambda: cluster.status()["groups"][0]["bytes"] == 0, 1200)
            table["until their pages are gone, s"][column].append(time.monotonic() - start)


def is_idle(store):
    before = store.cpu_us()
    time.sleep(1)
    return store.cpu_us() - before < 100_000


def main():
    compared = {"bullmq": measure_bullmq, "lists": measure_lists, "scripts": measure_scripts}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="+", choices=[*compared, "untagged", "sizes"])
    parser.add_argument("--rounds", type=int, default=3, help="(%(default)s)")
    parser.add_argument("--servers", type=int, default=5, help="beside Valkey (%(default)s)")
    parser.add_argument("--elements", type=int, default=1_000_000,
                        help="of a large collection; the list has lost a tenth more (%(default)s)")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    options = parser.parse_args()
    table, sizes = new_table(), new_table()
    if parts := [compared[part] for part in options.parts if part in compared]:
        with kv739(options, options.servers) as ours, valkey(options, options.servers) as theirs:
            for measure in parts * options.rounds:
                for (row, figure), (_, other) in zip(list(measure(ours)), measure(theirs)):
                    for column, value in (("kv739", figure), ("Valkey", other),
                                          ("ratio", figure / other)):
                        table[row][column].append(value)
        show("beside Valkey", table)
    if "untagged" in options.parts:
        with kv739(options, groups=5) as store:
            rates = {f"{waiting} waiting, jobs/s":
                     [run_bullmq(store, f"q{next(NAMES)}", 50, waiting, 1000)[0]
                      for _ in range(options.rounds)] for waiting in (200, 0)}
        show("five groups", {"BullMQ, no tag, 50 in flight": rates})
    if "sizes" in options.parts:
        measure_sizes(options, sizes)
        show("by size", sizes)


if __name__ == "__main__":
    main()
