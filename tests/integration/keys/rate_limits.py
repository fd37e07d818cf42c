#!/usr/bin/python3
"""Counts and limits the load of a namespace through each front end, on real servers.

    tests/integration/keys/rate_limits.py [--build DIR]

The exit status is 77 if there is no private network.
"""

import json
import select
import socket
import urllib.error
import urllib.request

import single_server
from fixture import wait_for

SERVERS = range(3)
PIPELINE = 50


class RateLimits(single_server.Case):
    """One test, so that its steps share a cluster of two groups, without TLS."""

    def test_every_front_end(self) -> None:
        self.cluster.settings.write_text("storage.key_index: false\n")
        self.cluster.configure([f"localhost:{50051 + n} resp={6379 + n}" for n in SERVERS],
                               groups_per_five=2)
        self.cluster.start_supervised()
        self.expect("kv739 namespace add batch --prefix batch/")
        self.count_a_pipeline()
        self.count_each_request_once()
        self.reject_and_delay()

    def http(self, method: str, path: str, body: str = "", server: int = 0) -> tuple[int, str]:
        request = urllib.request.Request(f"http://localhost:{8080 + server}{path}", method=method,
                                         data=body.encode() or None)
        try:
            response = urllib.request.urlopen(request, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, f"{response.headers}{response.read().decode()}"

    def redis(self, *commands: str, server: int = 0) -> socket.socket:
        connection = self.enterContext(socket.create_connection(("localhost", 6379 + server), 60))
        connection.sendall("".join(f"{command}\r\n" for command in commands).encode())
        return connection

    def counted(self, metric: str = "used_keys") -> int:
        series = f'kv739_namespace_{metric}_total{{name="batch"}} '
        pages = (self.http("GET", "/metrics", server=n)[1] for n in SERVERS)
        return sum(int(page.partition(series)[2].partition("\n")[0] or 0) for page in pages)

    def count_a_pipeline(self) -> None:
        replies = self.redis(*(f"SET batch/{n:02} v" for n in range(PIPELINE))).makefile("rb")
        self.assertEqual(replies.read(5 * PIPELINE), b"+OK\r\n" * PIPELINE)
        self.assertEqual(self.counted(), PIPELINE)
        top = json.loads(self.expect("kv739 --json top"))
        self.assertEqual([top["namespaces"][0]["name"], top["keys"]], ["batch", []])
        self.assertGreater(len(top["slots"]), 8)
        self.assertTrue(all(group["writes_per_second"] > 0 for group in top["groups"]), top)
        self.assertRegex(self.expect("kv739 top"), r"NAMESPACE .*\nbatch .* localhost:50051\n")

    def count_each_request_once(self) -> None:
        before = self.counted(), self.counted("used_bytes")
        for n in SERVERS:  # at least two of them forward
            self.assertEqual(self.http("GET", "/v1/kv/batch/00", server=n)[0], 200)
            self.expect("kv739 set batch/00 v")
        self.assertEqual((self.counted() - before[0], self.counted("used_bytes") - before[1]),
                         (6, 6 * len("batch/00" + "v")))
        for n in SERVERS:  # an empty range searches the slots that have keys
            keys = self.counted()
            self.assertEqual(self.http("GET", "/v1/range?prefix=batch/x", server=n)[0], 200)
            self.assertGreater(self.counted() - keys, PIPELINE // 2)

    def reject_and_delay(self) -> None:
        lock = self.start("kv739 lock --ttl 2s batch/lock -- sh -c 'echo held; exec sleep 600'")
        lock.says("held")
        self.expect("kv739 namespace set batch --max-bytes-per-second 1")
        for n in SERVERS:  # each server admits one request, which causes a debt of minutes
            wait_for("a rejection",
                     lambda: self.http("PUT", "/v1/kv/batch/big", "v" * 1000, n)[0] == 429)
        said = "namespace batch is over its limit of 1 byte per second"
        self.assertRegex(self.http("GET", "/v1/kv/batch/00")[1], f"(?s)Retry-After: .*{said}")
        self.assertEqual(self.http("PUT", "/v1/kv/other", "v")[0], 201)
        waiting = self.redis("GET batch/00")
        self.assertEqual(self.redis("EXPIRE batch/01 600").recv(99), b":1\r\n")
        # This outlasts the lock's time to live, and the timeout of Redis commands.
        self.assertIn(said, self.call("kv739 --timeout 3000 put batch/00 new").stdout)
        self.expect("kv739 backup create saved --prefix batch/")
        lock.check_running()
        self.assertEqual(select.select([waiting], [], [], 0)[0], [])
        self.assertGreater(self.counted("limited"), 0)

        self.expect("kv739 namespace set batch --max-bytes-per-second off")
        self.assertEqual(waiting.recv(99), b"$1\r\nv\r\n")
        self.expect("kv739 get batch/lock")
        self.expect("kv739 put batch/00 new")


if __name__ == "__main__":
    single_server.main()
