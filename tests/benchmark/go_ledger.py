#!/usr/bin/python3
"""Transfers per second of a ledger in Go, with the clients of kv739 and of etcd.

Needs `./run install compare`. Each system has three servers, with TLS on all connections, and
kv739 has two groups. The systems take turns, and each ratio is taken within one round. Prints a
Markdown table of medians, with the lowest and the highest figure.
"""

import argparse
import os
import statistics
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
sys.dont_write_bytecode = True

import fixture  # noqa: E402

SERVERS = 3
STATE = fixture.ROOT / ".local"
MODULE = "kv739.example/kv739.git/client/go"
CERTIFICATE, KEY = "127.0.0.1.crt", "127.0.0.1.key"


def compile_ledger(cluster: fixture.Cluster) -> None:
    """Debian's copy of etcd's client works only with a GOPATH."""
    go = STATE / "go"
    link = cluster.home / "go/src" / MODULE
    link.parent.mkdir(parents=True)
    link.symlink_to(fixture.ROOT / "client/go")
    language = [f"-gcflags={packages}-lang=go1.24" for packages in ("", f"{MODULE}=")]
    subprocess.run(
        ["go", "build", *language, Path(__file__).resolve().with_suffix(".go")],
        cwd=cluster.home, check=True, env=cluster.environment | {
            "GO111MODULE": "off", "GOPATH": f"{cluster.home}/go:{go}/usr/share/gocode",
            "GOCACHE": f"{go}/cache", "CGO_ENABLED": "0"})


def start_kv739(cluster: fixture.Cluster) -> str:
    for arguments in (["ca"], ["server", "127.0.0.1"], ["user", "ann", "--role", "admin"]):
        cluster.kv739("cert", *arguments, "--dir", ".")
    cluster.configure(SERVERS, groups_per_five=2)
    cluster.settings.write_text(f"tls: {{ca: ca.crt, certificate: {CERTIFICATE}, key: {KEY}}}")
    cluster.client_options += ["--ca", "ca.crt", "--cert", "ann.crt", "--key", "ann.key"]
    cluster.start()
    cluster.kv739("rebalance", "pause")
    return ",".join(cluster.addresses)


def start_etcd(cluster: fixture.Cluster) -> str:
    urls = [f"https://127.0.0.1:{port}" for port in cluster.reserve_ports(2 * SERVERS)]
    clients, peers = urls[:SERVERS], urls[SERVERS:]
    flags = f"cert-file={CERTIFICATE} key-file={KEY} trusted-ca-file=ca.crt client-cert-auth"
    tls = [f"--{side}{flag}" for side in ("", "peer-") for flag in flags.split()]
    members = ",".join(f"m{i}={peer}" for i, peer in enumerate(peers))
    servers = [cluster.spawn([
        "etcd", f"--name=m{i}", f"--data-dir=etcd{i}", f"--initial-cluster={members}", *tls,
        f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
        f"--listen-client-urls={client}", f"--advertise-client-urls={client}", "--logger=zap"])
        for i, (client, peer) in enumerate(zip(clients, peers))]
    for server in servers:
        server.says("published local member to cluster")
    return ",".join(clients)


class Round(NamedTuple):
    rate: float
    client_us: float  # of CPU for each transfer, including the warm-up and the final check
    servers_us: float


def measure(cluster: fixture.Cluster, system: str, arguments: list[str]) -> Round:
    def cpu_seconds() -> tuple[float, float]:
        stats = [Path(f"/proc/{one.pid}/stat").read_text().split() for one in cluster.processes]
        ticks = sum(int(stat[13]) + int(stat[14]) for stat in stats if system in stat[1])
        return sum(os.times()[2:4]), ticks / os.sysconf("SC_CLK_TCK")
    before = cpu_seconds()
    result = cluster.call(["./go_ledger", f"-system={system}", *arguments])
    fixture.check(result.returncode == 0, result)
    rate, transfers = map(float, result.stdout.split())
    return Round(rate, *((new - old) * 1e6 / transfers for old, new in zip(before, cpu_seconds())))


def spread(figures: Sequence[float], digits: int = 0) -> str:
    median, low, high = (f"{one:,.{digits}f}" for one in (
        statistics.median(figures), min(figures), max(figures)))
    return f"{median} ({low} to {high})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()
    with fixture.Cluster(options.build) as cluster:
        cluster.environment["PATH"] = f"{STATE}/tools:{cluster.environment['PATH']}"
        compile_ledger(cluster)
        servers = {"kv739": start_kv739(cluster), "etcd": start_etcd(cluster)}
        cases = {"kv739, two groups": ("kv739", "bank"), "etcd": ("etcd", "bank"),
                 "kv739, one hash tag": ("kv739", "{bank}")}
        rounds: dict[str, list[Round]] = {name: [] for name in cases}
        for number in range(options.rounds):
            for name, (system, prefix) in cases.items():
                rounds[name].append(measure(cluster, system, [
                    f"-servers={servers[system]}", f"-prefix={prefix}/{number}/",
                    f"-duration={options.seconds}s"]))
    print("| ledger | transfers per second | × etcd | µs of CPU: client | servers |")
    print("|---|---|---|---|---|")
    for name, own in rounds.items():
        rates, client_us, servers_us = zip(*own)
        ratios = [rate / of_etcd.rate for rate, of_etcd in zip(rates, rounds["etcd"])]
        cells = name, spread(rates), spread(ratios, 2), spread(client_us), spread(servers_us)
        print("|", " | ".join(cells), "|")


if __name__ == "__main__":
    main()
