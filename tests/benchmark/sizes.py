#!/usr/bin/python3
"""Measures clusters of several sizes on this host, in a private network.

  idle  time of the first start and of a restart, and what an idle server costs
  load  puts and gets per second, if each server has the same share of a core

`load` needs root and the cgroup controller `cpu`. Prints Markdown tables of the median
(lowest-highest) of the rounds.
"""

import argparse
import contextlib
import ctypes
import os
import statistics
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import fixture
import plot
from ranges import new_table, show

IDLE_S = 10
PERIOD_US = 100_000
CGROUPS = Path("/sys/fs/cgroup")
KINDS = {"put": 3, "get": 1}  # KV739_PUT, KV739_GET
VALUE = b"v" * 256


def configure(cluster, options, servers):
    cluster.configure([f"127.0.0.1:{20000 + n}" for n in range(servers)])
    cluster.settings.write_text(options.settings.read_text() if options.settings else "")


def timed_start(cluster, supervised):
    start = time.monotonic()
    if supervised:
        cluster.servers["supervisor"] = cluster.spawn(
            ["kv739d", "-c", cluster.config, "--settings", cluster.settings])
    else:
        for address in cluster.addresses:
            cluster.launch(address)
    cluster.kv739("--timeout", "120000", "--connect-timeout", "120000", "status", "--wait")
    return time.monotonic() - start


def cpu_seconds(processes):
    files = [file for one in processes
             for file in Path(f"/proc/{one.pid}/task").glob("*/schedstat")]
    return sum(int(file.read_text().split()[0]) for file in files) / 1e9


def memory_mib(process):
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) / 1024


def count_connections():
    established = "01"
    lines = [line.split() for name in ("tcp", "tcp6")
             for line in Path("/proc/net", name).read_text().splitlines()]
    return sum(fields[3] == established for fields in lines) / 2


def measure_idle(options, servers, row):
    with fixture.Cluster(options.build) as cluster:
        configure(cluster, options, servers)
        row["first start, s"].append(timed_start(cluster, supervised=False))
        time.sleep(IDLE_S)
        processes = list(cluster.servers.values())
        before = cpu_seconds(processes)
        time.sleep(IDLE_S)
        row["% of a core"].append(100 * (cpu_seconds(processes) - before) / IDLE_S / servers)
        row["MiB"].append(statistics.mean(map(memory_mib, processes)))
        row["connections"].append(count_connections() / servers)
        cluster.kill(*cluster.addresses)
        row["restart, s"].append(timed_start(cluster, supervised=False))
    with fixture.Cluster(options.build) as cluster:
        configure(cluster, options, servers)
        row["supervised start, s"].append(timed_start(cluster, supervised=True))


@contextlib.contextmanager
def limited(process, percent):
    """Limits a process to a share of a core, with cgroups of version 1 or 2."""
    quota = round(PERIOD_US * percent / 100)
    root = CGROUPS / "cpu" if (CGROUPS / "cpu").is_dir() else CGROUPS
    group = root / f"kv739-{process.pid}"
    group.mkdir()
    try:
        if root == CGROUPS:
            (group / "cpu.max").write_text(f"{quota} {PERIOD_US}")
        else:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota))
        (group / "cgroup.procs").write_text(str(process.pid))
        yield
    finally:
        process.kill_with_children()
        group.rmdir()


class Operation(ctypes.Structure):
    """kv739_operation"""
    _fields_ = [("kind", ctypes.c_int), ("key", ctypes.c_char_p), ("key_length", ctypes.c_size_t),
                ("value", ctypes.c_char_p), ("value_length", ctypes.c_size_t),
                ("expected", ctypes.c_uint64)]


class Client:
    """Sends prepared batches through lib739kv, so that Python costs nothing per request."""

    def __init__(self, cluster, build):
        self.library = ctypes.CDLL(str(build / "client/lib739kv.so"))
        self.library.kv739_result_server.restype = ctypes.c_char_p
        self.library.kv739_last_error.restype = ctypes.c_char_p
        self.handle = ctypes.c_void_p()
        self.check(self.library.kv739_open(bytes(cluster.config), None, ctypes.byref(self.handle)))
        cluster.callback(self.library.kv739_close, self.handle)

    def check(self, code):
        fixture.check(code == 0, self.library.kv739_last_error())

    def send(self, batch, results=None):
        codes = (ctypes.c_int * len(batch))()
        self.check(self.library.kv739_client_batch(
            self.handle, batch, ctypes.c_size_t(len(batch)), 60_000, codes, results))

    def load(self, keys):
        """Writes the keys, and returns those of each leader."""
        results = (ctypes.c_void_p * len(keys))()
        self.send(make_batch("put", keys), results)
        by_leader = defaultdict(list)
        for key, result in zip(keys, map(ctypes.c_void_p, results)):
            by_leader[self.library.kv739_result_server(result)].append(key)
            self.library.kv739_result_free(result)
        return list(by_leader.values())

    def rate(self, batch, seconds):
        self.send(batch)
        start, requests = time.monotonic(), 0
        while time.monotonic() < start + seconds:
            self.send(batch)
            requests += len(batch)
        return requests / (time.monotonic() - start)


def make_batch(workload, keys):
    value = VALUE if workload == "put" else b""
    return (Operation * len(keys))(
        *(Operation(KINDS[workload], key, len(key), value, len(value)) for key in keys))


def measure_load(options, servers, row):
    groups = servers // 5
    with fixture.Cluster(options.build) as cluster, ThreadPoolExecutor(groups) as pool:
        configure(cluster, options, servers)
        cluster.start()
        client = Client(cluster, options.build)
        keys = client.load([b"key-%012d" % n for n in range(2 * options.in_flight * groups)])
        fixture.check(len(keys) == groups, "a leader changed while the keys were written")
        for process in cluster.servers.values():
            cluster.enter_context(limited(process, options.share))
        for workload in KINDS:
            batches = [make_batch(workload, some[:options.in_flight]) for some in keys]
            row[f"{workload}s/s"].append(
                sum(pool.map(client.rate, batches, [options.seconds] * groups)))


def draw(table, path):
    series = []
    for name, color in (("puts/s", "#c0392b"), ("gets/s", "#2980b9")):
        rates = [(int(servers), statistics.median(row[name])) for servers, row in table.items()]
        series.append((name[:4], color, "none", [(n, rate / rates[0][1]) for n, rate in rates]))
    series.append(("proportional", "#7f8c8d", "5 3", [(n, n / rates[0][0]) for n, _ in rates]))
    path.write_text(plot.picture(series, "servers", "relative throughput", False, False))


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=("idle", "load"))
    parser.add_argument("servers", type=int, nargs="*", default=[5, 10, 25, 50],
                        help="the sizes (%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="(%(default)s)")
    parser.add_argument("--share", type=float, default=2.5, help="%% of a core (%(default)s)")
    parser.add_argument("--in-flight", type=int, default=200, help="per group (%(default)s)")
    parser.add_argument("--seconds", type=float, default=8, help="per workload (%(default)s)")
    parser.add_argument("--chart", type=Path, help="an SVG file for the results of `load`")
    parser.add_argument("--settings", type=Path, help="a settings file for all servers")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    options = parser.parse_args()
    if min(options.servers) < 5:
        parser.error("a cluster needs at least 5 servers")
    if options.part == "load" and os.geteuid() != 0:
        parser.error("`load` creates cgroups; run it as root")
    fixture.enter_private_network(required=True)
    table = new_table()
    measure = measure_idle if options.part == "idle" else measure_load
    for _ in range(options.rounds):
        for servers in options.servers:
            measure(options, servers, table[str(servers)])
    show("servers", table)
    if options.chart and options.part == "load":
        draw(table, options.chart)


if __name__ == "__main__":
    main()
