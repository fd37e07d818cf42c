"""Servers with a memory limit and a small disk each. The mounts are private to this process."""

import contextlib
import ctypes
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import fixture

CGROUPS = Path("/sys/fs/cgroup")


def call(*command):
    subprocess.run(list(map(str, command)), check=True, stdout=subprocess.DEVNULL)


class SmallServers(fixture.Cluster):
    """Control groups enforce the limit where that is allowed. Otherwise servers only read it."""

    def __init__(self, build, memory_mib, disk_mib):
        clone_newns = 0x20000
        fixture.enter_private_network(required=True)
        if ctypes.CDLL(None).unshare(clone_newns) != 0:
            print("skipped: small disks need a mount namespace, which this host does not allow")
            sys.exit(fixture.SKIPPED)
        call("mount", "--make-rprivate", "/")
        super().__init__(build)
        self.configure([f"127.0.0.1:{50051 + n} resp={6379 + n}" for n in range(3)], 2)
        try:
            self.groups = {address: self._confine(address, memory_mib, disk_mib)
                           for address in self.addresses}
        except (OSError, subprocess.CalledProcessError) as error:
            print(f"the memory limit is not enforced: {error}")
            self.groups = {}
            for address in self.addresses:
                self._mount(address, "-t", "tmpfs", "-o", f"size={disk_mib}m", "none")
            call("mount", "-t", "tmpfs", "none", CGROUPS)
            (CGROUPS / "memory").mkdir()
            for name in ("memory.max", "memory/memory.limit_in_bytes"):
                (CGROUPS / name).write_text(f"{memory_mib << 20}\n")

    def disk(self, server):
        return super().data(server)

    def data(self, server):
        return self.disk(server) / "data"

    def spawn(self, command, name="", /, **variables):
        if name in self.groups:
            enter = 'echo $$ >"$0/cgroup.procs" && exec "$@"'
            command = ["sh", "-c", enter, self.groups[name], *command]
        return super().spawn(command, name, **variables)

    def memory_mib(self):
        """Of the largest server, without the pages of files, which the kernel can evict."""
        status = "".join(Path(f"/proc/{s.pid}/status").read_text() for s in self.servers.values())
        return max(map(int, re.findall(r"RssAnon:\s+(\d+)", status)), default=0) >> 10

    def oom_kills(self):
        """How many processes the kernel has killed in the servers' control groups."""
        kills = 0
        for group in self.groups.values():
            events = group / "memory.events"
            if not events.exists():
                events = group / "memory.oom_control"  # version 1 of control groups
            (count,) = re.findall(r"^oom_kill (\d+)$", events.read_text(), re.MULTILINE)
            kills += int(count)
        return kills

    def free_mib(self):
        disks = [os.statvfs(self.disk(address)) for address in self.addresses]
        return min(disk.f_bavail * disk.f_frsize for disk in disks) >> 20

    def ballast_bytes(self):
        return min((self.data(address) / "db/ballast").stat().st_size for address in self.addresses)

    def leave_free(self, mib):
        """As another program, takes the rest of each disk."""
        for address in self.addresses:
            with open(self.disk(address) / "other", "ab") as file:
                for step in (64 << 20, 1 << 20, 4096):
                    with contextlib.suppress(OSError):
                        while not mib or shutil.disk_usage(file.name).free - step >= mib << 20:
                            os.posix_fallocate(file.fileno(), os.path.getsize(file.name), step)

    def return_space(self):
        for address in self.addresses:
            (self.disk(address) / "other").unlink()

    def describe_disks(self):
        """The free space of each disk, and the sizes and times of its newest files."""
        script = 'df -m "$0" | tail -n 1; du -sm "$0"/*; ls -lt --full-time "$0/db" | head -n 12'
        return "".join(subprocess.run(["sh", "-c", script, self.data(address)], check=False,
                                      capture_output=True, text=True).stdout
                       for address in self.addresses)

    def _mount(self, address, *how):
        self.disk(address).mkdir(parents=True, exist_ok=True)
        call("mount", *how, self.disk(address))
        self.callback(call, "umount", "--lazy", self.disk(address))

    def _confine(self, address, memory_mib, disk_mib):
        own = dict(re.findall(r":(.*):/(.*)", Path("/proc/self/cgroup").read_text()))
        parent, limit = ((CGROUPS / "memory" / own["memory"], "memory.limit_in_bytes")
                         if "memory" in own else (CGROUPS / own[""], "memory.max"))
        group = parent / f"{self.home.name}-{self.disk(address).name}"
        group.mkdir()
        self.callback(group.rmdir)
        (group / limit).write_text(str(memory_mib << 20))
        # Files in a tmpfs would count as the server's memory, and so would a cached image.
        image = self.home / f"{group.name}.img"
        call("/sbin/mkfs.ext4", "-q", "-m0", image, f"{disk_mib}m")
        device = subprocess.check_output(["/sbin/losetup", "--find", "--show", "--direct-io=on",
                                          "--sector-size=4096", image], text=True).strip()
        try:
            self._mount(address, device)
        finally:
            call("/sbin/losetup", "--detach", device)  # takes effect when it is unmounted
        return group
