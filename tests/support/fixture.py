#!/usr/bin/python3
"""Real kv739d servers for tests and benchmarks in Python. cluster.h is the fixture for C++.

As a program, it starts five servers, and prints a line with their process ids and a line with their
metrics ports. They run until SIGTERM or the end of standard input.
"""

import argparse
import contextlib
import ctypes
import fcntl
import functools
import json
import os
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Self, TypeVar

ROOT = Path(__file__).resolve().parents[2]
DEFAULT_BUILD = ROOT / "build/release"
TIMEOUT_S = 120
SKIPPED = 77
OPTIONS = argparse.Namespace()  # set by run_tests()
# The blocks and their lock files are those of ports.cc.
PORT_BLOCK = 100
PORT_LOCKS = Path(f"/tmp/kv739-test-ports-{os.getuid()}")

T = TypeVar("T")
Command = Sequence[str | Path]
Server = int | str  # a position in the cluster file, or an address


def check(condition: object, detail: object) -> None:
    if not condition:
        raise AssertionError(detail)


def wait_for(what: str, condition: Callable[[], T], timeout_s: float = TIMEOUT_S) -> T:
    """Returns the first true result. A condition that runs programs is polled less often."""
    deadline = time.monotonic() + timeout_s
    while True:
        children_cpu = sum(os.times()[2:4])
        if result := condition():
            return result
        check(time.monotonic() < deadline, f"timed out waiting for: {what}")
        time.sleep(min(0.02 + 4 * (sum(os.times()[2:4]) - children_cpu), 0.25))


def _unshare_network() -> None:
    clone_newuser, clone_newnet = 0x10000000, 0x40000000
    siocsifflags, iff_up = 0x8914, 0x1
    libc = ctypes.CDLL(None)
    if libc.unshare(clone_newnet) != 0:
        # Without root, a user namespace grants the permission.
        user, group = os.geteuid(), os.getegid()
        check(libc.unshare(clone_newuser | clone_newnet) == 0, "unshare failed")
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")
    with socket.socket() as handle:
        fcntl.ioctl(handle, siocsifflags, struct.pack("16sH22x", b"lo", iff_up))
    # A connection of curl or Python would otherwise keep a later server from its default port.
    with contextlib.suppress(OSError):  # a container may have made the file read-only
        Path("/proc/sys/net/ipv4/ip_local_reserved_ports").write_text("50051-50150,60051-60150")


@functools.cache
def _may_unshare_network() -> bool:
    """A child tries, because a partial failure cannot be undone.

    It does so only once, because a fork can hang after a test has started gRPC's threads.
    """
    try:
        subprocess.run(["true"], preexec_fn=_unshare_network)
    except subprocess.SubprocessError:
        return False
    return True


def enter_private_network(required: bool = False) -> None:
    """Moves this process, which must have one thread, to a new network that has only loopback.

    Where that is not allowed, it stays on the host's network, or exits if one is `required`.
    """
    if _may_unshare_network():
        _unshare_network()
    elif required:
        print("skipped: fixed ports need a network namespace, which this host does not allow")
        sys.exit(SKIPPED)


def _is_free(port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_server(("0.0.0.0", port)):
        return True
    return False


def children_of(pid: int) -> list[int]:
    children: list[int] = []
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # the thread may have ended
            children += map(int, (thread / "children").read_text().split())
    return children


def _kill_tree(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError, FileNotFoundError), open(os.pidfd_open(pid)) as fd:
        os.kill(pid, signal.SIGSTOP)  # so that it neither starts nor reaps a child
        for child in children_of(pid):
            _kill_tree(child)
        os.kill(pid, signal.SIGKILL)
        select.select([fd], [], [])


class Process(subprocess.Popen[bytes]):
    """Writes to `log`. It ends with the thread that started it, even if the test is killed."""

    def __init__(self, command: Command, log: Path, environment: dict[str, str]) -> None:
        self.log = log
        with log.open("wb") as output:
            super().__init__(["setpriv", "--pdeathsig", "KILL", *command], cwd=log.parent,
                             env=environment, stdin=subprocess.DEVNULL, stdout=output,
                             stderr=output, process_group=0)

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def check_running(self) -> None:
        check(self.poll() is None, f"exit status {self.returncode}: {self.args!r}")

    def says(self, text: str) -> Self:
        wait_for(f"{text!r} in {self.log.name}",
                 lambda: self.poll() is not None or text in self.output())
        check(text in self.output(), f"exited without logging {text!r}:\n{self.output()}")
        return self

    def wait_for_redis(self, port: int) -> None:
        def answers() -> bool:
            self.check_running()
            with (contextlib.suppress(ConnectionError),
                  socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as connection):
                connection.sendall(b"PING\r\n")
                return bool(connection.recv(4096))
            return False
        wait_for(f"a reply on port {port}", answers)

    def stop(self, number: int = signal.SIGTERM) -> int:
        self.send_signal(number)
        return self.wait(TIMEOUT_S)

    def kill_with_children(self) -> None:
        if self.poll() is None:
            _kill_tree(self.pid)
            self.wait()


class Sandbox(contextlib.ExitStack):
    """Owns a temporary directory, ports and processes. Prints the logs after an exception."""

    def __init__(self) -> None:
        super().__init__()
        signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as after Ctrl-C
        self.home = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="kv739-")))
        # Nothing else is inherited: the caller's KV739_ variables belong to another cluster.
        self.environment = {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin", "LC_ALL": "C.UTF-8",
                            "HOME": str(self.home), "PYTHONDONTWRITEBYTECODE": "1",
                            "KV739_TEST_CORES": os.environ.get("KV739_TEST_CORES", "")}
        self.processes: list[Process] = []
        self.push(lambda failure, *_: self.print_logs() if failure else None)

    def print_logs(self) -> None:
        for process in self.processes:
            print(f"---- end of {process.log.name}\n{process.output()[-3000:]}", file=sys.stderr)

    def reserve_ports(self, count: int) -> list[int]:
        """Returns free ports that no other test takes."""
        first_ephemeral = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
        allowed = os.environ.get("KV739_TEST_PORTS", f"10000-{first_ephemeral - 1}")
        first, last = map(int, allowed.split("-"))
        blocks = range(first, last + 2 - PORT_BLOCK, PORT_BLOCK)
        PORT_LOCKS.mkdir(mode=0o700, exist_ok=True)
        for block in random.SystemRandom().sample(blocks, len(blocks)):
            with contextlib.ExitStack() as attempt, contextlib.suppress(BlockingIOError):
                lock = attempt.enter_context((PORT_LOCKS / str(block)).open("a"))
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                free = [port for port in range(block, block + PORT_BLOCK) if _is_free(port)]
                if len(free) >= count:
                    self.enter_context(attempt.pop_all())
                    return free[:count]
        raise AssertionError(f"no block of {count} free ports")

    def spawn(self, command: Command, name: str = "", /, **variables: str) -> Process:
        log = self.home / f"{len(self.processes)}-{name or Path(command[0]).name}.log"
        process = Process(command, log, self.environment | variables)
        self.processes.append(process)
        self.callback(process.kill_with_children)
        return process

    def call(self, command: Command, text: str = "", stderr: int = subprocess.PIPE,
             timeout_s: float = TIMEOUT_S) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, cwd=self.home, env=self.environment, input=text, text=True,
                              errors="replace", stdout=subprocess.PIPE, stderr=stderr,
                              timeout=timeout_s)


class Cluster(Sandbox):
    """A sandbox with the programs and libraries of `build`, or those in `programs`."""

    def __init__(self, build: Path, programs: Path | None = None) -> None:
        super().__init__()
        build, first = build.resolve(), f"{programs.resolve()}:" if programs else ""
        check(programs or (build / "server/kv739d").exists(), f"no kv739d in {build}: ./run build")
        self.environment |= {
            "PATH": f"{first}{build}/client/command:{build}/server:{self.environment['PATH']}",
            "LD_LIBRARY_PATH": f"{first}{build}/client",
            "PKG_CONFIG_PATH": f"{build}/pkgconfig",
            "PYTHONPATH": f"{ROOT}/client/python",
            "KV739_RUN_DIR": f"{self.home}/run",
        }
        self.config = self.home / "cluster.conf"
        self.settings = self.home / "kv739d.yaml"  # read by each server at its start
        self.settings.touch()
        self.client_options: list[str] = []
        self.redis_ports: list[int] = []
        self.servers: dict[str, Process] = {}  # those that should be running

    def configure(self, servers: int | list[str] = 5, groups_per_five: int = 1,
                  redis: bool = False) -> None:
        """Writes the cluster file. Given addresses use default ports, so need a private network."""
        if isinstance(servers, int):
            ports = self.reserve_ports(4 * servers)
            self.metrics_ports, self.redis_ports = ports[1::4], ports[3::4] if redis else []
            servers = [f"127.0.0.1:{ports[i]} metrics={ports[i + 1]} http={ports[i + 2]}"
                       + (f" resp={ports[i + 3]}" if redis else "")
                       for i in range(0, len(ports), 4)]
        self.addresses = [line.split()[0] for line in servers]
        self.groups_per_five = groups_per_five
        header = [f"groups_per_five={groups_per_five}"] if groups_per_five > 1 else []
        self.config.write_text("\n".join(header + servers) + "\n")
        self.environment["KV739_CONFIG"] = str(self.config)

    def address(self, server: Server) -> str:
        return self.addresses[server] if isinstance(server, int) else server

    def data(self, server: Server) -> Path:
        return self.home / "data" / self.address(server).replace(":", "-")

    def launch(self, server: Server) -> Process:
        """Starts one server, and does not wait."""
        address = self.address(server)
        self.servers[address] = self.spawn(
            ["kv739d", "--cluster", self.config, "--listen", address, "--data", self.data(server),
             "--settings", self.settings], address)
        return self.servers[address]

    def start(self) -> None:
        """Starts the servers that are down, and waits until the cluster is ready."""
        for address in self.addresses:
            if address not in self.servers:
                self.launch(address)
        for address, port in zip(self.addresses, self.redis_ports):
            self.servers[address].wait_for_redis(port)
        self.wait_until_ready()

    def start_supervised(self, *flags: str) -> Process:
        """Like start(), with one `kv739d -c` for all servers, or one `kv739d` with `flags`."""
        default: Command = ["-c", self.config, "--settings", self.settings]
        self.servers["supervisor"] = self.spawn(["kv739d", *(flags or default)])
        self.wait_until_ready()
        return self.servers["supervisor"]

    def kill(self, *servers: Server) -> None:
        killed = [self.servers.pop(self.address(server)) for server in servers]
        for process in killed:
            process.send_signal(signal.SIGSTOP)  # so that they fail at the same moment
        for process in killed:
            process.kill_with_children()

    def kv739(self, *arguments: str, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        result = self.call(["kv739", *self.client_options, *arguments])
        check(may_fail or result.returncode == 0, result)
        return result

    def status(self) -> Any:
        return json.loads(self.kv739("--json", "status", may_fail=True).stdout or "{}")

    def leaders(self) -> dict[int, int]:
        """The position of the leader of each group that has one."""
        return {group["id"]: self.addresses.index(group["leader"])
                for group in self.status().get("groups", []) if group["leader"]}

    def wait_until_ready(self) -> None:
        """Waits until the cluster is healthy and has the highest level that all servers support."""
        def ready() -> bool:
            for process in self.servers.values():
                process.check_running()
            status = self.status()
            return status.get("verdict") == "ok" and status["feature_level"] == min(
                one["feature_level"] for one in status["servers"])
        wait_for("a healthy cluster", ready)


@contextlib.contextmanager
def running(build: Path, servers: int = 5, groups_per_five: int = 1, settings: str | Path = "",
            redis: bool = False, client_options: Sequence[str] = ()) -> Iterator[Cluster]:
    """A cluster that is ready, on reserved ports. `settings` is YAML, or a file with it."""
    with Cluster(build) as cluster:
        cluster.configure(servers, groups_per_five, redis)
        cluster.client_options += client_options
        if isinstance(settings, Path):
            cluster.settings = settings.resolve()
        else:
            cluster.settings.write_text(settings)
        cluster.start()
        yield cluster


class Case(unittest.TestCase):
    """Gives each test a new network, and a Cluster in which nothing runs yet."""

    def run(self, result: Any = None) -> None:
        enter_private_network()
        with Cluster(OPTIONS.build) as self.cluster:
            self.home = self.cluster.home
            super().run(result)
            if any(test is self for test, _ in result.failures + result.errors):
                self.cluster.print_logs()


def run_tests(fixed_ports: bool = False, **numbers: int) -> None:
    """Runs the main module's tests and exits. `numbers` are more options, with their defaults."""
    parser = argparse.ArgumentParser(description=sys.modules["__main__"].__doc__)
    parser.add_argument("--build", type=lambda path: Path(path).resolve(), default=DEFAULT_BUILD)
    for name, default in numbers.items():
        parser.add_argument("--" + name.replace("_", "-"), type=int, default=default)
    parser.add_argument("tests", nargs="*")
    parser.parse_args(namespace=OPTIONS)
    enter_private_network(required=fixed_ports)
    unittest.main(argv=[sys.argv[0], "-v", *OPTIONS.tests])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=DEFAULT_BUILD)
    parser.add_argument("--config", type=Path, required=True, help="the cluster file to write")
    parser.add_argument("--servers", type=int, default=5)
    parser.add_argument("--groups", type=int, default=1)
    parser.add_argument("--settings", type=Path)
    parser.add_argument("client_options", nargs="*", help="options of kv739, after --")
    options = parser.parse_args()
    with (running(options.build, options.servers, options.groups, options.settings or "",
                  client_options=options.client_options) as cluster,
          contextlib.suppress(KeyboardInterrupt)):
        options.config.write_text(cluster.config.read_text())
        print(*(process.pid for process in cluster.processes))
        print(*cluster.metrics_ports, flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
