#!/usr/bin/python3
"""A new cluster has every feature, although a listed spare has never started."""

import fixture
import resp


class FirstRequest(fixture.Case):
    def test_every_feature_works_without_a_listed_spare(self) -> None:
        cluster = self.cluster
        cluster.configure(6, redis=True)
        cluster.settings.write_text("storage.wal_segment_bytes: 8MiB\n")
        for server in range(5):
            cluster.launch(server)
        cluster.servers[cluster.address(0)].wait_for_redis(cluster.redis_ports[0])
        fixture.wait_for("a leader", cluster.leaders)
        with resp.Connection(cluster.redis_ports[0]) as connection:
            self.assertEqual(connection.call("HSET", "hash", "field", "v" * 4096), 1)
            self.assertEqual(connection.call("LPUSH", "list", "a", "b"), 2)
        cluster.kv739("namespace", "add", "jobs", "--prefix", "jobs/")
        cluster.kv739("set", "jobs/1", "v", "--ttl", "1h")
        self.assertEqual(cluster.kv739("incr", "jobs/count").stdout, "1\n")
        self.assertIn("jobs/count", cluster.kv739("range", "--prefix", "jobs/").stdout)
        cluster.kv739("backup", "create", "backup")

        cluster.start()
        self.assertNotIn("as a new server", cluster.servers[cluster.address(5)].output())


if __name__ == "__main__":
    fixture.run_tests()
