#!/usr/bin/python3
"""Collections and long keys in export, import, backups, the command and the HTTP API."""

import json
import shutil
import unittest
import urllib.request

import comparison
import fixture
import resp
import servers
from fixture import OPTIONS, wait_for
from resp import Reply

LONG = b"c/" + b"k" * 4094
READS = {"string": ["GET"], "hash": ["HGETALL"], "set": ["SMEMBERS"], "list": ["LRANGE", "0", "-1"],
         "zset": ["ZRANGE", "0", "-1", "WITHSCORES"], "stream": ["XRANGE", "-", "+"]}


def fill(client: resp.Connection) -> None:
    words = [b"%d\xff" % n + b"." * (n % 7 * 100) for n in range(2400)]
    replies = client.pipeline(
        ("RPUSH", "c/list", *words), ("SADD", "c/set", *words), ("HSET", "c/hash", *words, *words),
        ("HSET", "c/large", "a", b"a" * 600_000, "b", b"b" * 600_000),
        ("ZADD", "c/zset", *(part for n, word in enumerate(words) for part in (n % 9, word))),
        *(("XADD", "c/stream", f"{n + 1}-0", "f", word) for n, word in enumerate(words[:1100])),
        *(("XGROUP", "CREATE", "c/stream", group, 0) for group in ("idle", b"\xff")),
        *(("XREADGROUP", "GROUP", b"\xff", name, "COUNT", 525, "STREAMS", "c/stream", ">")
          for name in ("a", "b")),
        ("XGROUP", "CREATECONSUMER", "c/stream", "idle", "c"), ("XDEL", "c/stream", "7-0"),
        ("XADD", "c/empty", "MAXLEN", 0, "9-9", "f", "v"), ("HSET", "c/small", "f", "v"),
        ("RPUSH", "c/short", "a", "b", "c"), ("EXPIRE", "c/list", 9999),
        ("SET", LONG[:300], "v"), ("RPUSH", LONG, *words[:50]))
    fixture.check(not any(isinstance(reply, resp.Error) for reply in replies), replies[:5])


def contents(client: resp.Connection, pattern: str = "c/*") -> dict[bytes, Reply]:
    found = {}
    for key in client.call("KEYS", pattern):
        name, *rest = READS[client.call("TYPE", key).text]
        found[key] = (comparison.canonical(name.encode(), client.call(name, key, *rest)),
                      client.call("TTL", key) > 0)
        if name == "XRANGE" and client.call("XINFO", "GROUPS", key):
            found[key] += (comparison.without_times(
                client.call("XINFO", "STREAM", key, "FULL", "COUNT", 0)),)
    return found


class StoredCollections(unittest.TestCase):
    maxDiff = 1000

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(servers.kv739(OPTIONS.build, groups=3))
        cls.client = cls.enterClassContext(resp.Connection(cls.cluster.redis_ports[1]))
        cls.redis = cls.enterClassContext(servers.redis())
        with resp.Connection(cls.redis) as reference:
            fill(reference)
            cls.expected = contents(reference)

    def clear(self) -> None:
        self.cluster.kv739("del", "--prefix", "c/", "--yes")
        self.assertEqual(self.client.call("KEYS", "c/*"), [])

    def check_contents(self) -> None:
        found = contents(self.client)
        self.assertEqual([key[:20] for key in found | self.expected
                          if found.get(key) != self.expected.get(key)], [])
        self.assertIsInstance(self.client.call("XADD", "c/empty", "9-9", "f", "v"), resp.Error)

    def import_lines(self, lines: str) -> None:
        self.clear()
        (self.cluster.home / "keys.jsonl").write_text(lines)
        self.cluster.kv739("import", "keys.jsonl")
        self.check_contents()

    def test_import_from_redis_and_export(self) -> None:
        self.clear()
        self.cluster.kv739("import", f"redis://127.0.0.1:{self.redis}")
        self.check_contents()
        self.import_lines(self.cluster.kv739("export", "--prefix", "c/").stdout)
        self.client.call("LPOP", "c/list")
        summary = json.loads(self.cluster.kv739("--json", "import", "--if-absent",
                                                "keys.jsonl").stdout)
        self.assertEqual((summary["written"], summary["existing"]), (0, len(self.expected)))
        self.assertEqual(self.client.call("LLEN", "c/list"), 2399)
        self.assertIn("jsonl", self.cluster.kv739("export", "--format", "csv", "--prefix", "c/list",
                                                  may_fail=True).stderr)

    def import_list(self, parts: list[range], *options: str, cut: bool = False) -> str:
        """Imports the numbers as c/list, and returns the messages. `cut` omits the list's end."""
        lines = [{"key": "c/list", "type": "list", "offset": part.start,
                  "elements": [[str(n)] for n in part], "more": cut or part is not parts[-1]}
                 for part in parts]
        (self.cluster.home / "list.jsonl").write_text("".join(json.dumps(x) + "\n" for x in lines))
        (self.cluster.home / "bad").unlink(missing_ok=True)
        result = self.cluster.kv739("import", "list.jsonl", "--skip-bad", "bad", *options,
                                    may_fail=True)
        return f"{result.stderr}exit {result.returncode}"

    def test_import_if_absent_completes_the_list_of_an_interrupted_import(self) -> None:
        # The first part has no pages, and the last one no elements.
        parts = [range(0, 3), range(3, 1200), range(1200, 2000), range(2000, 2000)]
        for written in 1, 2, 3:
            with self.subTest(written):
                self.clear()
                self.import_list(parts[:written], cut=True)
                self.assertEqual(self.client.call("LLEN", "c/list"), parts[written].start)
                self.assertEqual(self.import_list(parts, "--if-absent"), "imported 1 key\nexit 0")
                self.assertEqual(self.client.call("LRANGE", "c/list", 0, -1),
                                 [b"%d" % n for n in range(2000)])
                for _ in range(2):
                    self.assertIn("1 already existed\nexit 0",
                                  self.import_list(parts, "--if-absent"))
                    self.client.call("RPOP", "c/list")
                self.assertEqual(self.client.call("LLEN", "c/list"), 1998)

    def test_import_if_absent_fails_if_a_client_has_changed_an_incomplete_list(self) -> None:
        parts = [range(0, 1200), range(1200, 2000)]
        self.clear()
        self.import_list(parts[:1], cut=True)
        self.client.call("LSET", "c/list", 700, "new")
        self.assertRegex(self.import_list(parts, "--if-absent"),
                         r"(?s)left .c/list. incomplete.*exit [^0]")
        self.assertEqual(self.client.call("LINDEX", "c/list", 700), b"new")
        self.client.call("RENAME", "c/list", "c/changed")
        self.assertEqual(self.import_list(parts, "--if-absent"), "imported 1 key\nexit 0")
        self.assertEqual(self.client.call("LLEN", "c/list"), 2000)

    def test_import_rejects_a_group_without_its_element(self) -> None:
        self.addCleanup(self.client.call, "DEL", "typo")
        (self.cluster.home / "typo.jsonl").write_text(json.dumps({
            "key": "typo", "type": "stream", "offset": 0, "last_id": "0-0", "elements": [
                ["consumer", "new", "c", "1"], ["consumer", "old", "c", "1"],
                ["group", "new", "0-0", "0"]]}) + "\n")
        notes = self.cluster.kv739("import", "typo.jsonl", may_fail=True).stderr
        self.assertRegex(notes, r"for its group \W?old")
        self.assertEqual(self.client.call("EXISTS", "typo"), 0)

    def test_a_backup_has_the_pages_of_its_base_and_of_later_changes(self) -> None:
        self.clear()
        self.client.call("SADD", "c/set", b"0\xff", b"1\xff" + b"." * 100, b"6\xff" + b"." * 600)
        create = ["backup", "create", "saved", "--name", "saved", "--keep-feed"]
        self.cluster.kv739(*create)
        fill(self.client)
        self.cluster.kv739(*create)
        self.cluster.kv739("backup", "verify", "saved")
        self.client.pipeline(("LTRIM", "c/list", 5, 9), ("DEL", "c/zset"), ("SET", "c/hash", 1))
        self.cluster.kv739("restore", "saved", "--replace")
        self.check_contents()
        self.import_lines(self.cluster.kv739("export", "--from", "saved").stdout)

    def test_restore_and_import_make_no_key_that_redis_clients_cannot_name(self) -> None:
        rest = "k" * 4094
        self.client.call("RPUSH", "p/" + rest, 1)
        self.addCleanup(self.client.call, "DEL", "p/" + rest, "q/" + rest)
        self.cluster.kv739("backup", "create", "longest", "--prefix", "p/")
        line = self.cluster.kv739("export", "--prefix", "p/").stdout
        (self.cluster.home / "longer.jsonl").write_text(line.replace("p/", "qq/"))
        restore = ["restore", "longest", "--prefix", "p/", "--as"]
        for command in ([*restore, "qq/"], ["import", "longer.jsonl"]):
            with self.subTest(command[0]):
                self.assertIn("4097 bytes; the limit is 4096",
                              self.cluster.kv739(*command, may_fail=True).stderr)
        self.cluster.kv739(*restore, "q/")
        self.assertEqual(self.client.call("LLEN", "q/" + rest), 1)

    def test_the_prefix_of_a_namespace_counts_towards_the_key_limit(self) -> None:
        self.cluster.kv739("namespace", "add", "shop", "--prefix", "n/", "--wait")
        self.addCleanup(self.cluster.kv739, "del", "--prefix", "n/", "--yes")
        command = ["--namespace", "shop", "import"]
        for limit, fields in (254, {}), (4094, {"long_key": True}):
            lines = [json.dumps({"key": "k" * size, "value": "v", **fields}) + "\n"
                     for size in (limit, limit + 1)]
            with self.subTest(limit):
                (self.cluster.home / "n.jsonl").write_text("".join(lines))
                self.assertIn(f"line 2: the key has {limit + 1} bytes; the limit in namespace shop "
                              f"is {limit}",
                              self.cluster.kv739(*command, "n.jsonl", may_fail=True).stderr)
                self.assertEqual(self.client.call("EXISTS", "n/" + "k" * limit), 0)
                (self.cluster.home / "n.jsonl").write_text(lines[0])
                self.cluster.kv739(*command, "n.jsonl")
                self.assertEqual(self.client.call("GET", "n/" + "k" * limit), b"v")
        key = "only the prefix makes it long".ljust(256, ".")
        with resp.Connection(self.redis) as source:
            source.call("SET", key, "v")
        self.cluster.kv739(*command, f"redis://127.0.0.1:{self.redis}", "--prefix", "only")
        self.assertEqual(self.client.call("GET", "n/" + key), b"v")
        exported = self.cluster.kv739("--namespace", "shop", "export").stdout
        self.client.call("DEL", "n/" + key)
        (self.cluster.home / "n.jsonl").write_text(exported)
        self.cluster.kv739(*command, "n.jsonl")
        self.assertEqual(self.client.call("GET", "n/" + key), b"v")

    def test_a_new_prefix_keeps_a_restored_key_within_reach_of_its_clients(self) -> None:
        self.addCleanup(self.cluster.kv739, "del", "--prefix", "yy/", "--yes")
        rest = "k" * 254
        self.client.pipeline(("RPUSH", "y/" + rest, 1), ("SELECT", 9), ("SET", "k" * 4096, 1),
                             ("SELECT", 0))
        self.cluster.kv739("backup", "create", "renamed")
        self.client.pipeline(("SELECT", 9), ("FLUSHDB",), ("SELECT", 0), ("DEL", "y/" + rest))
        restore = ["--escaped", "restore", "renamed", "--prefix"]
        self.assertIn("4098 bytes; the limit is 4096", self.cluster.kv739(
            *restore, r"\xff\x00kv739:db\x09", "--as", "y/", may_fail=True).stderr)
        self.cluster.kv739(*restore, "y/", "--as", "yy/")
        self.assertEqual(self.client.call("LLEN", "yy/" + rest), 1)

    def test_a_collection_in_redis_that_cannot_be_stored_is_a_bad_key(self) -> None:
        source = self.enterContext(resp.Connection(self.redis))
        self.addCleanup(source.call, "DEL", "big", "big2")
        source.pipeline(("RPUSH", "big", *range(3000), b"x" * 1_024_001), ("SET", "big2", 1))
        self.client.call("RPUSH", "big", "old")
        self.addCleanup(self.client.call, "DEL", "big", "big2")
        command = ["import", f"redis://127.0.0.1:{self.redis}", "--prefix", "big"]
        counts = json.loads(self.cluster.kv739("--json", *command, "--skip-bad", "big.bad").stdout)
        self.assertEqual([counts[name] for name in ("valid", "bad", "written")], [1, 1, 1])
        self.assertEqual(self.client.call("LRANGE", "big", 0, 1), [b"old"])
        notes = self.cluster.kv739(*command, "--dry-run", may_fail=True).stderr
        self.assertIn("'big': an element has", notes)
        self.assertNotIn("the collection", notes)

    def test_import_rejects_elements_that_it_would_not_store(self) -> None:
        def stream(*ids, **fields):
            return {"type": "stream", "elements": [[one, "f", "v"] for one in ids], **fields}

        for records, problem in (
                ([stream("5-1", "4-1")], "line 1: the ids of a stream must increase"),
                ([stream("5-1", more=True), stream("5-1", offset=1)], "line 2: the ids of a"),
                ([{"type": "list", "elements": []}], "line 1: a list cannot be empty")):
            (self.cluster.home / "odd.jsonl").write_text(
                "".join(json.dumps({"key": "odd", **record}) + "\n" for record in records))
            with self.subTest(problem):
                self.assertIn(problem,
                              self.cluster.kv739("import", "odd.jsonl", may_fail=True).stderr)

    def test_a_skipped_line_of_a_collection_causes_one_warning(self) -> None:
        self.addCleanup(self.client.call, "DEL", "part")
        first = {"key": "part", "type": "stream", "elements": [["5-1", "f", "v"]], "more": True}
        for name, elements in ("order", [["3-1", "f", "v"]]), ("words", [["6-1"]]):
            second = {**first, "elements": elements, "offset": 1, "more": False}
            (self.cluster.home / "part.jsonl").write_text(
                f"{json.dumps(first)}\n{json.dumps(second)}\n")
            result = self.cluster.kv739("import", "part.jsonl", "--skip-bad", name)
            self.assertEqual(result.stderr.count("the collection 'part'"), 1, result.stderr)

    def test_a_file_that_ends_inside_a_collection_replaces_nothing(self) -> None:
        self.client.call("RPUSH", "cut", *range(2500))
        self.addCleanup(self.client.call, "DEL", "cut")
        lines = self.cluster.kv739("export", "--prefix", "cut").stdout.splitlines(keepends=True)
        (self.cluster.home / "cut.jsonl").write_text(lines[0])
        self.assertEqual(self.cluster.kv739("import", "cut.jsonl", may_fail=True).returncode, 2)
        self.assertEqual(self.client.call("LLEN", "cut"), 2500)
        self.cluster.kv739("import", "cut.jsonl", "--skip-bad", "bad")
        self.assertEqual(self.client.call("LLEN", "cut"), 1000)

    def test_the_command_and_http_show_pages_of_elements(self) -> None:
        self.clear()
        self.client.pipeline(("ZADD", "c/z", *(n // 2 for n in range(2, 1002))), ("SET", LONG, 1))
        page = self.cluster.kv739("get", "c/z", "--offset", "7", "--count", "2")
        self.assertEqual(page.stdout, "8\t8\n9\t9\n")
        self.assertIn("--offset 9", page.stderr)
        self.assertEqual(self.cluster.kv739("get", "--elements", LONG.decode()).stdout, "1\n")
        self.assertEqual(self.cluster.kv739("scan", "c/z").stdout, "c/z\t(a zset)\n")
        self.assertEqual(self.cluster.kv739("watch", "c/z", "--list", "--count", "1").stdout,
                         "put\tc/z\t(a zset)\n")
        url = f"http://127.0.0.1:{self.cluster.redis_ports[0] - 1}/v1/"
        with urllib.request.urlopen(url + "elements/c/z?offset=499") as response:
            found = json.load(response)
        self.assertEqual((found["type"], found["size"], found["elements"]),
                         ("zset", 500, [["500", "500"]]))
        with urllib.request.urlopen(url + "folders?prefix=c/") as response:
            self.assertEqual(len(json.load(response)["keys"]), 2)
        console = self.cluster.call(["node", fixture.ROOT / "tests/integration/console/console.mjs",
                                     url.split("/")[2], "elements"])
        self.assertIn(console.returncode, (0, fixture.SKIPPED), console)

    def test_a_full_namespace_accepts_pops_and_a_deletion_frees_its_pages(self) -> None:
        def used() -> int:
            shown = self.cluster.kv739("--json", "namespace", "list").stdout
            return int(json.loads(shown)["namespaces"][0]["bytes"])
        self.cluster.kv739("namespace", "add", "small", "--prefix", "small/",
                           "--max-bytes", "200KiB")
        push = ("RPUSH", "small/q", *[b"j" * 300] * 100)
        wait_for("the quota", lambda: "OOM" in repr(self.client.call(*push)))
        self.assertEqual(self.client.call("LPOP", "small/q"), b"j" * 300)
        self.assertEqual(self.client.call("BRPOP", "small/q", 0), [b"small/q", b"j" * 300])
        self.assertEqual(self.client.call("DEL", "small/q"), 1)
        wait_for("the pages to go", lambda: used() == 0)


class LongKeys(fixture.Case):
    def test_a_server_that_lost_its_data_gets_the_longest_keys_in_a_snapshot(self) -> None:
        self.cluster.configure(redis=True)
        self.cluster.settings.write_text(servers.SMALL_STORAGE + servers.PATIENT)
        self.cluster.start()
        with resp.Connection(self.cluster.redis_ports[0]) as client:
            replies = client.pipeline(("SET", LONG, "v", "EX", 9999), ("SELECT", 1),
                                      ("RPUSH", LONG, *range(2000)), ("EXPIRE", LONG, 9999))
        self.assertEqual(replies, [resp.OK, resp.OK, 2000, 1])
        self.cluster.kill(4)
        shutil.rmtree(self.cluster.data(4))
        self.cluster.start()
        wait_for("five equal replicas",
                 lambda: self.cluster.kv739("check", may_fail=True).stdout.count(" ok\n") == 5)


if __name__ == "__main__":
    fixture.run_tests()
