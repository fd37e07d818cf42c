#!/usr/bin/env python3
"""The Redis port of a real server: when it opens, TLS, credentials, metrics and shutdown."""

import argparse
import contextlib
import socket
import ssl
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from pathlib import Path

import resp
import servers
from resp import OK, Connection

OPTIONS = argparse.Namespace()
TLS = "tls: {mode: %s, ca: ca.crt, certificate: localhost.crt, key: localhost.key}\n"


class Server(contextlib.ExitStack):
    """One server in a directory of its own, not started yet. `port` is free for Redis clients."""

    def __init__(self) -> None:
        super().__init__()
        self.home = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="kv739-")))
        self.own_port, self.port, self.http_port, self.metrics_port = servers.reserve_ports(4, self)
        self.storage = servers.SMALL_STORAGE

    def launch(self, settings: str, *flags: str) -> None:
        (self.home / "settings.yaml").write_text(self.storage + settings)
        (self.home / "log").unlink(missing_ok=True)  # await_start() must not see an earlier start
        self.process = servers.Process(
            [OPTIONS.build / "server/kv739d", "--port", str(self.own_port), "--data", "data",
             "--http-port", str(self.http_port), "--metrics-port", str(self.metrics_port),
             "--settings", "settings.yaml", *flags], self.port, self.home / "log")
        self.callback(self.process.kill)

    def start(self, settings: str = servers.PATIENT) -> None:
        self.launch(settings, "--redis-port", str(self.port))
        self.await_start()

    def await_start(self) -> None:
        servers.wait_for("the server",
                         lambda: "console: " in self.log() or self.process.popen.poll() is not None)
        assert self.process.popen.poll() is None, self.log()

    def log(self) -> str:
        return self.process.log.read_text()

    def kv739(self, *arguments: str) -> str:
        return subprocess.run([OPTIONS.build / "client/command/kv739", *arguments], cwd=self.home,
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
                              check=True, timeout=servers.TIMEOUT_S).stdout.strip()

    def make_certificates(self) -> None:
        for words in ("ca", "server localhost", "user op --role admin", "user ann --role reader"):
            self.kv739("cert", *words.split(), "--dir", ".")

    def admin(self, *arguments: str) -> str:
        return self.kv739("-c", f"localhost:{self.own_port}?ca=ca.crt&cert=op.crt&key=op.key",
                          *arguments)

    def connect(self) -> Connection:
        return self.enter_context(Connection(self.port))

    def connect_tls(self, user: str = "") -> Connection:
        context = ssl.create_default_context(cafile=self.home / "ca.crt")
        if user:
            context.load_cert_chain(self.home / f"{user}.crt", self.home / f"{user}.key")
        connection = self.connect()
        connection.input.close()
        connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost")
        connection.input = connection.socket.makefile("rb")
        return connection


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.server = self.enterContext(Server())

    def assert_error(self, reply: resp.Reply, pattern: str) -> None:
        self.assertIsInstance(reply, resp.Error)
        self.assertRegex(reply.text, pattern)


def is_running(pid: str) -> bool:
    try:
        return "\nState:\tZ" not in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False


class Plain(Case):
    def test_scripts_harm_no_server_and_end_with_it(self) -> None:
        self.server.start("redis: {timeout_ms: 30000, script_timeout_ms: 60000, "
                          "script_memory_bytes: 4MiB}\n")
        client = self.server.connect()
        greedy = "redis.call('set', 'k', 1) return ('x'):rep(1e9)"
        self.assert_error(client.call("EVAL", greedy, 0), "^ERR .*memory limit")
        self.assertEqual(client.call("EVAL", "return redis.call('exists', 'k')", 0), 0)

        client.send(resp.encode("EVAL", "while true do end", 0))
        self.assertEqual(self.server.connect().call("EVAL", "return 1", 0), 1)
        children = []
        for thread in Path(f"/proc/{self.server.process.popen.pid}/task").iterdir():
            with contextlib.suppress(OSError):  # the thread may have ended
                children += (thread / "children").read_text().split()
        self.assertTrue(children)
        self.server.process.kill()
        servers.wait_for("the Lua processes to end", lambda: not any(map(is_running, children)))

    def test_large_input_metrics_and_shutdown(self) -> None:
        self.server.start(servers.PATIENT + "server.stop_timeout_ms: 60000\n")
        self.assertIn(f"redis-cli -p {self.server.port}\n", self.server.log())
        client = self.server.connect()
        self.assert_error(client.call("SET", "k", b"x" * 1_024_001), "^ERR .*1024001.*1024000")
        self.assertEqual(client.call("SET", "k", b"x" * 1_024_000), OK)
        self.assertEqual(client.pipeline(*[("GET", "k")] * 20), [b"x" * 1_024_000] * 20)
        self.assert_error(client.call("LPUSH", "list", 1), "^ERR unknown command")

        with urllib.request.urlopen(f"http://127.0.0.1:{self.server.metrics_port}/metrics") as page:
            metrics = page.read().decode()
        for sample in ("kv739_redis_connections 1", "kv739_redis_commands_total 23",
                       'kv739_redis_unknown_commands_total{command="lpush"} 1'):
            self.assertIn(f"\n{sample}\n", metrics)
        self.assertRegex(metrics, r'requests_total\{frontend="redis",status="ok"\} [1-9]')

        client.send(resp.encode("INCR", "n") * 6000)
        replies = [client.read()]
        self.server.process.popen.terminate()
        with contextlib.suppress(ConnectionError):
            while True:
                replies.append(client.read())
        self.assertEqual(self.server.process.popen.wait(servers.TIMEOUT_S), 0)
        self.assertEqual(replies, list(range(1, len(replies) + 1)))
        self.server.start()
        self.assertEqual(int(self.server.connect().call("GET", "n")), len(replies))

    def test_a_chosen_port_that_is_taken_is_an_error(self) -> None:
        with socket.create_server(("127.0.0.1", self.server.port)):
            self.server.launch(f"redis.port: {self.server.port}\n")
            self.assertEqual(self.server.process.popen.wait(servers.TIMEOUT_S), 1)
        self.assertIn(f"Redis clients: port {self.server.port} in use", self.server.log())

    def test_it_can_be_turned_off(self) -> None:
        self.server.launch("redis.enabled: false\n")
        self.server.await_start()
        self.assertNotIn("Redis", self.server.log())


class ImpatientClient(Case):
    def test_commands_run_although_nobody_reads_their_replies(self) -> None:
        self.server.start()
        with socket.create_connection(("127.0.0.1", self.server.port)) as client:
            client.sendall(b"".join(b"SELECT %d\r\nSET k v\r\n" % n for n in (1, 2, 3, 0)))
        reader = self.server.connect()
        servers.wait_for("the last write", lambda: reader.call("GET", "k") == b"v")


class FullDisk(Case):
    def test_only_writes_that_need_space_fail(self) -> None:
        self.server.start()
        self.assertEqual(self.server.connect().call("MSET", "a", 1, "b", 2), OK)
        self.server.process.kill()
        self.server.storage = servers.SMALL_STORAGE.replace("}", ", disk_reserve_bytes: 1024GiB}")
        self.server.start()
        client = self.server.connect()
        servers.wait_for("a full disk", lambda: client.call("SET", "a", 1) != OK)
        *writes, read, deleted = client.pipeline(
            ("SET", "x", 1), ("MSET", "x", 1, "y", 1), ("HSET", "h", "f", 1), ("SET", "x", 1, "NX"),
            ("INCR", "a"), ("GET", "a"), ("DEL", "b"))
        for reply in writes:
            self.assert_error(reply, "^OOM .*the disk is full")
        self.assertEqual((read, deleted), (b"1", 1))


class WithTls(Case):
    def test_required(self) -> None:
        self.server.make_certificates()
        self.server.start(TLS % "require" + "redis: {timeout_ms: 30000, max_connections: 4}\n")
        token = self.server.admin("token", "add", "app", "--role", "writer", "--prefix", "app/")

        plain = self.server.connect()
        self.assert_error(plain.call("PING"), "^ERR this server requires TLS")
        self.assertRaises(ConnectionError, plain.read)
        greedy = self.server.connect_tls()
        self.assert_error(greedy.call("DEL", *range(10)), "unauthenticated multibulk length")
        self.assertRaises(ConnectionError, greedy.read)

        app = self.server.connect_tls()
        self.assert_error(app.call("GET", "app/k"), "^NOAUTH")
        self.assert_error(app.call("AUTH", "wrong"), "^WRONGPASS")
        value = b"v" * 500_000
        self.assertEqual(app.pipeline(("AUTH", "anyone", token), ("SET", "app/k", value)), [OK, OK])
        self.assert_error(app.call("SET", "other", "v"), "^NOPERM")
        sha = app.call("SCRIPT", "LOAD", "return redis.call('strlen', KEYS[1])")
        self.assertEqual(app.call("EVALSHA", sha, 1, "app/k"), len(value))
        self.assert_error(app.call("EVALSHA", sha, 1, "other"), "^NOPERM")
        self.assert_error(app.call("SCRIPT", "FLUSH"), "^NOPERM")

        reader = self.server.connect_tls("ann")
        self.assertEqual(reader.call("GET", "app/k"), value)
        self.assert_error(reader.call("DEL", "app/k"), "^NOPERM")

        strangers = [self.server.connect_tls() for _ in range(2)]
        self.assertEqual(self.server.connect_tls("op").call("SET", "other", "v"), OK)
        self.assertRaises(OSError, strangers[0].read)

        self.server.admin("token", "remove", "app")
        self.assert_error(servers.wait_for("the token to stop working", lambda: (
            (reply := app.call("GET", "app/k")) != value and reply)), "^NOAUTH")

    def test_allowed_behind_a_proxy(self) -> None:
        self.server.make_certificates()
        self.server.start(TLS % "allow" + "redis: {timeout_ms: 30000, trust_local: false}\n")
        self.assertEqual(self.server.connect_tls("op").call("SET", "k", "v"), OK)
        for client in (self.server.connect(), self.server.connect_tls()):
            self.assertEqual(client.call("GET", "k"), b"v")
            self.assert_error(client.call("DEL", "k"), "^NOPERM .*redis.remote_writes")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=lambda path: Path(path).resolve(),
                        default=servers.DEFAULT_BUILD)
    parser.add_argument("tests", nargs="*")
    parser.parse_args(namespace=OPTIONS)
    program = unittest.main(argv=[sys.argv[0], "-v", *OPTIONS.tests], exit=False)
    return 0 if program.result.wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main())
