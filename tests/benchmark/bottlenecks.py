"""Hosts for the servers of a benchmark, whose link, disk or CPU can be limited. It needs root.

A host is a network namespace with a directory in memory, so nothing is slow unless it is limited.
The links, mounts and loop devices belong to private namespaces, and end with this process.
"""

import contextlib
import ctypes
import os
import subprocess
import tempfile
from pathlib import Path

import fixture

CGROUPS = Path("/sys/fs/cgroup")
# A short period makes a server slow, where a long one would make it pause.
CPU_PERIOD_US = 20_000
DISK_SIZE = "2g"


def _run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def _cgroup(controller, process):
    """Moves a process to a new cgroup of version 1 or 2, and kills the process afterwards."""
    root = CGROUPS / controller if (CGROUPS / controller).is_dir() else CGROUPS
    group = root / f"kv739-{process.pid}"
    group.mkdir()
    try:
        (group / "cgroup.procs").write_text(str(process.pid))
        yield group
    finally:
        process.kill_with_children()
        group.rmdir()


class Host:
    def __init__(self, home, number):
        self.address = f"10.73.10.{number}"
        self.data = home / f"data{number}"
        self._image = home / f"disk{number}.img"
        namespace, port = home / f"network{number}", f"host{number}"
        self.enter = ["nsenter", f"--net={namespace}"]  # runs the command that follows on the host
        namespace.touch()
        _run("unshare", f"--net={namespace}", "true")
        _run(*f"ip link add {port} up master switch type veth peer eth0 netns".split(), namespace)
        for command in (f"address add {self.address}/24 dev eth0", "link set eth0 up",
                        "link set lo up"):
            _run(*self.enter, "ip", *command.split())

    @contextlib.contextmanager
    def empty_disk(self, block_device):
        """Mounts a new file system at `data`. Only a block device can be limited."""
        self.data.mkdir(exist_ok=True)
        if block_device:
            _run("mkfs.ext4", "-q", "-b4096", "-Elazy_itable_init=0", self._image, DISK_SIZE)
            _run("mount", "-o", "loop", self._image, self.data)
            self._image.unlink()
        else:
            _run("mount", "-t", "tmpfs", "tmpfs", self.data)
        try:
            yield
        finally:
            _run("umount", "--lazy", self.data)

    @contextlib.contextmanager
    def limit_link(self, _server, mbit_per_second):
        """Limits all outgoing traffic, including the responses to clients."""
        _run(*self.enter, *f"tc qdisc add dev eth0 root tbf rate {mbit_per_second}mbit".split(),
             "burst", "64kb", "latency", "20ms")
        try:
            yield
        finally:
            _run(*self.enter, "tc", "qdisc", "delete", "dev", "eth0", "root")

    @contextlib.contextmanager
    def limit_disk(self, server, mb_per_second):
        """Limits the bytes that the server writes to the device, directly or by a sync."""
        number = self.data.stat().st_dev
        device, rate = f"{os.major(number)}:{os.minor(number)}", round(mb_per_second * 1e6)
        with _cgroup("blkio", server) as group:
            if (group / "io.max").exists():
                (group / "io.max").write_text(f"{device} wbps={rate}")
            else:
                (group / "blkio.throttle.write_bps_device").write_text(f"{device} {rate}")
            yield

    @contextlib.contextmanager
    def limit_cpu(self, server, percent_of_core):
        quota = round(CPU_PERIOD_US * percent_of_core / 100)
        with _cgroup("cpu", server) as group:
            if (group / "cpu.max").exists():
                (group / "cpu.max").write_text(f"{quota} {CPU_PERIOD_US}")
            else:
                (group / "cpu.cfs_period_us").write_text(str(CPU_PERIOD_US))
                (group / "cpu.cfs_quota_us").write_text(str(quota))
            yield


@contextlib.contextmanager
def hosts(count):
    """Yields hosts on a switch. This process, which must have one thread, joins their network."""
    clone_newns = 0x20000
    fixture.enter_private_network(required=True)
    fixture.check(ctypes.CDLL(None).unshare(clone_newns) == 0, "cannot create a mount namespace")
    _run("mount", "--make-rprivate", "/")
    _run("ip", "link", "add", "switch", "up", "type", "bridge")
    _run("ip", "address", "add", "10.73.10.254/24", "dev", "switch")
    with tempfile.TemporaryDirectory(prefix="kv739-") as home:
        _run("mount", "-t", "tmpfs", "tmpfs", home)
        try:
            yield [Host(Path(home), number) for number in range(1, count + 1)]
        finally:
            _run("umount", "--lazy", home)
