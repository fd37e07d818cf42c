#!/usr/bin/python3
"""A client that knows only the sentinels survives the death of its server."""

import os
import shutil
import subprocess
from pathlib import Path

import redis.sentinel

import fixture
import resp

PORTS = [6379, 6380, 6381]


class WithSentinels(fixture.Case):
    def setUp(self) -> None:
        self.cluster.configure([f"127.0.0.1:{50051 + n} resp={port}"
                                for n, port in enumerate(PORTS)], 1)
        self.cluster.settings.write_text("redis.sentinel: true\n")
        self.cluster.start()


class Sentinels(WithSentinels):
    def test_a_client_moves_to_the_next_ready_server(self) -> None:
        sentinels = redis.sentinel.Sentinel([("127.0.0.1", port + 20_000) for port in PORTS])

        def names_itself(port: int) -> bool:
            with resp.Connection(port + 20_000) as sentinel:
                self.assertIn("unknown command", sentinel.call("SET", "a", 1).text)
                return sentinel.call("SENTINEL", "get-master-addr-by-name", "any") == [
                    b"127.0.0.1", b"%d" % port]

        for n, port in enumerate(PORTS[:2]):
            fixture.wait_for("a ready server", lambda port=port: names_itself(port))
            self.assertEqual(sentinels.discover_master("mymaster"), ("127.0.0.1", port))
            self.assertEqual(sentinels.master_for("mymaster").incr("count"), n + 1)
            self.cluster.kill(n)
        fixture.wait_for("the last server to decline", lambda: not names_itself(PORTS[2]))


class OtherClients(WithSentinels):
    """Needs `./run install redis_clients`."""

    def test_ioredis_ruby_redis_and_go_redis_move(self) -> None:
        sources, home = Path(__file__).parent / "sentinel_clients", self.cluster.home
        (home / "node_modules").symlink_to(fixture.ROOT / ".local/redis-clients/node_modules")
        subprocess.run(["go", "build", "-o", home / "go_redis", sources / "go_redis.go"],
                       check=True,
                       env=os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"})
        clients = [
            self.enterContext(subprocess.Popen(
                [*command, *(str(port + 20_000) for port in PORTS)],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1))
            for command in (["node", shutil.copy(sources / "ioredis.mjs", home)],
                            ["ruby", sources / "ruby_redis.rb"], [home / "go_redis"])]
        for count in ("1\n", "2\n"):
            for n, client in enumerate(clients):
                client.stdin.write(f"count{n}\n")
                self.assertEqual(client.stdout.readline(), count, client.args)
            if count == "1\n":
                self.cluster.kill(0)


if __name__ == "__main__":
    fixture.run_tests()
