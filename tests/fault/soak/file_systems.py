#!/usr/bin/python3
"""One server keeps its promises on a full XFS or btrfs, without inodes, and under a quota.

The file systems are in image files, so the tests need root.
"""

import contextlib
import ctypes
import itertools
import os
import threading

import fixture
import resp
from fixture import wait_for

SETTINGS = """storage.disk_reserve_bytes: 64MiB
storage.write_buffer_bytes: 16MiB
storage.wal_segment_bytes: 16MiB
snapshot.log_bytes: 64MiB
"""
COPY_ON_WRITE = "a file system that copies on write"


def call(*command):
    """Returns the reply or the error, as text."""
    try:
        with resp.Connection(6379, timeout_s=15) as connection:
            reply = connection.call(*command)
    except OSError as error:
        return repr(error)
    return reply.decode() if isinstance(reply, bytes) else str(getattr(reply, "text", reply))


class FileSystems(fixture.Case):
    def run_or_skip(self, *command):
        try:
            result = self.cluster.call(command)
        except FileNotFoundError as error:
            self.skipTest(str(error))
        if result.returncode != 0:
            self.skipTest(result.stderr)

    def mount(self, kind, mib, *options):
        clone_newns = 0x20000
        if ctypes.CDLL(None).unshare(clone_newns) != 0:
            self.skipTest("this host allows no mount namespace")
        self.run_or_skip("mount", "--make-rprivate", "/")
        self.disk, image = self.home / "disk", self.home / "image"
        self.data = self.disk / "data"
        self.disk.mkdir()
        image.touch()
        os.truncate(image, mib << 20)
        self.run_or_skip(f"/sbin/mkfs.{kind}", "-q", *options, image)
        self.run_or_skip("mount", "-o", "loop", image, self.disk)
        self.cluster.callback(self.cluster.call, ["umount", "--lazy", self.disk])

    def mount_with_quota(self):
        self.mount("btrfs", 2000)
        self.run_or_skip("btrfs", "quota", "enable", self.disk)
        self.run_or_skip("btrfs", "subvolume", "create", self.data)
        self.run_or_skip("btrfs", "qgroup", "limit", "300M", self.data)

    def launch(self):
        self.server = self.cluster.spawn(["kv739d", "--single", "--no-supervisor", "--data",
                                          self.data, "--settings", self.cluster.settings])

    def start(self, settings=""):
        self.cluster.settings.write_text(SETTINGS + settings)
        self.launch()
        wait_for("a write", lambda: call("SET", "canary", "alive") == "OK")
        wait_for("the ballast", (self.data / "db/ballast.15").exists)

    def await_read(self):
        wait_for("a read", lambda: call("GET", "canary") == "alive", 60)
        self.assertNotIn("restarting the process", self.server.output())

    def await_write(self):
        wait_for("a write", lambda: call("SET", "probe", "x") == "OK")
        self.await_read()

    def take_blocks(self):
        with open(self.disk / "other", "ab") as file:
            for step in (64 << 20, 1 << 20, 64 << 10, 4096):
                with contextlib.suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), os.path.getsize(file.name), step)

    def take_inodes(self):
        with contextlib.suppress(OSError):
            for number in itertools.count():
                (self.disk / f"other{number}").touch()

    def give_back(self):
        for path in self.disk.glob("other*"):
            path.unlink()

    def restart_when_full(self, *takers):
        self.start()
        for _ in range(3):
            self.server.kill_with_children()
            for take in takers:
                take()
            self.launch()
            self.await_read()
        self.give_back()
        self.await_write()

    def fill(self):
        """Stores values until one is rejected. Returns their keys, and the error."""
        for count in range(400):
            if (reply := call("SET", f"large{count}", os.urandom(1_000_000))) != "OK":
                return [f"large{n}" for n in range(count)], reply
        self.fail("no write was rejected")

    def test_restarts_on_a_full_xfs(self):
        self.mount("xfs", 400)
        self.restart_when_full(self.take_blocks, self.take_inodes, self.take_blocks)
        self.assertNotIn(COPY_ON_WRITE, self.server.output())

    def test_restarts_on_ext4_without_inodes(self):
        self.mount("ext4", 400, "-N", "256")
        self.restart_when_full(self.take_inodes)

    def test_restarts_on_ext4_without_inodes_and_blocks(self):
        self.mount("ext4", 400, "-N", "256")
        self.restart_when_full(self.take_blocks, self.take_inodes)

    def test_writes_wait_on_a_full_btrfs(self):
        self.mount("btrfs", 700)
        self.start()
        self.assertIn(COPY_ON_WRITE, self.server.output())
        stop = threading.Event()

        def renew():
            while not stop.is_set():
                call("EXPIRE", "canary", 3600)

        def is_full():
            self.take_blocks()
            self.await_read()
            return self.server.output().count("the disk is full") > reports

        renewer = threading.Thread(target=renew, daemon=True)
        renewer.start()
        self.addCleanup(stop.set)
        for _ in range(3):
            reports = self.server.output().count("the disk is full")
            wait_for("a full disk", is_full)
            self.give_back()
            self.await_write()
        stop.set()
        renewer.join()

    def test_a_quota_is_named(self):
        self.mount_with_quota()
        self.start()
        wait_for("an error about the quota", lambda: "quota" in self.fill()[1])
        self.await_read()
        self.run_or_skip("btrfs", "qgroup", "limit", "none", self.data)
        self.await_write()

    def test_max_bytes_must_leave_room_beside_the_reserve(self):
        self.data = self.home / "data"
        self.cluster.settings.write_text("storage.max_bytes: 500\n")
        self.launch()
        self.assertEqual(self.server.says("at least twice").wait(), 2)

    def test_deletes_free_space_within_max_bytes(self):
        self.mount_with_quota()
        self.start("storage.max_bytes: 280MiB\n")
        keys, error = self.fill()
        self.assertGreater(len(keys), 50, error)
        self.server.says("storage.max_bytes is 280 MiB")
        for key in keys:
            wait_for("a delete", lambda key=key: call("DEL", key).isdigit())
        self.await_write()
        self.assertNotIn("quota", self.server.output())


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
