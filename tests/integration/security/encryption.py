#!/usr/bin/python3
"""Encryption at rest, with real servers.

    tests/integration/security/encryption.py [--build DIR] [TEST...]

DiskImage needs the permission to mount. ReleasedServers runs the kv739d programs of earlier
releases that KV739_RELEASED_SERVERS lists, separated by colons. Otherwise they are skipped.
"""

import contextlib
import ctypes
import itertools
import json
import os
import random
import re
import shutil
import signal
import stat
import string
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc

import decrypt
import fixture
from fixture import OPTIONS, Process, wait_for

SMALL = """
storage.wal_segment_bytes: 4MiB
storage.disk_reserve_bytes: 16MiB
snapshot.entries: 100
snapshot.trailing_entries: 10
log.level: debug
"""


def files_in(directory: Path) -> dict[Path, bytes]:
    files = {}
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            if path.name != "LOCK":
                files[path] = path.read_bytes()
    return files


def http(port: int, method: str, path: str, body: str | None = None, **headers: str) -> str:
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", body and body.encode(),
                                     headers, method=method)
    with urllib.request.urlopen(request, timeout=fixture.TIMEOUT_S) as response:
        return str(response.read().decode())


class Case(fixture.Case):
    def setUp(self) -> None:
        self.planted: dict[str, str] = {}
        self.ids = {name: self.cluster.kv739("encryption", "keygen", name).stdout.strip()
                    for name in "ab"}
        self.more_settings = ""

    def settings(self, key: str = "", old: str = "", accept: bool = False) -> str:
        files = [("key_file", key), ("old_key_file", old)]
        return (SMALL + self.more_settings
                + f"encryption.accept_plaintext: {json.dumps(accept)}\n"
                + "".join(f"encryption.{name}: {self.home / file}\n"
                          for name, file in files if file))

    def key(self, name: str) -> bytes:
        return bytes.fromhex((self.home / name).read_text())

    def secret(self, name: str) -> str:
        """Returns random text, of which found() looks for the end: tables share key prefixes."""
        text = "".join(random.choices(string.ascii_letters, k=28))
        self.planted[name] = text[4:]
        return text

    def found(self, contents: list[bytes]) -> set[str]:
        def forms(text: bytes) -> list[bytes]:
            return [text, text.hex().encode(), text.hex().upper().encode()]
        return {name for name, text in self.planted.items()
                if any(form in content for form in forms(text.encode()) for content in contents)}

    def encryption(self, *options: str) -> tuple[int, list[Any]]:
        result = self.cluster.kv739(*options, "--json", "encryption", "status", may_fail=True)
        return result.returncode, json.loads(result.stdout or "{}").get("servers", [])

    def wait_until_stored_with(self, key: str, *options: str) -> None:
        def done() -> bool:
            code, servers = self.encryption(*options)
            return code == 0 and all(
                one == {"address": one["address"], "state": "encrypted" if key else "off",
                        "key_id": self.ids.get(key, ""), "pending_files": 0, "pending_bytes": 0}
                for one in servers)
        wait_for(f"the conversion to key {key!r}", done)

    def decrypted(self, directory: Path, key: str) -> dict[Path, bytes]:
        """Fails for a file of another key, and for a data file that is not stored as wanted."""
        files = {}
        for path, stored in files_in(directory).items():
            content = decrypt.decrypt([self.key(key)] if key else [], stored)
            if re.search(r"\.sst$|\.wal$|MANIFEST-|cluster_map$|recovery$", path.name):
                self.assertEqual(content is not None, bool(key and stored.strip(b"\0")), path)
            files[path] = stored if content is None else content
        return files


class Planting(Case):
    """Plants secrets in every way."""

    def plant(self, key: str) -> list[bytes]:
        """Returns the servers' files and logs at several moments."""
        cluster = self.cluster
        cluster.kv739("cert", "ca", "--dir", "certs")
        cluster.kv739("cert", "server", "127.0.0.1", "--dir", "certs")
        cluster.kv739("cert", "user", "ann", "--role", "writer", "--prefix", "ann/",
                      "--dir", "certs")
        self.more_settings = "tls.mode: allow\n" + "".join(
            f"tls.{name}: {self.home}/certs/{file}\n" for name, file in
            (("ca", "ca.crt"), ("certificate", "127.0.0.1.crt"), ("key", "127.0.0.1.key")))
        cluster.settings.write_text(self.settings(key))
        cluster.configure(3, groups_per_five=2, redis=True)
        cluster.start()
        limits = Path(f"/proc/{cluster.processes[0].pid}/limits").read_text()
        if key:
            self.assertRegex(limits, r"Max core file size +0 +0 ")
        self.write_through_every_protocol()
        self.be_rejected()
        contents = list(files_in(self.home / "data").values())
        self.send_a_snapshot_and_move_slots()
        contents += files_in(self.home / "data").values()
        for server in cluster.servers.values():
            self.assertEqual(server.stop(), 0)
        contents += files_in(self.home / "data").values()
        return contents + [process.log.read_bytes() for process in cluster.processes]

    def redis(self, *words: str, text: str = "") -> str:
        port = str(self.cluster.redis_ports[0])
        return self.cluster.call(["redis-cli", "-p", port, *words], text).stdout

    def write_through_every_protocol(self) -> None:
        secret, port = self.secret, self.cluster.metrics_ports[0] + 1
        self.cluster.kv739("put", secret("lib739kv key"), secret("lib739kv value"))
        http(port, "PUT", "/v1/kv/" + secret("HTTP key"), secret("HTTP value"))
        with grpc.insecure_channel(self.cluster.addresses[0]) as channel:
            put = f"\x0a\x1c{secret('gRPC key')}\x12\x1c{secret('gRPC value')}\x78\x01"
            channel.unary_unary("/kv739.v1.KeyValue/Put")(put.encode())
        self.assertEqual(self.redis("SET", secret("Redis key"), secret("Redis value")), "OK\n")
        self.assertEqual(self.redis("RPUSH", secret("list"), secret("element")), "1\n")
        script = "redis.log(redis.LOG_WARNING, ARGV[1]) return redis.call('SET', KEYS[1], ARGV[2])"
        self.assertEqual(self.redis("EVAL", script, "1", secret("script key"),
                                    secret("logged by a script"), secret("script value")), "OK\n")
        http(port, "POST", "/v1/txn", json.dumps({"then": [
            {"op": "put", "key": secret(f"transaction key {n}"),
             "value": secret(f"transaction value {n}") + "." * 300_000} for n in range(4)]}))

    def be_rejected(self) -> None:
        ann = ["--ca", "certs/ca.crt", "--cert", "certs/ann.crt", "--key", "certs/ann.key"]
        result = self.cluster.kv739(*ann, "put", self.secret("logged key"), "v", may_fail=True)
        self.assertIn("role", result.stderr)
        with self.assertRaisesRegex(urllib.error.HTTPError, "421"):
            http(self.cluster.metrics_ports[0] + 1, "PUT", "/v1/kv/" + self.secret("logged path"),
                 "v", Host="unknown.example")
        for line in (b'"what":"put"', b'"what":"PUT /v1/kv'):
            wait_for(f"{line!r} in access.log", lambda: any(
                line in path.read_bytes() for path in self.home.glob("data/*/access.log")))

    def send_a_snapshot_and_move_slots(self) -> None:
        cluster = self.cluster
        self.assertEqual(cluster.servers.pop(cluster.addresses[2]).stop(), 0)
        cluster.kv739("put", self.secret("snapshot key"), self.secret("snapshot value"))
        batches = itertools.count()

        def metric(server: int, name: str) -> list[float]:
            page = http(cluster.metrics_ports[server], "GET", "/metrics")
            return [float(value) for value in re.findall(rf"^{name}{{.*}} (.*)$", page, re.M)]

        def truncated() -> bool:
            fillers = "".join(f"SET filler{next(batches)} filler\n" for _ in range(100))
            self.redis(text=fillers)
            return all(sum(index > 50 for index in metric(server, "kv739_log_start_index")) >= 2
                       for server in (0, 1))
        wait_for("truncated Raft logs", truncated)
        cluster.start()
        wait_for("snapshots", lambda: sum(metric(2, "kv739_snapshots_received_total")) >= 2)
        cluster.kv739("move", "0-4095", str(cluster.status()["groups"][-1]["id"]))
        self.redis("SET", "filler", "filler")


class Leaks(Planting):
    """Searches all files and logs of the servers."""

    def test_without_a_key_the_search_finds_everything(self) -> None:
        self.assertEqual(self.found(self.plant("")), set(self.planted))

    def test_with_a_key_only_the_decrypter_finds_anything(self) -> None:
        self.assertEqual(self.found(self.plant("a")), set())
        files = self.decrypted(self.home / "data", "a")
        self.assertEqual(self.found(list(files.values())),
                         {name for name in self.planted if not name.startswith("logged")})
        for pattern, part in (("*.sst", b"rocksdb.properties"), ("MANIFEST-*", b"Comparator"),
                              ("cluster_map", b"127.0.0.1"), ("*.wal", b"filler")):
            self.assertTrue(any(part in content for path, content in files.items()
                                if path.match(pattern)), pattern)


class DiskImage(Planting):
    """The same on a file system in an image, which also has the blocks of deleted files."""

    def search_image(self, key: str) -> set[str]:
        image, data, new_mounts = self.home / "image", self.home / "data", 0x20000
        data.mkdir()
        self.cluster.call(["mkfs.ext4", "-q", image, "400M"]).check_returncode()
        if (ctypes.CDLL(None).unshare(new_mounts) != 0
                or self.cluster.call(["mount", "--make-rprivate", "/"]).returncode != 0
                or self.cluster.call(["mount", "-o", "loop,nodiscard", image, data]).returncode):
            self.skipTest("cannot mount an image")
        try:
            self.plant(key)
        finally:
            self.cluster.call(["umount", "--lazy", data])
        os.sync()
        return self.found([image.read_bytes()])

    def test_without_a_key_the_image_has_the_secrets(self) -> None:
        self.assertEqual(self.search_image(""), set(self.planted) - {"logged by a script"})

    def test_with_a_key_the_image_has_no_secret(self) -> None:
        self.assertEqual(self.search_image("a"), set())


class RollingRestarts(Case):
    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """Writes and reads all along. No operation may fail, and no write may be lost."""
        done = threading.Event()

        def work() -> int:
            for n in itertools.count():
                self.cluster.kv739("--timeout", "60000", "put", f"load/{n}", "v")
                self.cluster.kv739("--timeout", "60000", "get", f"load/{n // 2}")
                if done.wait(0.05):
                    break
            return n + 1
        with ThreadPoolExecutor() as pool:
            writes = pool.submit(work)
            try:
                yield
            finally:
                done.set()
        keys = self.cluster.kv739("scan", "load/").stdout.splitlines()
        self.assertEqual(len(keys), writes.result())

    def restart(self, server: int) -> None:
        self.assertEqual(self.cluster.servers.pop(self.cluster.addresses[server]).stop(), 0)
        self.cluster.start()

    def test_enable_rotate_repair_and_disable(self) -> None:
        cluster = self.cluster
        cluster.configure(3)
        cluster.settings.write_text(self.settings())
        cluster.start()
        cluster.kv739("put", self.secret("key"), self.secret("value"))
        self.wait_until_stored_with("")
        with self.load():
            cluster.settings.write_text(self.settings("a", accept=True))
            self.restart(0)
            code, servers = self.encryption()
            self.assertEqual((code, servers[0]["key_id"], servers[1]["state"]),
                             (4, self.ids["a"], "off"))
            status = cluster.kv739("status", may_fail=True).stdout
            self.assertIn("accept_plaintext", status)
            self.assertIn("differ in their state of encryption", status)
            self.convert("a", servers=(1, 2))
            cluster.settings.write_text(self.settings("b", old="a"))
            self.convert("b")
            for key, code in (("a", 4), ("b", 0)):
                self.assertEqual(cluster.kv739("encryption", "status", "--key-id", self.ids[key],
                                               may_fail=True).returncode, code)
            self.repair()
            cluster.settings.write_text(self.settings(old="b"))
            self.convert("")
            cluster.settings.write_text(self.settings())
            self.restart(0)
        cluster.kill(2)
        code, servers = self.encryption()
        self.assertEqual((code, [one["state"] for one in servers]), (4, ["off", "off", "unknown"]))

    def test_an_idle_server_repairs_a_block_that_stops_its_conversion(self) -> None:
        cluster = self.cluster
        cluster.configure(3)
        cluster.settings.write_text(self.settings("a"))
        cluster.start()
        for n in range(40):
            cluster.kv739("put", f"key{n}", random.randbytes(10_000).hex())
        self.assertEqual(cluster.servers.pop(cluster.addresses[2]).stop(), 0)
        table = max(cluster.data(2).glob("db/*.sst"), key=lambda path: path.stat().st_size)
        content = bytearray(table.read_bytes())
        content[len(content) // 2] ^= 1
        table.write_bytes(content)
        cluster.settings.write_text(self.settings("b", old="a"))
        cluster.launch(2).says("fails authentication").says("quarantined")
        shutil.rmtree(cluster.data(2) / "damaged")
        wait_for("the conversion", lambda: self.encryption()[1][2]["state"] == "encrypted")

    def convert(self, key: str, servers: tuple[int, ...] = (0, 1, 2)) -> None:
        for server in servers:
            self.restart(server)
        self.wait_until_stored_with(key)
        for server in range(3):
            data = self.cluster.data(server)
            self.assertEqual(self.found(list(files_in(data).values())),
                             set() if key else {"key", "value"})
            self.assertEqual(self.found(list(self.decrypted(data, key).values())), {"key", "value"})
            self.assertRegex((data / "identity").read_text(),
                             "(?s)format 2.*plaintext none" if key else "format 1")
        page = http(self.cluster.metrics_ports[0], "GET", "/metrics")
        self.assertRegex(page, rf"\nkv739_encryption_enabled\S* {int(bool(key))}\n")
        self.assertRegex(page, r"\nkv739_encryption_pending_bytes\S* 0\n")

    def repair(self) -> None:
        """The group rebuilds an altered store. Its quarantined files count as pending."""
        data = self.cluster.data(2)
        self.assertEqual(self.cluster.servers.pop(self.cluster.addresses[2]).stop(), 0)
        table = max(data.glob("db/*.sst"))
        content = bytearray(table.read_bytes())
        content[-1] ^= 1
        table.write_bytes(content)
        self.cluster.settings.write_text(self.settings("a", old="b"))
        self.cluster.launch(2).says("fails authentication").says("quarantined")
        wait_for("pending files in damaged/", lambda: self.encryption()[1][2]["pending_files"] >= 3)
        self.assertEqual(self.encryption()[1][2]["state"], "converting")
        shutil.rmtree(data / "damaged")
        wait_for("the conversion", lambda: self.encryption()[1][2]["state"] == "encrypted")
        self.cluster.wait_until_ready()
        self.cluster.settings.write_text(self.settings("b", old="a"))
        self.convert("b", servers=(2,))


class SingleCase(Case):
    """Servers of which each has the only copy of its data."""

    def setUp(self) -> None:
        super().setUp()
        self.data = self.home / "data"
        self.ports = self.cluster.reserve_ports(3)
        self.address = ("-c", f"127.0.0.1:{self.ports[0]}")

    def launch(self, settings: str, **variables: str) -> Process:
        self.cluster.settings.write_text(
            f"{settings}metrics.port: {self.ports[1]}\nhttp.port: {self.ports[2]}\n")
        return self.cluster.spawn(
            ["kv739d", "--single", "--no-supervisor", "--listen", self.address[1],
             "--data", self.data, "--settings", self.cluster.settings], **variables)

    def serve(self, settings: str) -> Process:
        server = self.launch(settings)
        wait_for("the server", lambda: server.check_running() or self.cluster.kv739(
            *self.address, "status", may_fail=True).returncode == 0)
        return server

    def fill(self, key: str) -> None:
        server = self.serve(self.settings(key))
        self.value = self.secret("value")
        self.cluster.kv739(*self.address, "put", "k", self.value)
        self.assertEqual(server.stop(), 0)

    def expect_value(self, settings: str, key: str | None) -> None:
        server = self.serve(settings)
        self.assertEqual(self.cluster.kv739(*self.address, "get", "k").stdout.strip(), self.value)
        if key is not None:
            self.wait_until_stored_with(key, *self.address)
        self.assertEqual(server.stop(), 0)

    def expect_refusal(self, settings: str, status: int, *texts: str) -> None:
        before = files_in(self.data)
        server = self.launch(settings)
        self.assertEqual(server.wait(fixture.TIMEOUT_S), status, server.output())
        for text in texts:
            self.assertIn(text, server.output())
        if status == 2:
            self.assertTrue(files_in(self.data) == before, "the data directory has changed")


class Refusals(SingleCase):
    def test_keygen(self) -> None:
        text = (self.home / "a").read_text()
        self.assertRegex(text, r"^[0-9a-f]{64}\n$")
        self.assertEqual(stat.S_IMODE((self.home / "a").stat().st_mode), 0o600)
        self.assertEqual(self.ids["a"], decrypt.key_id(self.key("a")).hex())
        self.assertEqual(
            self.cluster.kv739("encryption", "keygen", "a", may_fail=True).returncode, 1)
        self.assertEqual((self.home / "a").read_text(), text)

    def test_the_check_of_a_rotation_needs_the_id_of_the_current_key(self) -> None:
        self.assertEqual(self.cluster.kv739("encryption", "key-id", "a").stdout.strip(),
                         self.ids["a"])
        server = self.serve(self.settings("a"))
        self.wait_until_stored_with("a", *self.address)
        for key_id, status in ((self.ids["a"].upper(), 0), (self.ids["b"], 4), ("", 2),
                               (self.ids["a"][2:], 2), ("x" * 16, 2)):
            result = self.cluster.kv739(*self.address, "encryption", "status", "--key-id", key_id,
                                        may_fail=True)
            self.assertEqual((result.returncode, bool(result.stderr)), (status, bool(status)),
                             result)
        self.assertNotIn("passphrase", server.output())

    def test_a_passphrase_works_with_a_warning(self) -> None:
        (self.home / "a").write_text("correct horse battery staple 739\n")
        self.assertIn("passphrase", self.serve(self.settings("a")).output())
        for command in ("encryption key-id a", "backup create backup --key-file a"):
            self.assertIn("passphrase", self.cluster.kv739(*self.address, *command.split()).stderr)

    def test_a_backup_needs_a_key_or_consent(self) -> None:
        self.serve(self.settings("a"))
        for command, status in (("create one", 2), ("follow one", 2),
                                ("create one --plaintext --key-file a", 2),
                                ("create two --plaintext", 0), ("create three --key-file a", 0)):
            result = self.cluster.kv739(*self.address, "backup", *command.split(), may_fail=True)
            self.assertEqual((result.returncode, "--plaintext" in result.stderr),
                             (status, bool(status)), result)
        self.assertEqual(files_in(self.home / "one"), {})

    def test_a_missing_or_wrong_key_loses_nothing(self) -> None:
        self.fill("a")
        needs = (self.ids["a"], "encryption.key_file", str(self.data))
        for settings in (self.settings(), self.settings("b"), self.settings("b", accept=True),
                         self.settings(old="b"), self.settings("missing")):
            self.expect_refusal(settings, 2, *needs)
        shutil.copy(self.home / "a", self.data / "db/key")
        (self.home / "link").symlink_to(self.data / "db/key")
        self.expect_refusal(self.settings("link"), 2, "inside the data directory")
        (self.data / "db/key").unlink()
        text = (self.home / "a").read_text()
        for part in (text[:32], text[:43], "\0" * 32):
            (self.home / "b").write_text(part)
            self.expect_refusal(self.settings("b"), 2, "only a part of a key")
        self.expect_refusal(f"encryption.key_file: '{text.strip()}'\n", 2, "not hold the key")
        (self.home / "a").chmod(0o644)
        self.expect_refusal(self.settings("a"), 2, "every user can read")
        (self.home / "a").chmod(0o440)
        self.expect_value(self.settings("a"), "a")

    def test_plaintext_is_converted_only_on_request(self) -> None:
        self.fill("")
        self.expect_refusal(self.settings("a"), 2, "encryption.accept_plaintext")
        (self.data / "db/LOG.old").write_text(self.value.encode().hex())
        self.expect_value(self.settings("a", accept=True), "a")
        self.assertEqual(self.found(list(files_in(self.data).values())), set())
        self.expect_value(self.settings("a"), "a")

    def test_altered_and_substituted_files_are_corrupt(self) -> None:
        self.fill("a")
        segment = max(self.data.glob("wal/*.wal"))
        whole = segment.read_bytes()
        at, _, size = list(decrypt.records(whole))[-1]
        altered = bytearray(whole)
        altered[at + 48] ^= 1
        altered[at:at + 8] = decrypt.record_checksum(bytes(altered), at, size)
        segment.write_bytes(altered)
        self.expect_refusal(self.settings("a"), 3, segment.name, "fails authentication")
        segment.write_bytes(whole)
        table = max(self.data.glob("db/*.sst"))
        table.write_bytes(self.decrypted(self.data, "a")[table])
        self.expect_refusal(self.settings("a", accept=True), 3, table.name, "is plaintext")


class ReleasedServers(SingleCase):
    def test_they_refuse_an_encrypted_directory(self) -> None:
        if not (programs := os.environ.get("KV739_RELEASED_SERVERS")):
            self.skipTest("KV739_RELEASED_SERVERS is not set")
        self.cluster.configure(3)
        self.cluster.settings.write_text(self.settings("a"))
        self.cluster.start()
        self.cluster.kill(0, 1, 2)
        before = files_in(self.data)
        for program in programs.split(":"):
            server = self.cluster.spawn([program, "--cluster", self.cluster.config, "--listen",
                                         self.cluster.addresses[0], "--data", self.cluster.data(0)])
            self.assertEqual(server.wait(fixture.TIMEOUT_S), 3, server.output())
            self.assertRegex(server.output(), "identity .*format 2")
            self.assertTrue(files_in(self.data) == before, "the data directory has changed")


class Crashes(SingleCase):
    """Kills a server at each storage operation of a conversion, and starts it again."""

    def crash_everywhere(self, start: str, settings: str, end: str) -> None:
        self.fill(start)
        original = shutil.copytree(self.data, self.home / "original")
        library = str(OPTIONS.build / "tests/integration/libcrash_at.so")
        for operation in itertools.count(1, OPTIONS.stride):
            shutil.rmtree(self.data)
            shutil.copytree(original, self.data)
            server = self.launch(settings, LD_PRELOAD=library, KV739_CRASH_AT=str(operation))
            wait_for("the crash or the end of the conversion",
                     lambda: server.poll() is not None or self.encryption(*self.address)[0] == 0)
            if server.poll() is None:
                break
            self.assertEqual(server.returncode, -signal.SIGKILL, server.output())
            self.expect_value(settings, end)
            self.assertEqual(self.found(list(self.decrypted(self.data, end).values())), {"value"})
            self.assertEqual(bool(self.found(list(files_in(self.data).values()))), not end)
            self.expect_value(self.settings(end), None)
        print(f"{operation - 1} operations", file=sys.stderr)
        self.assertGreater(operation, 30)

    def test_enabling(self) -> None:
        self.crash_everywhere("", self.settings("a", accept=True), "a")

    def test_rotating(self) -> None:
        self.crash_everywhere("a", self.settings("b", old="a"), "b")

    def test_disabling(self) -> None:
        self.crash_everywhere("b", self.settings(old="b"), "")


if __name__ == "__main__":
    fixture.run_tests(stride=1)
