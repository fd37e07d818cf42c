#!/usr/bin/python3
"""Compares the time of one `kv739 get` with that of one `etcdctl get`.

Starts three kv739 servers and one etcd on 127.0.0.1, and runs the two commands in turn. Exits
with 1 if the median time of kv739 is longer.
"""

import argparse
import contextlib
import os
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


@contextlib.contextmanager
def running(command: list[str], log: Path) -> Iterator[None]:
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        yield
    finally:
        process.terminate()
        process.wait()


def store_key(client: list[str], log: Path) -> None:
    deadline = time.monotonic() + 60
    while subprocess.run([*client, "put", "k", "v"], capture_output=True, check=False).returncode:
        if time.monotonic() > deadline:
            sys.exit(f"{client[0]} cannot write; its server logged:\n{log.read_text()[-2000:]}")
        time.sleep(0.1)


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
    parser.add_argument("--ports", type=int, default=23950, help="the first of 11 free ports")
    options = parser.parse_args()
    if not (shutil.which("etcd") and shutil.which("etcdctl")):
        parser.error("install the packages etcd-server and etcd-client")
    if options.runs < 2:
        parser.error("--runs must be at least 2")
    for name in [name for name in os.environ if name.startswith(("KV739_", "ETCD"))]:
        del os.environ[name]
    port = options.ports
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        config = work / "cluster.conf"
        config.write_text("".join(f"127.0.0.1:{p} http={p + 3} metrics={p + 6}\n"
                                  for p in range(port, port + 3)))
        url, peer = f"http://127.0.0.1:{port + 9}", f"http://127.0.0.1:{port + 10}"
        kv739d = [str(options.build / "server/kv739d"), "-c", str(config),
                  "--data-root", str(work / "kv739")]
        etcd = ["etcd", "--data-dir", str(work / "etcd"), "--listen-client-urls", url,
                "--advertise-client-urls", url, "--listen-peer-urls", peer,
                "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"]
        clients = {"kv739": [str(options.build / "client/command/kv739"), "-c", str(config)],
                   "etcdctl": ["etcdctl", "--endpoints", url]}
        with running(kv739d, work / "kv739.log"), running(etcd, work / "etcdctl.log"):
            for name, client in clients.items():
                store_key(client, work / f"{name}.log")
            return compare(clients, options.runs)


if __name__ == "__main__":
    sys.exit(main())
