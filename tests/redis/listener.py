#!/usr/bin/env python3
"""The Redis port of a real server: when it opens, TLS, credentials, metrics and shutdown."""

import contextlib
import fnmatch
import re
import signal
import socket
import ssl
import urllib.request
from pathlib import Path

import fixture
import resp
import servers
from resp import OK, Connection

TLS = "tls: {mode: %s, ca: ca.crt, certificate: localhost.crt, key: localhost.key}\n"


class Case(fixture.Case):
    """One server, not started yet. `port` is free for Redis clients."""

    def setUp(self) -> None:
        self.own_port, self.port, self.http_port, self.metrics_port = self.cluster.reserve_ports(4)
        self.storage = servers.SMALL_STORAGE

    def launch(self, settings: str, *flags: str) -> fixture.Process:
        self.cluster.settings.write_text(self.storage + settings)
        self.process = self.cluster.spawn(
            ["kv739d", "--port", str(self.own_port), "--data", "data",
             "--http-port", str(self.http_port), "--metrics-port", str(self.metrics_port),
             "--settings", self.cluster.settings, *flags])
        return self.process

    def start(self, settings: str = servers.PATIENT) -> None:
        self.launch(settings, "--redis-port", str(self.port)).says("console: ").check_running()

    def make_certificates(self) -> None:
        for words in ("ca", "server localhost", "user op --role admin", "user ann --role reader"):
            self.cluster.kv739("cert", *words.split(), "--dir", ".")

    def admin(self, *arguments: str) -> str:
        config = f"localhost:{self.own_port}?ca=ca.crt&cert=op.crt&key=op.key"
        return self.cluster.kv739("-c", config, *arguments).stdout.strip()

    def connect(self) -> Connection:
        return self.enterContext(Connection(self.port))

    def connect_tls(self, user: str = "") -> Connection:
        context = ssl.create_default_context(cafile=self.home / "ca.crt")
        if user:
            context.load_cert_chain(self.home / f"{user}.crt", self.home / f"{user}.key")
        connection = self.connect()
        connection.input.close()
        connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost")
        connection.input = connection.socket.makefile("rb")
        return connection

    def assert_error(self, reply: resp.Reply, pattern: str) -> None:
        self.assertIsInstance(reply, resp.Error)
        self.assertRegex(reply.text, pattern)


def is_running(pid: int) -> bool:
    try:
        return "\nState:\tZ" not in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False


class Plain(Case):
    def test_scripts_harm_no_server_and_end_with_it(self) -> None:
        self.start("redis: {timeout_ms: 30000, script_timeout_ms: 60000, "
                   "script_memory_bytes: 4MiB}\n")
        client = self.connect()
        greedy = "redis.call('set', 'k', 1) return ('x'):rep(1e9)"
        self.assert_error(client.call("EVAL", greedy, 0), "^ERR .*memory limit")
        self.assertEqual(client.call("EVAL", "return redis.call('exists', 'k')", 0), 0)

        client.send(resp.encode("EVAL", "while true do end", 0))
        self.assertEqual(self.connect().call("EVAL", "return 1", 0), 1)
        children = fixture.children_of(self.process.pid)
        self.assertTrue(children)
        self.process.stop(signal.SIGKILL)
        fixture.wait_for("the Lua processes to end", lambda: not any(map(is_running, children)))

    def test_info_has_the_peak_of_memory(self) -> None:
        self.start()
        self.assertRegex(self.connect().call("INFO", "memory"),
                         rb"used_memory_peak_human:[\d.]+M\r\nused_memory_peak_perc:[\d.]+%")

    def test_the_guide_names_every_missing_command(self) -> None:
        self.start()
        with servers.redis() as port, Connection(port) as redis:
            if b"redis_version:7.0." not in redis.call("INFO", "server"):
                self.skipTest("it needs the commands of Redis 7.0")
            theirs, ours = ({row[0].decode().upper() for row in one.call("COMMAND")}
                            for one in (redis, self.connect()))
        guide = (fixture.ROOT / "docs/guides/redis.md").read_text()
        table = guide.split("### What is left out")[1].split("\n#")[0]
        names = re.findall(r"`([A-Z_*-]+)`", "".join(re.findall(r"(?m)^\|[^|]*", table)))
        self.assertEqual({one for name in names for one in fnmatch.filter(theirs, name)},
                         theirs - ours)

    def test_scripts_can_be_turned_off(self) -> None:
        self.start("redis: {timeout_ms: 30000, scripts: false}\n")
        for command in (("EVAL", "return 1", 0), ("SCRIPT", "LOAD", "return 1")):
            self.assert_error(self.connect().call(*command), "^ERR .*redis.scripts")
        self.assertFalse(fixture.children_of(self.process.pid))

    def test_large_input_metrics_and_shutdown(self) -> None:
        self.start(servers.PATIENT + "server.stop_timeout_ms: 60000\n")
        self.assertIn(f"redis-cli -p {self.port}\n", self.process.output())
        client = self.connect()
        self.assert_error(client.call("SET", "k", b"x" * 1_024_001), "^ERR .*1024001.*1024000")
        self.assertEqual(client.call("SET", "k", b"x" * 1_024_000), OK)
        self.assertEqual(client.pipeline(*[("GET", "k")] * 20), [b"x" * 1_024_000] * 20)
        self.assert_error(client.call("GEOADD", "places", 1, 2, "here"), "^ERR unknown command")

        with urllib.request.urlopen(f"http://127.0.0.1:{self.metrics_port}/metrics") as page:
            metrics = page.read().decode()
        for sample in ("kv739_redis_connections 1", "kv739_redis_commands_total 23",
                       'kv739_redis_unknown_commands_total{command="geoadd"} 1'):
            self.assertIn(f"\n{sample}\n", metrics)
        self.assertRegex(metrics, r'requests_total\{frontend="redis",status="ok"\} [1-9]')

        client.send(resp.encode("INCR", "n") * 6000)
        replies = [client.read()]
        self.process.terminate()
        with contextlib.suppress(ConnectionError):
            while True:
                replies.append(client.read())
        self.assertEqual(self.process.wait(fixture.TIMEOUT_S), 0)
        self.assertEqual(replies, list(range(1, len(replies) + 1)))
        self.start()
        self.assertEqual(int(self.connect().call("GET", "n")), len(replies))

    def test_a_chosen_port_that_is_taken_is_an_error(self) -> None:
        with socket.create_server(("127.0.0.1", self.port)):
            self.launch(f"redis.port: {self.port}\n")
            self.assertEqual(self.process.wait(fixture.TIMEOUT_S), 1)
        self.assertIn(f"Redis clients: port {self.port} in use", self.process.output())

    def test_it_can_be_turned_off(self) -> None:
        self.launch("redis.enabled: false\n").says("console: ").check_running()
        self.assertNotIn("Redis", self.process.output())


class ImpatientClient(Case):
    def test_commands_run_although_nobody_reads_their_replies(self) -> None:
        self.start()
        with socket.create_connection(("127.0.0.1", self.port)) as client:
            client.sendall(b"".join(b"SELECT %d\r\nSET k v\r\n" % n for n in (1, 2, 3, 0)))
        reader = self.connect()
        fixture.wait_for("the last write", lambda: reader.call("GET", "k") == b"v")


class Subscribers(Case):
    def test_one_command_can_subscribe_to_many_long_channels(self) -> None:
        self.start()
        client, channels = self.connect(), [b"%04096d" % n for n in range(2000)]
        client.send(resp.encode("SUBSCRIBE", *channels))
        self.assertEqual([client.read()[1] for _ in channels], channels)

    def test_those_that_do_not_read_are_closed_first(self) -> None:
        self.start()
        client, *stalled, reader = (self.connect() for _ in range(102))
        for one in (*stalled, reader):
            one.call("SUBSCRIBE", "c")
        for _ in range(20):
            receivers = client.call("PUBLISH", "c", "x" * 1_000_000)
            self.assertEqual(len(reader.read()[2]), 1_000_000)
        self.assertLess(receivers, 100)


class FullDisk(Case):
    def test_only_writes_that_need_space_fail(self) -> None:
        self.start()
        self.assertEqual(self.connect().call("MSET", "a", 1, "b", 2), OK)
        self.assertEqual(self.connect().call("RPUSH", "l", "x", "y"), 2)
        self.process.stop(signal.SIGKILL)
        self.storage = servers.SMALL_STORAGE.replace("}", ", disk_reserve_bytes: 1024GiB}")
        self.start()
        client = self.connect()
        fixture.wait_for("a full disk", lambda: client.call("SET", "a", 1) != OK)
        *writes, read, deleted = client.pipeline(
            ("SET", "x", 1), ("MSET", "x", 1, "y", 1), ("HSET", "h", "f", 1), ("SET", "x", 1, "NX"),
            ("INCR", "a"), ("GET", "a"), ("DEL", "b"))
        for reply in writes:
            self.assert_error(reply, "^OOM .*the disk is full")
        self.assertEqual((read, deleted), (b"1", 1))
        replies = client.pipeline(("MULTI",), ("LPOP", "l"), ("EXPIRE", "l", 100), ("EXEC",))
        self.assertEqual(replies[-1], [b"x", 1])


class WithTls(Case):
    def test_required(self) -> None:
        self.make_certificates()
        self.start(TLS % "require" + "redis: {timeout_ms: 30000, max_connections: 4}\n")
        token = self.admin("token", "add", "app", "--role", "writer", "--prefix", "app/")

        plain = self.connect()
        self.assert_error(plain.call("PING"), "^ERR this server requires TLS")
        self.assertRaises(ConnectionError, plain.read)
        greedy = self.connect_tls()
        self.assert_error(greedy.call("DEL", *range(10)), "unauthenticated multibulk length")
        self.assertRaises(ConnectionError, greedy.read)

        app = self.connect_tls()
        self.assert_error(app.call("GET", "app/k"), "^NOAUTH")
        self.assert_error(app.call("AUTH", "wrong"), "^WRONGPASS")
        value = b"v" * 500_000
        self.assertEqual(app.pipeline(("AUTH", "anyone", token), ("SET", "app/k", value)), [OK, OK])
        self.assert_error(app.call("SET", "other", "v"), "^NOPERM")
        sha = app.call("SCRIPT", "LOAD", "return redis.call('strlen', KEYS[1])")
        self.assertEqual(app.call("EVALSHA", sha, 1, "app/k"), len(value))
        self.assert_error(app.call("EVALSHA", sha, 1, "other"), "^NOPERM")
        self.assert_error(app.call("SCRIPT", "FLUSH"), "^NOPERM")
        self.assertEqual(app.call("RPUSH", "app/q", *[b"job" * 100] * 50), 50)
        self.assertEqual(app.call("BRPOP", "app/q", 0), [b"app/q", b"job" * 100])
        for words in (("LMOVE", "app/q", "other", "LEFT", "LEFT"), ("PUBLISH", "other", 1),
                      ("SUNIONSTORE", "app/s", "other"), ("ZUNIONSTORE", "app/z", 1, "other"),
                      ("LMPOP", 2, "app/none", "other", "LEFT"), ("XREAD", "STREAMS", "other", 0)):
            self.assert_error(app.call(*words), "^NOPERM")
            self.assert_error(app.call("EVAL", "return redis.call(unpack(ARGV))", 0, *words),
                              "^NOPERM")
        self.assertEqual(app.call("EVAL", "redis.call('publish', 'app/news', 1) "
                                  "return redis.call('llen', KEYS[1])", 1, "app/q"), 49)

        reader = self.connect_tls("ann")
        self.assertEqual(reader.call("GET", "app/k"), value)
        self.assert_error(reader.call("DEL", "app/k"), "^NOPERM")
        self.assertEqual(len(reader.call("LRANGE", "app/q", 0, -1)), 49)
        self.assert_error(reader.call("EVAL", "return redis.call('lpop', KEYS[1])", 1, "app/q"),
                          "^NOPERM")

        strangers = [self.connect_tls() for _ in range(2)]
        self.assertEqual(self.connect_tls("op").call("SET", "other", "v"), OK)
        self.assertRaises(OSError, strangers[0].read)

        self.admin("token", "remove", "app")
        self.assert_error(fixture.wait_for("the token to stop working", lambda: (
            (reply := app.call("GET", "app/k")) != value and reply)), "^NOAUTH")

    def test_a_user_with_a_prefix_kills_no_script_of_another(self) -> None:
        self.make_certificates()
        self.start(TLS % "require" + "redis: {timeout_ms: 30000, script_timeout_ms: 60000}\n")
        app, reader, other = self.connect_tls(), self.connect_tls("ann"), self.connect_tls("ann")
        app.call("AUTH", self.admin("token", "add", "app", "--role", "writer", "--prefix", "app/"))
        reader.send(resp.encode("EVAL_RO", "while true do end", 0))
        self.process.says("(ann) has run for 5s")
        self.assert_error(app.call("SCRIPT", "KILL"), "^NOTBUSY")
        self.assertEqual(other.call("SCRIPT", "KILL"), OK)
        self.assert_error(reader.read(), "Script killed by user")

    def test_allowed(self) -> None:
        self.make_certificates()
        self.start(TLS % "allow" + "redis: {timeout_ms: 30000}\n")
        for client in (self.connect(), self.connect_tls()):
            self.assertEqual(client.call("SET", "k", "v"), OK)
        self.assert_error(self.connect_tls("ann").call("DEL", "k"), "^NOPERM")


if __name__ == "__main__":
    fixture.run_tests()
