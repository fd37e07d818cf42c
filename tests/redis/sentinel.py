#!/usr/bin/python3
"""A client that knows only the sentinels survives the death of its server."""

import redis.sentinel

import fixture
import resp

PORTS = [6379, 6380, 6381]


class Sentinels(fixture.Case):
    def test_a_client_moves_to_the_next_ready_server(self) -> None:
        self.cluster.configure([f"127.0.0.1:{50051 + n} resp={port}"
                                for n, port in enumerate(PORTS)], 1)
        self.cluster.settings.write_text("redis.sentinel: true\n")
        self.cluster.start()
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


if __name__ == "__main__":
    fixture.run_tests()
