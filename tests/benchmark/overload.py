#!/usr/bin/python3
"""Measures three servers under more writes than they can store, beside etcd. Run it as root.

The servers' links, disks or CPUs are limited in turn. A closed loop finds the capacity, and an open
loop then offers multiples of it, each to a new cluster. When the load has ended, a probe measures
how long a put and a get stay slow.

Prints a Markdown table. A figure is bold if kv739 misses its target at twice the capacity or more,
or if the client could not offer the load. The exit status is then 1.
"""

import argparse
import contextlib
import http.client
import itertools
import json
import math
import os
import resource
import signal
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True

import bottlenecks  # noqa: E402
import fixture  # noqa: E402

INTERFACES = {"library": "lib739kv", "grpc": "gRPC", "redis": "Redis", "etcd": "etcd"}
BOTTLENECKS = {"link": "link", "disk": "disk", "cpu": "CPU"}
TIMEOUT_S = 5  # of each write; the driver's default
MAX_WARMUP_S = 16
PROBE_TIMEOUT_MS = 1000
MAX_IN_FLIGHT = 1_000_000
# One gRPC connection would hold back the calls that exceed the server's limit of streams.
CLIENTS = {"library": 1, "grpc": 8, "redis": 1, "etcd": 8}

# The closed loops that find the capacity. A busy CPU needs larger batches to reach its best rate.
CAPACITY_WARMUP_S = 1
IN_FLIGHT = (16, 64)
CPU_IN_FLIGHT = {"library": (1024, 4096), "grpc": (256, 768), "redis": (256, 768),
                 "etcd": (64, 256)}

# The targets.
MIN_SUCCESS = {"link": 0.9, "disk": 0.9, "cpu": 0.7}
MAX_UNKNOWN = 0.01
MAX_RECOVERY_S = 3
MIN_OFFERED = 0.95


def start_kv739(cluster, hosts, settings):
    cluster.configure([f"{host.address}:50051 resp=6379" for host in hosts])
    cluster.settings.write_text(settings)
    for host, address in zip(hosts, cluster.addresses):
        cluster.servers[address] = cluster.spawn(
            [*host.enter, "kv739d", "--cluster", cluster.config, "--listen", address,
             "--data", host.data / "kv739", "--settings", cluster.settings], address)
    cluster.wait_until_ready()
    fixture.wait_for("the spare WAL segments", lambda: not any(
        any(host.data.glob("kv739/wal/filling-*")) for host in hosts))


def start_etcd(cluster, hosts):
    def healthy(host):
        cluster.servers[host.address].check_running()
        connection = http.client.HTTPConnection(host.address, 2379, timeout=TIMEOUT_S)
        with contextlib.suppress(OSError), contextlib.closing(connection):
            connection.request("GET", "/health")
            return connection.getresponse().status == 200

    members = ",".join(f"{host.address}=http://{host.address}:2380" for host in hosts)
    for host in hosts:
        client, peer = f"http://{host.address}:2379", f"http://{host.address}:2380"
        cluster.servers[host.address] = cluster.spawn(
            [*host.enter, "etcd", "--name", host.address, "--data-dir", host.data / "etcd",
             "--initial-cluster", members, "--logger", "zap", "--log-level", "error",
             "--initial-advertise-peer-urls", peer, "--listen-peer-urls", peer,
             "--advertise-client-urls", client, "--listen-client-urls", client], host.address)
    fixture.wait_for("etcd", lambda: all(map(healthy, hosts)))


def result_of(driver, field):
    """Waits for the driver's line of JSON that has the field."""
    def line():
        return next((line for line in driver.output().splitlines(keepends=True)
                     if f'"{field}":' in line and line.endswith("\n")), None)
    driver.says(f'"{field}":')
    return json.loads(fixture.wait_for("the end of the line", line))


def warmup_for(multiple):
    """Returns the seconds after which a queue without a bound would cause timeouts, and one more.

    A write that arrives at time t ends at multiple * t. Below the capacity, no queue builds up.
    """
    if multiple <= 1:
        return 2 if multiple < 1 else TIMEOUT_S + 1
    return min(TIMEOUT_S * multiple / (multiple - 1) + 1, MAX_WARMUP_S)


class Curve:
    """Measures one interface with one bottleneck."""

    def __init__(self, options, hosts, bottleneck, interface):
        self.options, self.hosts = options, hosts
        self.bottleneck, self.interface = bottleneck, interface

    def settings(self):
        """Small WAL segments start quickly, but a slow disk must not have to fill another one."""
        settings = self.options.settings.read_text() if self.options.settings else ""
        if "wal_segment_bytes" not in settings:
            seconds = (self.options.warmup or MAX_WARMUP_S) + self.options.seconds
            mib = min(self.options.disk * seconds, 512) if self.bottleneck == "disk" else 0
            settings += f"\nstorage.wal_segment_bytes: {max(math.ceil(mib), 16)}MiB"
        return f"{settings}\ntls.mode: off\n"

    @contextlib.contextmanager
    def new_cluster(self):
        """The limits begin after the start, during which the servers fill their first WAL files."""
        with fixture.Cluster(self.options.build, self.options.programs) as cluster:
            cluster.environment["PATH"] += f":{self.options.build.resolve()}/tests/benchmark"
            for host in self.hosts:
                cluster.enter_context(host.empty_disk(block_device=self.bottleneck == "disk"))
            if self.interface == "etcd":
                start_etcd(cluster, self.hosts)
            else:
                start_kv739(cluster, self.hosts, self.settings())
            for host, server in zip(self.hosts, cluster.servers.values()):
                limit = getattr(host, f"limit_{self.bottleneck}")
                cluster.enter_context(limit(server, getattr(self.options, self.bottleneck)))
            yield cluster
            for server in cluster.servers.values():
                server.check_running()

    def drive(self, cluster, task, **flags):
        port = {"redis": 6379, "etcd": 2379}.get(self.interface)
        servers = [f"{host.address}:{port}" for host in self.hosts] if port else [cluster.config]
        default_size = 256 if self.bottleneck == "cpu" else 4000
        flags |= {"value_size": self.options.value_size or default_size,
                  "redis_connections": self.options.redis_connections,
                  "redis_depth": self.options.redis_depth or MAX_IN_FLIGHT}
        if task == "load":
            flags["clients"] = self.options.clients or CLIENTS[self.interface]
        arguments = [f"--{name.replace('_', '-')}={value}" for name, value in flags.items()]
        return cluster.spawn(["overload_driver", task, self.interface, *servers, *arguments])

    def log(self, text):
        if self.options.verbose:
            print(f"{self.bottleneck}, {self.interface}: {text}", file=sys.stderr, flush=True)

    def capacity(self):
        """Returns the best rate of two closed loops, whose queues are well below the timeout."""
        concurrencies = CPU_IN_FLIGHT[self.interface] if self.bottleneck == "cpu" else IN_FLIGHT
        seconds, rates = self.options.capacity_seconds, {}
        with self.new_cluster() as cluster:
            for in_flight in concurrencies:
                load = self.drive(cluster, "load", in_flight=in_flight, seconds=seconds,
                                  warmup=CAPACITY_WARMUP_S)
                rates[in_flight] = round(result_of(load, "succeeded")["succeeded"] / seconds)
                load.wait(fixture.TIMEOUT_S)
            self.log(f"writes per second, by writes in flight: {rates}")
            fixture.check(max(rates.values()) > 0, "no write succeeded in a closed loop")
        return max(rates.values())

    def offer(self, rate, warmup):
        """Returns the driver's counts and the probe's times."""
        options = self.options
        with self.new_cluster() as cluster:
            probe = self.drive(cluster, "probe", seconds=options.recovery_seconds,
                               timeout_ms=PROBE_TIMEOUT_MS)
            result = result_of(probe, "normal_s")
            load = self.drive(cluster, "load", rate=rate, warmup=warmup, seconds=options.seconds,
                              in_flight=min(math.ceil(rate * (TIMEOUT_S + 2)), MAX_IN_FLIGHT))
            time.sleep(warmup)
            asks_status = options.verbose and self.interface != "etcd"
            status = cluster.spawn(["kv739", "status"]) if asks_status else None
            time.sleep(max(options.seconds - 1, 0))
            result |= result_of(load, "succeeded")
            if not options.linger:
                load.send_signal(signal.SIGKILL)
            probe.send_signal(signal.SIGUSR1)
            result |= result_of(probe, "recovery_s")
            if status:
                lines = status.output().splitlines()[: options.status_lines] or ["(nothing yet)"]
                self.log("\n    ".join([f"status at {rate:.0f}/s:", *lines]))
        for outcome in ("unknown", "rejected"):
            for message in sorted(result[outcome], key=result[outcome].get, reverse=True)[:3]:
                self.log(f"{result[outcome][message]} {outcome}: {message}")
        return result

    def measure(self):
        capacity, seconds = self.options.capacity or self.capacity(), self.options.seconds
        for multiple in self.options.multiples:
            result = self.offer(multiple * capacity, self.options.warmup or warmup_for(multiple))
            unknown, rejected = sum(result["unknown"].values()), sum(result["rejected"].values())
            ended = max(result["succeeded"] + unknown + rejected, 1)
            cell = result | {
                "bottleneck": self.bottleneck, "interface": self.interface, "capacity": capacity,
                "multiple": multiple, "offered_per_s": result["started"] / seconds,
                "success_share": result["succeeded"] / seconds / capacity,
                "unknown_share": unknown / ended, "rejected_share": rejected / ended}
            yield cell | {"misses": misses_of(cell)}


def misses_of(cell):
    met = {"offered": cell["offered_per_s"] >= MIN_OFFERED * cell["multiple"] * cell["capacity"]}
    if cell["multiple"] >= 2 and cell["interface"] != "etcd":
        met |= {"successful": cell["success_share"] >= MIN_SUCCESS[cell["bottleneck"]],
                "unknown": cell["unknown_share"] < MAX_UNKNOWN,
                "recovery": cell["recovery_s"] is not None and cell["recovery_s"] < MAX_RECOVERY_S}
    return [column for column in met if not met[column]]


def print_row(cell, options, with_header):
    offered, recovery = cell["offered_per_s"], cell["recovery_s"]
    row = {
        "bottleneck": BOTTLENECKS[cell["bottleneck"]],
        "client": INTERFACES[cell["interface"]],
        "capacity": f"{cell['capacity']:,}/s",
        "offered": f"× {offered / cell['capacity']:.1f} ({offered:,.0f}/s)",
        "successful": f"× {cell['success_share']:.2f}",
        "unknown": f"{100 * cell['unknown_share']:.1f} %",
        "rejected": f"{100 * cell['rejected_share']:.1f} %",
        "latency, p50": f"{1000 * cell['p50_s']:,.1f} ms" if cell["succeeded"] else "",
        "recovery": f"> {options.recovery_seconds} s" if recovery is None else f"{recovery:.1f} s",
    }
    row |= {column: f"**{row[column]}**" for column in cell["misses"]}
    if with_header:
        print(f"| {' | '.join(row)} |\n|{'---|' * len(row)}")
    print(f"| {' | '.join(row.values())} |", flush=True)


def parse_options():
    def positive(kind):
        def number(text):
            if not 0 < kind(text) < math.inf:
                raise ValueError(text)
            return kind(text)
        return number

    def add_number(name, kind, default, text):
        suffix = "" if default is None else " (%(default)s)"
        parser.add_argument(name, type=positive(kind), default=default, metavar="N",
                            help=text + suffix)

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bottlenecks", nargs="+", choices=BOTTLENECKS, default=BOTTLENECKS)
    parser.add_argument("--interfaces", nargs="+", choices=INTERFACES, default=INTERFACES)
    parser.add_argument("--multiples", nargs="+", type=positive(float), default=[0.5, 1, 2, 10],
                        metavar="N", help="of the capacity (%(default)s)")
    add_number("--seconds", float, 8, "seconds in which the writes are counted")
    add_number("--warmup", float, None, "seconds of load before that (2 to 16, by the multiple)")
    add_number("--recovery-seconds", int, 10, "longest wait for normal latency")
    add_number("--capacity-seconds", float, 2.5, "seconds of each closed loop")
    add_number("--capacity", int, None, "writes per second to assume, instead of measuring them")
    add_number("--link", float, 20, "Mbit/s that each server can send")
    add_number("--disk", float, 2, "MB/s that each server can write")
    add_number("--cpu", float, 5, "percent of a core for each server, at least 5")
    add_number("--value-size", int, None, "bytes (4000; 256 if the CPU is the bottleneck)")
    add_number("--clients", int, None, "clients that share the load (1; 8 for gRPC and etcd)")
    add_number("--redis-connections", int, 1000, "largest size of the Redis client's pool")
    add_number("--redis-depth", int, None, "longest pipeline once the pool is full (no limit)")
    add_number("--status-lines", int, 3, "lines of the status that --verbose shows")
    parser.add_argument("--linger", action="store_true",
                        help="let the client finish its writes after the last arrival, instead of "
                             "killing it; that time counts as recovery")
    parser.add_argument("--settings", type=Path, help="a file with more settings of kv739d")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--programs", type=Path, metavar="DIR",
                        help="prefer the kv739d, kv739 and overload_driver in this directory")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the results here")
    parser.add_argument("--verbose", action="store_true",
                        help="show the status under load and the most frequent errors")
    options = parser.parse_args()
    if options.cpu < 5:
        parser.error("--cpu must be at least 5, because a CPU quota is at least 1 ms")
    if os.geteuid() != 0:
        parser.error("this benchmark creates cgroups and loop devices; run it as root")
    return options


def main():
    options = parse_options()
    os.environ["PATH"] += f":/usr/sbin:/sbin:{fixture.ROOT}/.local/tools"
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    cells = []
    with bottlenecks.hosts(3) as hosts:
        for bottleneck, interface in itertools.product(options.bottlenecks, options.interfaces):
            for cell in Curve(options, hosts, bottleneck, interface).measure():
                print_row(cell, options, with_header=not cells)
                cells.append(cell)
                if options.json:
                    options.json.write_text(json.dumps(cells, indent=1) + "\n")
    return 1 if any(cell["misses"] for cell in cells) else 0


if __name__ == "__main__":
    sys.exit(main())
