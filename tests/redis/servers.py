"""Context managers that run redis-server, or a kv739 cluster, on free loopback ports."""

import contextlib
import fcntl
import json
import os
import random
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

import resp

ROOT = Path(__file__).resolve().parents[2]
DEFAULT_BUILD = ROOT / "build/release"
TIMEOUT_S = 120
# The blocks and their lock files are those of tests/support/ports.cc.
PORT_BLOCK = 100
SMALL_STORAGE = "storage: {wal_segment_bytes: 8MiB, write_buffer_bytes: 8MiB}\n"
# On a busy machine, an election or a script can take longer than the defaults allow.
PATIENT = "redis: {timeout_ms: 30000, script_timeout_ms: 10000, allow_flush: true}\n"

T = TypeVar("T")


def wait_for(what: str, condition: Callable[[], T]) -> T:
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what}")
        time.sleep(0.05)
    return result


def is_free(port: int) -> bool:
    try:
        socket.create_server(("0.0.0.0", port)).close()
    except OSError:
        return False
    return True


def reserve_ports(count: int, stack: contextlib.ExitStack) -> list[int]:
    """Returns ports that no other test takes until `stack` closes."""
    first_ephemeral = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    allowed = os.environ.get("KV739_TEST_PORTS", f"10000-{first_ephemeral - 1}")
    first, last = map(int, allowed.split("-"))
    blocks = range(first, last + 2 - PORT_BLOCK, PORT_BLOCK)
    directory = Path(f"/tmp/kv739-test-ports-{os.getuid()}")
    directory.mkdir(mode=0o700, exist_ok=True)
    for block in random.SystemRandom().sample(blocks, len(blocks)):
        with contextlib.ExitStack() as attempt, contextlib.suppress(BlockingIOError):
            lock = attempt.enter_context((directory / str(block)).open("a"))
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            free = [port for port in range(block, block + PORT_BLOCK) if is_free(port)]
            if len(free) >= count:
                stack.enter_context(attempt.pop_all())
                return free[:count]
    raise AssertionError(f"no block of {count} free ports")


class Process:
    """A server that speaks RESP at `port` and appends its output to `log`."""

    def __init__(self, arguments: Sequence[str | Path], port: int, log: Path) -> None:
        self.port = port
        self.log = log
        with log.open("ab") as output:
            # The server ends with the test, even if the test is killed.
            self.popen = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *arguments],
                                          cwd=log.parent, stdout=output, stderr=output)

    def answers(self) -> bool:
        if self.popen.poll() is not None:
            raise AssertionError(f"the server exited:\n{self.log.read_text(errors='replace')}")
        try:
            with resp.Connection(self.port) as connection:
                connection.call("PING")
        except ConnectionError:
            return False
        return True

    def kill(self) -> None:
        self.popen.kill()
        self.popen.wait()


class RedisServer(contextlib.ExitStack):
    """A redis-server without persistence at `port`."""

    def __init__(self, extra_args: Sequence[str] = ()) -> None:
        super().__init__()
        self.extra_args = extra_args

    def __enter__(self) -> "RedisServer":
        with contextlib.ExitStack() as stack:
            self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kv739-")))
            self.ports = reserve_ports(1, stack)
            self.port = self.ports[0]
            process = Process(["redis-server", "--bind", "127.0.0.1", "--port", str(self.port),
                               "--save", "", *self.extra_args], self.port, self.home / "redis.log")
            stack.callback(process.kill)
            wait_for("redis-server", process.answers)
            self.enter_context(stack.pop_all())
        return self


class Cluster(contextlib.ExitStack):
    """The kv739d of the build tree `build`, with a Redis listener at each of `ports`.

    `settings` is YAML without a storage section. `config` is the cluster file. A server ends with
    the thread that started it. The ends of the server logs are printed after an exception.
    """

    def __init__(self, build: Path = DEFAULT_BUILD, servers: int = 5, groups_per_five: int = 1,
                 settings: str = PATIENT) -> None:
        super().__init__()
        self.build = build.resolve()
        self.size = servers
        self.groups_per_five = groups_per_five
        self.settings = settings
        self.processes: dict[int, Process] = {}

    def __enter__(self) -> "Cluster":
        with contextlib.ExitStack() as stack:
            self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kv739-")))
            self.write_files(reserve_ports(4 * self.size, stack))
            stack.push(self.stop)
            for server in range(self.size):
                self.launch(server)
            self.wait_until_ready()
            self.enter_context(stack.pop_all())
        return self

    def write_files(self, ports: list[int]) -> None:
        self.addresses = [f"127.0.0.1:{port}" for port in ports[0::4]]
        self.ports, self.http_ports, self.metrics_ports = ports[1::4], ports[2::4], ports[3::4]
        self.config = self.home / "cluster.conf"
        self.config.write_text(f"groups_per_five={self.groups_per_five}\n" + "".join(
            f"{address} resp={port} http={http} metrics={metrics}\n"
            for address, port, http, metrics
            in zip(self.addresses, self.ports, self.http_ports, self.metrics_ports)))
        self.write_settings(self.settings)

    def write_settings(self, settings: str) -> None:
        """Applies to the servers that start afterwards."""
        (self.home / "settings.yaml").write_text(SMALL_STORAGE + settings)

    def stop(self, failure: object, *_: object) -> None:
        for server, process in self.processes.items():
            process.kill()
            if failure:
                tail = process.log.read_text(errors="replace")[-3000:]
                print(f"---- end of the log of server {server}\n{tail}", file=sys.stderr)

    def launch(self, server: int) -> None:
        self.processes[server] = Process(
            [self.build / "server/kv739d", "--cluster", self.config, "--listen",
             self.addresses[server], "--data", f"data{server}", "--settings", "settings.yaml"],
            self.ports[server], self.home / f"server{server}.log")

    def kill(self, server: int) -> None:
        self.processes[server].kill()

    def restart(self, server: int) -> None:
        """Starts a killed server again, and waits for its listener."""
        self.launch(server)
        wait_for(f"server {server}", self.processes[server].answers)

    def kv739(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        result = subprocess.run(
            [self.build / "client/command/kv739", "-c", self.config, *arguments], input="",
            capture_output=True, text=True, errors="replace", timeout=TIMEOUT_S)
        if check and result.returncode != 0:
            raise AssertionError(f"kv739 {' '.join(arguments)}: {result.stdout}{result.stderr}")
        return result

    def status(self) -> dict[str, Any]:
        return json.loads(self.kv739("--json", "status", check=False).stdout or "{}")

    def leaders(self) -> dict[int, int]:
        """The leading server of each group that has one."""
        return {group["id"]: self.addresses.index(group["leader"])
                for group in self.status().get("groups", []) if group["leader"]}

    def wait_until_ready(self) -> None:
        """Waits until the cluster is healthy and has reached the feature level of its servers."""
        def ready() -> bool:
            if not all(process.answers() for process in self.processes.values()):
                return False
            status = self.kv739("--json", "status", check=False)
            if status.returncode != 0:
                return False
            report = json.loads(status.stdout)
            return all(one["feature_level"] == report["feature_level"] for one in report["servers"])
        wait_for("a healthy cluster", ready)
