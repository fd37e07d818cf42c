#!/usr/bin/python3
"""Compares the time of one `kv739 get` with that of one `etcdctl get`.

Starts three kv739 servers and one etcd on 127.0.0.1, and runs the two commands in turn. Exits
with 1 if the median time of kv739 is longer.
"""

import argparse
import os
import resource
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

from ranges import ROOT, etcd_cluster, kv739_cluster, run


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def time_get(client: list[str]) -> tuple[float, float]:
    """Elapsed and CPU time in milliseconds."""
    cpu, start = children_cpu(), time.perf_counter()
    subprocess.run([*client, "get", "k"], stdout=subprocess.DEVNULL, check=True)
    return 1000 * (time.perf_counter() - start), 1000 * (children_cpu() - cpu)


def compare(clients: dict[str, list[str]], runs: int) -> int:
    times: dict[str, list[tuple[float, float]]] = {name: [] for name in clients}
    for _ in range(runs):
        for name, client in clients.items():
            times[name].append(time_get(client))
    print("COMMAND       MEDIAN ms  90% ms  CPU ms")
    medians = {}
    for name, samples in times.items():
        elapsed, cpu = zip(*samples)
        medians[name] = statistics.median(elapsed)
        slow = statistics.quantiles(elapsed, n=10)[-1]
        print(f"{name + ' get':12} {medians[name]:10.1f} {slow:7.1f} {statistics.median(cpu):7.1f}")
    return int(medians["kv739"] > medians["etcdctl"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=ROOT / "build/release")
    parser.add_argument("--runs", type=int, default=200)
    parser.set_defaults(settings=None)
    options = parser.parse_args()
    if not (shutil.which("etcd") and shutil.which("etcdctl")):
        parser.error("install the packages etcd-server and etcd-client")
    if options.runs < 2:
        parser.error("--runs must be at least 2")
    for name in [name for name in os.environ if name.startswith(("KV739_", "ETCD"))]:
        del os.environ[name]
    with kv739_cluster(options, groups=1, size=3) as ours, etcd_cluster(options, size=1) as etcd:
        clients = {"kv739": ours.kv739, "etcdctl": ["etcdctl", "--endpoints", etcd.target[-1]]}
        for client in clients.values():
            run([*client, "put", "k", "v"])
        return compare(clients, options.runs)


if __name__ == "__main__":
    sys.exit(main())
