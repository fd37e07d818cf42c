#!/usr/bin/python3
"""Binary keys stay out of Redis's databases 1 to 15, and older clusters' files keep theirs."""

import base64
import contextlib
import json
import random

import fixture
import resp
import servers
from fixture import OPTIONS

RANDOM = [b"\xff" + random.Random(n).randbytes(15) for n in range(2000)]
OLD_KEY = b"\xff\x03user"


class DatabasePrefix(fixture.Case):
    def new_cluster(self) -> tuple[fixture.Cluster, resp.Connection]:
        stack = self.enterContext(contextlib.ExitStack())
        cluster = stack.enter_context(
            fixture.running(OPTIONS.build, 3, settings=servers.SMALL_STORAGE, redis=True))
        return cluster, stack.enter_context(resp.Connection(cluster.redis_ports[0]))

    def write_file(self, cluster: fixture.Cluster, keys: list[bytes]) -> str:
        path = cluster.settings.with_name("keys.jsonl")
        path.write_text("".join(
            json.dumps({"key": {"base64": base64.b64encode(key).decode()}, "value": "v"}) + "\n"
            for key in keys))
        return str(path)

    def test_random_keys_are_of_database_0(self) -> None:
        cluster, client = self.new_cluster()
        self.assertEqual(set(client.pipeline(*(("SET", key, 1) for key in RANDOM[:1000]))),
                         {resp.OK})
        cluster.kv739("import", self.write_file(cluster, RANDOM[1000:]))
        for database in range(1, 16):
            self.assertEqual(
                client.pipeline(("SELECT", database), ("SET", b"\xac" * 4096, 1), ("DBSIZE",),
                                ("FLUSHDB",), ("SET", "k", 1))[2:4], [1, resp.OK])
        self.assertEqual(client.pipeline(("SELECT", 0), ("DBSIZE",))[1], len(RANDOM))

        export = cluster.settings.with_name("export.jsonl")
        cluster.kv739("del", "--yes", "--escaped", "--prefix", r"\xff\x00kv739:db")
        export.write_text(cluster.kv739("export").stdout)
        cluster.kv739("import", str(export))
        self.assertEqual(client.call("DBSIZE"), len(RANDOM))

        old = self.write_file(cluster, [OLD_KEY])
        self.assertIn("--redis-into 0", cluster.kv739("import", old, may_fail=True).stderr)
        self.assertIsInstance(client.call("GET", OLD_KEY), resp.Null)
        cluster.kv739("import", old, "--redis-into", "0")
        self.assertEqual(client.call("GET", OLD_KEY), b"v")

    def test_an_export_and_a_backup_bring_their_prefix(self) -> None:
        old, client = self.new_cluster()
        old.kv739("import", self.write_file(old, [OLD_KEY]))
        client.call("SELECT", 3)
        fixture.wait_for("the short prefix", lambda: client.call("GET", "user") == b"v")
        backup = str(old.settings.with_name("backup"))
        old.kv739("backup", "create", backup)

        new, other = self.new_cluster()
        other.pipeline(("SELECT", 3), ("RPUSH", "list", "a"))
        export = new.settings.with_name("export.jsonl")
        export.write_text(new.kv739("export").stdout)
        old.kv739("import", str(export))
        self.assertEqual(client.call("LRANGE", "list", 0, -1), [b"a"])

        other.pipeline(("SELECT", 0), ("SET", OLD_KEY, "other"), ("SELECT", 3))
        export.write_text(new.kv739("export").stdout)
        self.assertIn("reserved", old.kv739("import", str(export), may_fail=True).stderr)

        new.kv739("restore", backup, "--replace")
        fixture.wait_for("the backup's prefix", lambda: other.call("KEYS", "*") == [b"user"])


if __name__ == "__main__":
    fixture.run_tests()
