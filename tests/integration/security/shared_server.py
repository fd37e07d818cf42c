#!/usr/bin/python3
"""Callers that share one server: their connections and permissions, and the operator's commands.

    tests/integration/security/shared_server.py [--build DIR] [TEST...]
"""

import contextlib
import ctypes
import http.client
import importlib
import json
import socket
import ssl
import sys
import threading
from collections.abc import Callable
from typing import Any

import grpc

import fixture
from fixture import TIMEOUT_S, wait_for

SMALL = "storage: {wal_segment_bytes: 8MiB, write_buffer_bytes: 8MiB}\n"
TLS = "tls: {mode: require, ca: ca.crt, certificate: localhost.crt, key: localhost.key}\n"
OPEN_FILES = 256
FOR_CLIENTS = 128  # of those; a quarter of them for HTTP streams
TOO_MANY = b"-ERR max number of clients reached\r\n"


class Case(fixture.Case):
    """Each of the methods named after a protocol opens a connection, uses it, and keeps it."""

    def start(self, tls: bool, settings: str = "") -> None:
        self.tls = tls
        self.port, self.redis_port, self.http_port, metrics_port = self.cluster.reserve_ports(4)
        self.address = f"localhost:{self.port}" if tls else f"127.0.0.1:{self.port}"
        self.config = self.address + (f"?ca={self.home}/ca.crt" if tls else "")
        for words in ("ca", "server localhost", "user op --role admin") if tls else ():
            self.cluster.kv739("cert", *words.split(), "--dir", ".")
        self.cluster.settings.write_text(SMALL + (TLS if tls else "") + settings)
        self.server = self.cluster.spawn(
            ["prlimit", f"--nofile={OPEN_FILES}", "kv739d", "--port", str(self.port), "--data",
             "data", "--http-port", str(self.http_port), "--metrics-port", str(metrics_port),
             "--redis-port", str(self.redis_port), "--settings", self.cluster.settings])
        self.server.says("console: ")
        self.admin("status", "--wait")

    def command(self, credentials: str, *arguments: str) -> Any:
        return self.cluster.kv739("-c", self.config + credentials, *arguments, may_fail=True)

    def admin(self, *arguments: str, status: int = 0) -> str:
        result = self.command("&cert=op.crt&key=op.key" if self.tls else "", *arguments)
        self.assertEqual(result.returncode, status, result)
        return str(result.stderr if status else result.stdout.strip())

    def token(self, name: str) -> str:
        return self.admin("token", "add", name, "--role", "writer")

    def callers(self) -> dict[str, int]:
        return {row["caller"]: row["connections"]
                for row in json.loads(self.admin("--json", "top"))["callers"]}

    def connect(self, port: int, source: str) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", port), TIMEOUT_S, (source, 0))
        if self.tls:
            context = ssl.create_default_context(cafile=self.home / "ca.crt")
            connection = context.wrap_socket(connection, server_hostname="localhost")
        return self.enterContext(connection)

    def redis(self, token: str = "", source: str = "127.0.0.1") -> socket.socket:
        connection = self.connect(self.redis_port, source)
        connection.sendall(f"AUTH {token}\r\n".encode() if token else b"PING\r\n")
        with connection.makefile("rb") as replies:
            if (reply := replies.readline()) != TOO_MANY:
                connection.sendall(b"PING\r\n")
                reply = replies.readline()
        if reply != b"+PONG\r\n":
            raise ConnectionRefusedError(reply)
        return connection

    def http(self, token: str = "", source: str = "127.0.0.1",
             path: str = "/v1/kv/k") -> socket.socket:
        connection = self.connect(self.http_port, source)
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream"
                           f"\r\nAuthorization: Bearer {token}\r\n\r\n".encode())
        with contextlib.closing(http.client.HTTPResponse(connection)) as response:
            response.begin()
            body = b"" if response.chunked else response.read()
        if response.status not in (200, 404):
            raise ConnectionRefusedError(json.loads(body)["message"])
        return connection

    def http_watch(self, token: str) -> socket.socket:
        return self.http(token, path="/v1/watch?prefix=k")

    def grpc(self, token: str = "") -> grpc.Channel:
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        channel = self.enterContext(
            grpc.secure_channel(self.address, grpc.ssl_channel_credentials(
                (self.home / "ca.crt").read_bytes()), options)
            if self.tls else grpc.insecure_channel(self.address, options))
        try:
            # An attempt of gRPC 1.51 to connect sometimes fails with "Invalid argument".
            channel.unary_unary("/kv739.v1.KeyValue/Get")(
                b"\x0a\x01k", TIMEOUT_S, [("authorization", f"Bearer {token}")] if token else [],
                wait_for_ready=True)
        except grpc.RpcError as error:
            self.assertEqual(error.code(), grpc.StatusCode.RESOURCE_EXHAUSTED, error)
            raise ConnectionRefusedError(error.details()) from error
        return channel

    def library(self, token: str) -> Any:
        sys.path.insert(0, self.cluster.environment["PYTHONPATH"])
        ctypes.CDLL(fixture.OPTIONS.build / "client/lib739kv.so.1")  # the module then finds it
        client = self.enterContext(importlib.import_module("kv739").connect(
            self.config, token=token, timeout=TIMEOUT_S, connect_timeout=TIMEOUT_S))
        client.get("k")
        return client

    def leak(self, open_one: Callable[[], Any]) -> tuple[list[Any], str]:
        """Returns all that the server has accepted, and its reason for rejecting the next."""
        held = []
        with self.assertRaises(ConnectionRefusedError) as rejection:
            for _ in range(OPEN_FILES):
                held.append(open_one())
        return held, str(rejection.exception)

    def assert_closed(self, connection: socket.socket) -> None:
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            while connection.recv(4096):
                pass


class Connections(Case):
    def test_a_leak_keeps_out_no_other_caller_of_any_protocol(self) -> None:
        self.start(tls=True)
        batch, shop = self.token("batch"), self.token("shop")
        held, reason = self.leak(lambda: self.grpc(batch))
        self.assertRegex(reason, f'limit of client connections, and "batch" has {len(held)} ')
        self.assertIn('"batch" has the most', self.server.output())
        rejected = self.cluster.call(["env", f"KV739_TOKEN={batch}", "kv739", "-c", self.config,
                                      "--timeout", "2000", "get", "k"])
        self.assertIn("limit of client connections", rejected.stderr)
        self.assertEqual(next(iter(self.callers())), "batch")

        # The leak continues, and must not get back what the others take.
        for open_one in (self.grpc, self.library, self.redis) * 4 + (self.http,):
            open_one(shop)
            self.leak(lambda: self.grpc(batch))
        callers = self.callers()
        self.assertGreaterEqual(callers["shop"], 13)
        self.assertLessEqual(callers["shop"] + callers["batch"], len(held) + 4)
        self.assertRegex(self.admin("top"), r"CALLER +CONNECTIONS +BUSIEST SERVER\nbatch ")

    def test_without_credentials_the_address_counts_and_the_operator_gets_in(self) -> None:
        self.start(tls=False)
        held, reason = self.leak(self.grpc)
        self.assertIn('"127.0.0.1" has', reason)
        self.assertRaisesRegex(ConnectionRefusedError, "max number of clients", self.redis)
        self.redis(source="127.0.0.2")
        callers = self.callers()
        self.assertEqual(callers["127.0.0.2"], 1)
        self.assertLess(callers["127.0.0.1"], len(held))
        self.admin("server", "set", "log.level", "warn")

    def test_redis_connections_and_http_streams_are_shared(self) -> None:
        self.start(tls=True, settings="redis.max_connections: 7\n")
        batch, shop = self.token("batch"), self.token("shop")
        for open_one, limit, why in ((self.redis, 7, "max number of clients"),
                                     (self.http_watch, FOR_CLIENTS // 4, "polls and streams")):
            held, reason = self.leak(lambda: open_one(batch))
            self.assertEqual(len(held), limit)
            self.assertIn(why, reason)
            taken, _ = self.leak(lambda: open_one(shop))
            self.assertEqual(len(taken), (limit + 2) // 3)
            self.assert_closed(held[0])

    def test_an_open_server_rejects_a_token_in_every_kind_of_grpc_call(self) -> None:
        self.start(tls=False)
        channel, request = self.grpc(), b"\x0a\x01k"
        service, token = "/kv739.v1.KeyValue/", [("authorization", "Bearer secret")]
        for call in (
                lambda: channel.unary_unary(service + "Get")(request, TIMEOUT_S, token),
                lambda: next(channel.unary_stream(service + "Watch")(request, TIMEOUT_S, token)),
                lambda: next(channel.stream_stream(service + "Stream")(iter(()), TIMEOUT_S, token)),
        ):
            with self.assertRaisesRegex(grpc.RpcError, "checks no tokens"):
                call()

    def test_removing_a_token_closes_its_idle_connections(self) -> None:
        self.start(tls=True)
        old, kept = self.token("old"), self.token("kept")
        staying = self.http(kept)
        sockets = [self.redis(old), self.http(old), self.http_watch(old)]
        self.library(old)
        channel, lost = self.grpc(old), threading.Event()
        channel.subscribe(lambda state: state == grpc.ChannelConnectivity.READY or lost.set())
        self.assertGreaterEqual(self.callers()["old"], 5)
        self.assertFalse(lost.is_set())

        self.admin("token", "remove", "old")
        for connection in sockets:
            self.assert_closed(connection)
        self.assertTrue(lost.wait(TIMEOUT_S))
        wait_for("the last connection to end", lambda: "old" not in self.callers())
        staying.sendall(b"GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n"
                        b"Authorization: Bearer %b\r\n\r\n" % kept.encode())
        self.assertIn(b" 404 ", staying.recv(4096))


class Operator(Case):
    def test_log_settings_change_without_a_restart(self) -> None:
        self.start(tls=True, settings="log.slow_request_ms: 0\n")
        shown = self.admin("server", "settings", self.address)
        self.assertRegex(shown, r"log.slow_request_ms +0 +\S*kv739d.yaml:3")
        self.assertRegex(shown, r"log.level +info +default")
        self.assertNotIn((self.home / "localhost.key").read_text().split("\n")[1], shown)
        self.assertIn("no slow requests", self.admin("slow"))

        self.assertRegex(self.admin("server", "set", "log.slow_request_ms", "1"),
                         r"log.slow_request_ms +1 +kv739 server set$")
        wait_for("a slow request", lambda: self.admin("set", "k", "v" * 100_000) is not None
                 and "no slow requests" not in self.admin("slow"))
        self.admin("server", "set", "log.level", "error")
        self.admin("server", "set", "log.slow_request_ms", "2")  # which is logged as a warning
        self.admin("server", "set", "log.level", "info")
        self.admin("server", "set", "log.slow_request_ms", "3")
        self.assertNotIn("_ms is 2 until", self.server.says("_ms is 3 until").output())

        self.assertIn("expected one of", self.admin("server", "set", "log.level", "x", status=2))
        self.assertIn("restart", self.admin("server", "set", "raft.tick_ms", "5", status=2))
        settings = json.loads(self.admin("--json", "server", "settings"))["servers"][0]["settings"]
        self.assertEqual(settings["log.level"], {"value": "info", "source": "kv739 server set"})
        self.cluster.environment["KV739_TOKEN"] = self.token("app")
        self.assertIn("role admin", self.command("", "server", "settings").stderr)

    def test_one_caller_writes_one_prefix_and_reads_another(self) -> None:
        self.start(tls=True)
        self.admin("namespace", "add", "prices", "--prefix", "prices/")
        for key in ("config/a", "prices/a", "other"):
            self.admin("set", key, "1")
        roles = ("--role", "writer", "--prefix", "app/", "--read-prefix", "config/")
        self.assertIn("limit it", self.admin("token", "add", "t", *roles[:2], *roles[4:], status=2))
        self.cluster.kv739("cert", "user", "ann", *roles, "--read-prefix", "prices/", "--dir", ".")
        token = self.admin("token", "add", "app", *roles, "--read-namespace", "prices")
        self.assertIn("writer of app/*, reader of config/*, reader of prices/*",
                      self.admin("token", "list"))
        for credentials, variable in (("&cert=ann.crt&key=ann.key", ""), ("", token)):
            self.cluster.environment["KV739_TOKEN"] = variable
            for words in ("set app/a 1", "get config/a", "get prices/a"):
                self.assertEqual(self.command(credentials, *words.split()).returncode, 0, words)
            for words in ("set config/a 2", "del prices/a", "get other"):
                self.assertIn("does not have the role",
                              self.command(credentials, *words.split()).stderr)


if __name__ == "__main__":
    fixture.run_tests()
