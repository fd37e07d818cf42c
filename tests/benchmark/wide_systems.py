"""The systems that wide_table.py compares: their servers, their keys and their clients."""

import argparse
import base64
import contextlib
import dataclasses
import json
import os
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Self

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))

import fixture  # noqa: E402
import resp  # noqa: E402

PREFIX = "data/"
PYTHON_DRIVER = Path(__file__).resolve().parent / "wide_driver/python_driver.py"
# Operations per second as `rate`, and in µs `p50`, `p99`, and the CPU time of `servers` and
# `clients` for each operation. That is one call or pipeline, or one key of an import or a restore.
Figures = dict[str, float]
Step = Callable[[float], Figures]  # works for that many seconds


@dataclasses.dataclass(frozen=True)
class Row:
    work: str  # one of the driver's, "import" or "restore"
    target: float = 0
    peer: str = "valkey"
    by: str = "rate"  # or p50 or p99
    servers: int = 5
    groups: int = 1
    sorted: bool = False  # the keys are in a sorted namespace
    settings: str = ""
    apart: str = ""  # rows that differ in this never share a cluster
    interface: str = "c"  # of kv739
    processes: int = 1
    threads: int = 1
    keys: int = 10_000
    others: int = 0  # unrelated keys
    scattered: int = 0  # 1: the names of the keys are not in order
    size: int = 100  # of a value
    batch: int = 1
    reads: int = 0  # percent
    pause: int = 0  # µs after each operation
    # In these, | separates words, # is a number and @ a value. `fill` creates what `command`
    # uses, and its words after the / are repeated.
    command: str = ""
    fill: str = ""
    directory: str = ""  # within PREFIX

    @property
    def prefix(self) -> str:
        own = f"{self.work}/" if self.work in ("event", "import") else ""
        return PREFIX + (self.directory or f"{own}{self.keys}x{self.size}{self.scattered}/")


def cpu_seconds(pid: int) -> float:
    """Of a process and its descendants, in the kernel's own precision."""
    try:
        ended = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
        own = time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid() computes it
        children = sum(map(cpu_seconds, fixture.children_of(pid)))
    except OSError:  # it has ended meanwhile
        return 0
    return own + children + sum(map(int, ended)) / os.sysconf("SC_CLK_TCK")


def children_cpu() -> float:
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


class System:
    """Running servers."""

    def __init__(self, options: argparse.Namespace, box: fixture.Cluster, row: Row) -> None:
        self.options, self.box, self.count = options, box, row.servers
        self.loaded: set[tuple[str, str]] = set()

    @classmethod
    @contextlib.contextmanager
    def running(cls, options: argparse.Namespace, row: Row,
                backup: Path | None = None) -> Iterator[Self]:
        installed = options.installed
        with fixture.Cluster(options.build, installed and installed / "bin") as box:
            paths = [*options.peers, box.environment["PATH"], fixture.ROOT / ".local/tools"]
            box.environment |= {"PATH": ":".join(map(str, paths)),
                                "PYTHONPATH": str(options.module)}
            if installed:
                box.environment["LD_LIBRARY_PATH"] = str(installed / "lib")
            system = cls(options, box, row)
            system.start(row, backup)
            yield system

    def start(self, row: Row, backup: Path | None) -> None:
        raise NotImplementedError

    def reach(self, interface: str) -> dict[str, object]:
        """The driver's arguments that say how it connects."""
        raise NotImplementedError

    def save(self, backup: Path) -> None:
        raise NotImplementedError

    def import_line(self, key: str, value: str) -> bytes:
        raise NotImplementedError

    def import_command(self) -> list[str]:
        """It gets the file `keys` as its input."""
        raise NotImplementedError

    def cpu(self) -> float:
        return sum(cpu_seconds(server.pid) for server in self.box.processes)

    def settle(self) -> None:
        """Waits up to 10 s for the work that follows a start or a load, as on new WAL files."""

        def written() -> list[str]:
            return [line for server in self.box.processes
                    for line in Path(f"/proc/{server.pid}/io").read_text().splitlines()
                    if "write_bytes" in line]

        for _ in range(50):
            cpu, disk = self.cpu(), written()
            time.sleep(0.2)
            if self.cpu() - cpu < 0.02 and written() == disk:
                return

    def load(self, row: Row) -> None:
        """Writes the keys of the row, the elements of its collection, or its file."""
        if (row.prefix, row.fill) in self.loaded:
            return
        self.loaded.add((row.prefix, row.fill))
        if row.others:
            self.write_keys(Row("load", keys=row.others, directory="others/"))
        if row.fill:
            self.fill(row)
        elif row.work == "import":
            with (self.box.home / "keys").open("wb") as file:
                for n in range(row.keys):
                    value = base64.b64encode(os.urandom(row.size)).decode()[: row.size]
                    file.write(self.import_line(f"{row.prefix}{n:09}", value))
        else:
            self.write_keys(row)

    def write_keys(self, row: Row) -> None:
        batch = next(n for n in (100, 10, 1) if row.keys % n == 0 and n * row.size <= 1_024_000)
        with self.clients(Row("load", threads=8, batch=batch, keys=row.keys, size=row.size,
                              scattered=row.scattered,
                              directory=row.prefix.removeprefix(PREFIX))) as step:
            step(300)

    def fill(self, row: Row) -> None:
        head, repeated = (part.split("|") for part in row.fill.split("/"))
        port = int(str(self.reach("redis")["address"]).rpartition(":")[2])
        with resp.Connection(port) as connection:
            for first in range(0, row.keys, 500):
                words = [word.replace("#", str(n * 7919 % row.keys)).replace("@", "v" * row.size)
                         for n in range(first, first + 500) for word in repeated]
                reply = connection.call(*head, *words)
                fixture.check(not isinstance(reply, resp.Error), reply)

    @contextlib.contextmanager
    def clients(self, row: Row) -> Iterator[Step]:
        if row.work == "import":
            yield lambda _: self.import_keys(row.keys)
            return
        fields = dataclasses.asdict(row) | {"prefix": row.prefix} | self.reach(row.interface)
        driver = self.options.build / "tests/benchmark/wide_driver"
        program = [sys.executable, PYTHON_DRIVER] if row.interface == "python" else [driver]
        command = ["setpriv", "--pdeathsig", "KILL", *program,
                   *(f"{name}={value}" for name, value in fields.items())]
        with contextlib.ExitStack() as stack:
            drivers = []
            for _ in range(row.processes):
                drivers.append(stack.enter_context(subprocess.Popen(
                    command, env=self.box.environment, text=True, stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE)))
                stack.callback(drivers[-1].kill)
            yield lambda seconds: self.work(drivers, seconds)

    def work(self, drivers: list[subprocess.Popen[str]], seconds: float) -> Figures:
        def spent() -> tuple[float, float]:
            return self.cpu(), sum(cpu_seconds(driver.pid) for driver in drivers)

        before = spent()
        for driver in drivers:
            print(seconds, file=driver.stdin, flush=True)
        results = [list(map(float, driver.stdout.readline().split())) for driver in drivers]
        fixture.check(all(results), f"a client of {type(self).__name__} has failed")
        counts, took, p50, p99 = zip(*results)
        servers, clients = ((now - then) / sum(counts) * 1e6 for now, then in zip(spent(), before))
        return {"rate": sum(counts) / max(took), "p50": statistics.median(p50), "p99": max(p99),
                "servers": servers, "clients": clients}

    def import_keys(self, count: int) -> Figures:
        began, servers, clients = time.monotonic(), self.cpu(), children_cpu()
        with (self.box.home / "keys").open() as keys:
            result = subprocess.run(self.import_command(), cwd=self.box.home, stdin=keys,
                                    env=self.box.environment, capture_output=True)
        fixture.check(result.returncode == 0, result)
        return {"rate": count / (time.monotonic() - began),
                "servers": (self.cpu() - servers) / count * 1e6,
                "clients": (children_cpu() - clients) / count * 1e6}


class Kv739(System):
    def start(self, row: Row, backup: Path | None) -> None:
        self.box.settings.write_text(row.settings)
        if row.servers == 1:
            port, http, metrics, redis = self.box.reserve_ports(4)
            self.box.redis_ports = [redis]
            self.box.spawn(["kv739d", "--single", "--data", "data", "--settings", self.box.settings,
                            f"--listen=127.0.0.1:{port}", f"--http-port={http}",
                            f"--metrics-port={metrics}", f"--redis-port={redis}"]
                           ).wait_for_redis(redis)
            return
        self.box.configure(row.servers, row.groups, redis=True)
        self.box.start()
        if row.sorted:
            self.box.kv739("namespace", "add", "data", "--prefix", PREFIX, "--sorted", "--wait")
        if backup:
            self.box.kv739("restore", str(backup))

    def reach(self, interface: str) -> dict[str, object]:
        """Redis clients go to a follower, as four of five do. A single server has only those."""
        leader = self.box.leaders()[0] if self.count > 1 else 0
        follower = f"127.0.0.1:{self.box.redis_ports[(leader + 1) % self.count]}"
        return {"address": follower if interface == "redis" else self.box.address(leader),
                "replicas": 0}

    def save(self, backup: Path) -> None:
        self.box.kv739("backup", "create", str(backup))

    def import_line(self, key: str, value: str) -> bytes:
        return json.dumps({"key": key, "value": value}).encode() + b"\n"

    def import_command(self) -> list[str]:
        return ["kv739", "import", "keys"]


class Valkey(System):
    def start(self, row: Row, backup: Path | None) -> None:
        ports = self.box.reserve_ports(self.count)
        self.port = ports[0]
        for port in ports:
            (self.box.home / str(port)).mkdir()
            follow = [] if port == self.port else ["--replicaof", "127.0.0.1", str(self.port)]
            self.box.spawn(["valkey-server", "--bind", "127.0.0.1", "--port", str(port),
                            "--dir", str(port), "--save", "", "--appendonly", "yes",
                            "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
                            *follow]).wait_for_redis(port)
        with resp.Connection(self.port) as connection:
            fixture.wait_for("the replicas of Valkey", lambda: connection.call(
                "INFO", "replication").count(b"state=online") == self.count - 1)

    def reach(self, interface: str) -> dict[str, object]:
        return {"interface": "redis", "address": f"127.0.0.1:{self.port}",
                "replicas": self.count // 2}

    def import_line(self, key: str, value: str) -> bytes:
        return resp.encode("SET", key, value)

    def import_command(self) -> list[str]:
        return ["redis-cli", "-p", str(self.port), "--pipe"]


class Etcd(System):
    def start(self, row: Row, backup: Path | None) -> None:
        urls = [f"http://127.0.0.1:{port}" for port in self.box.reserve_ports(2 * self.count)]
        self.endpoints, peers = urls[: self.count], urls[self.count :]
        cluster = ",".join(f"m{n}={peer}" for n, peer in enumerate(peers))
        members = [["--name", f"m{n}", "--initial-cluster", cluster,
                    "--initial-advertise-peer-urls", peer] for n, peer in enumerate(peers)]
        if backup:
            restores = [self.box.spawn(["etcdctl", "snapshot", "restore", backup, *member])
                        for member in members]
            for restore in restores:
                fixture.check(restore.wait() == 0, restore.output())
            self.box.processes.clear()
        for member, peer, endpoint in zip(members, peers, self.endpoints):
            self.box.spawn(["etcd", *member, "--logger", "zap", "--log-level", "error",
                            "--listen-peer-urls", peer, "--listen-client-urls", endpoint,
                            "--advertise-client-urls", endpoint])
        self.leader()

    def leader(self) -> str:
        def find() -> str:
            for server in self.box.processes:
                server.check_running()
            status = self.box.call(["etcdctl", "--endpoints", ",".join(self.endpoints),
                                    "endpoint", "status", "--write-out", "json"]).stdout
            for member in json.loads(status or "[]") or []:
                if member["Status"].get("leader") == member["Status"]["header"]["member_id"]:
                    return str(member["Endpoint"]).removeprefix("http://")
            return ""

        return fixture.wait_for("a leader of etcd", find)

    def reach(self, interface: str) -> dict[str, object]:
        return {"interface": "etcd", "address": self.leader()}

    def save(self, backup: Path) -> None:
        saved = self.box.call(["etcdctl", "--endpoints", self.leader(), "snapshot", "save", backup])
        fixture.check(saved.returncode == 0, saved)
