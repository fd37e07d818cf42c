#!/usr/bin/python3
"""What other clients than Redis get from a hash that is stored as a tree."""

import ctypes
import importlib
import json
import sys
import unittest
import urllib.error
import urllib.request
from typing import Any

import fixture
import resp
import servers
from fixture import OPTIONS

FIELDS = {b"f%03d" % n: b"%d" % (n % 10) * 100 for n in range(300)}


def decode(value: bytes) -> dict[bytes, bytes]:
    """The fields of an encoded hash, in which each size takes one byte."""
    fixture.check(value[:1] == b"\x01", value[:20])
    words, at = [], 1
    while at < len(value):
        words.append(value[at + 1:at + 1 + value[at]])
        at += 1 + value[at]
    return dict(zip(words[::2], words[1::2]))


class LargeHashes(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(servers.kv739(OPTIONS.build, groups=2))
        cls.redis = cls.enterClassContext(resp.Connection(cls.cluster.redis_ports[1]))
        ctypes.CDLL(f"{OPTIONS.build}/client/lib739kv.so")  # so that the module finds it
        sys.path.append(f"{fixture.ROOT}/client/python")
        cls.kv739 = importlib.import_module("kv739")
        cls.client = cls.enterClassContext(cls.kv739.connect(str(cls.cluster.config)))
        cls.url = f"http://127.0.0.1:{cls.cluster.redis_ports[0] - 1}/v1/"

    def store(self, key: str) -> None:
        self.redis.call("HSET", key, *(word for field in FIELDS.items() for word in field))

    def check(self, answer: Any) -> None:
        self.assertEqual(decode(answer.value), FIELDS)
        self.assertTrue(answer.is_hash)

    def test_reads_return_the_encoded_hash(self) -> None:
        keys = [f"read/{n}" for n in range(8)]  # in both groups
        for key in keys:
            self.store(key)
        self.check(self.client.read(keys[0]))
        entries = dict(self.client.entries("read/"))
        gets = [self.kv739.Operation.get(key) for key in keys]
        for answer in (*entries.values(), *self.client.transaction(then=gets).results,
                       *self.client.transaction(then=gets[:1]).results):
            self.check(answer)
        self.assertEqual([decode(value) for _, value in self.client.range("read/", "read0")],
                         [FIELDS] * len(keys))
        with urllib.request.urlopen(self.url + "kv/read/0") as response:
            self.assertEqual((response.headers["KV739-Type"], decode(response.read())),
                             ("hash", FIELDS))

    def test_a_copy_is_a_hash_again(self) -> None:
        self.store("copy/0")
        server = self.cluster.address(self.cluster.leaders()[json.loads(
            self.cluster.kv739("--json", "ring", "copy/0").stdout)["group"]])
        for n, command in enumerate((["--json", "scan", "copy/0"],
                                     ["export", "--stale", "--server", server, "--prefix=copy/0"])):
            lines = self.cluster.kv739(*command).stdout.replace("copy/0", f"copy/{n + 1}")
            self.assertEqual(self.cluster.call(["kv739", "import", "-"], lines).returncode, 0)
            self.assertEqual(self.redis.call("HMGET", f"copy/{n + 1}", *FIELDS),
                             list(FIELDS.values()))

    def test_writes_return_the_encoded_hash(self) -> None:
        get, delete = self.kv739.Operation.get("write"), self.kv739.Operation.delete("write")
        for write in (lambda: self.client.put("write", "v"), lambda: self.client.delete("write"),
                      lambda: self.client.compare_and_swap("write", 1, "v"),
                      lambda: self.client.transaction(then=[get, delete]).results[0],
                      lambda: self.client.transaction([self.kv739.Compare.absent("write")],
                                                      [delete], [get]).results[0]):
            self.redis.call("DEL", "write")
            self.store("write")
            self.check(write())

    def test_a_transaction_across_groups_takes_and_compares_hashes(self) -> None:
        operation, keys = self.kv739.Operation, [f"take/{n}" for n in range(8)]  # in both groups
        for key in keys:
            self.store(key)
        unchanged = [self.kv739.Compare.value(key, self.client.get(key)) for key in keys]
        taken = self.client.transaction(
            unchanged, [*map(operation.get, keys), *map(operation.delete, keys)])
        self.assertTrue(taken.succeeded)
        for answer in taken.results[:len(keys)]:
            self.check(answer)
        self.assertEqual(self.redis.call("EXISTS", *keys), 0)

    def test_hashes_that_exceed_a_result_are_not_taken(self) -> None:
        operation, keys = self.kv739.Operation, [f"large/{n}" for n in range(8)]
        for key in keys:
            self.redis.call("HSET", key, "f", b"v" * 600_000)
        for other in keys[1:]:  # in the same group or the other
            pair = [keys[0], other]
            with self.assertRaisesRegex(self.kv739.Error, "nothing was written"):
                self.client.transaction(
                    then=[*map(operation.get, pair), *map(operation.delete, pair)])
        self.assertEqual(self.redis.call("EXISTS", *keys), len(keys))

    def test_json_has_the_names_of_a_value_and_of_a_collection(self) -> None:
        def http(route: str, body: Any = None) -> Any:
            request = urllib.request.Request(self.url + route, body and json.dumps(body).encode(),
                                             {"Content-Type": "application/json"})
            with urllib.request.urlopen(request) as response:
                return json.load(response)

        self.store("json")
        got, scanned = (json.loads(self.cluster.kv739("--json", verb, "json").stdout)
                        for verb in ("get", "scan"))
        page = json.loads(self.cluster.kv739("--json", "get", "--elements", "json").stdout)
        for name in "size", "offset", "elements":
            self.assertEqual(got[name], page[name])
        get = [{"op": "get", "key": "json"}]
        event = http("watch?prefix=json&list=true")["events"][0]
        for item in (got, scanned, http("range?prefix=json")["entries"][0],
                     http("batch", {"operations": get})["results"][0],
                     http("txn", {"then": get})["results"][0],
                     event | {"type": event["value_type"]}):
            self.assertEqual((item["type"], item["hash"], decode(item["value"].encode())),
                             ("hash", True, FIELDS))

    def test_only_the_newest_event_has_the_fields(self) -> None:
        self.store("watch")
        with self.client.watch("watch", list=True) as watch:
            self.check(next(watch))
            self.assertEqual(str(next(watch).type), "synced")
            cursor = watch.cursor
            self.redis.call("HSET", "watch", "new", "1")
            self.assertEqual(decode(next(watch).value), FIELDS | {b"new": b"1"})
        self.redis.call("HDEL", "watch", "new")
        with self.client.watch("watch", cursor=cursor) as watch:
            outdated = next(watch)
            self.assertEqual((outdated.value, outdated.is_hash), (b"", True))
            self.check(next(watch))

    def test_a_hash_that_does_not_fit_never_passes_for_a_value(self) -> None:
        # It has one byte too many: a header, two fields, and their sizes.
        self.redis.call("HSET", "huge", "a", b"a" * 512_000, "b", b"b" * (512_000 - 10))
        get = self.kv739.Operation.get("huge")
        for read in lambda: self.client.get("huge"), lambda: self.client.transaction(then=[get]):
            self.assertRaisesRegex(self.kv739.Error, "HSCAN", read)
        self.assertRaises(urllib.error.HTTPError, urllib.request.urlopen, self.url + "kv/huge")
        with urllib.request.urlopen(
                urllib.request.Request(self.url + "kv/huge", method="HEAD")) as response:
            self.assertIn("ETag", response.headers)
        for method in "DELETE", "PUT":
            self.assertRaises(urllib.error.HTTPError, urllib.request.urlopen,
                              urllib.request.Request(self.url + "kv/huge?old=true", method=method))
        with self.assertRaisesRegex(self.kv739.Error, "nothing was written"):
            self.client.transaction(then=[get, self.kv739.Operation.delete("huge")])
        self.assertEqual(self.cluster.kv739("get", "-o", "raw", "huge", may_fail=True).stdout, "")
        self.assertEqual(json.loads(self.cluster.kv739("--json", "get", "huge").stdout)["size"], 2)
        self.cluster.kv739("ttl", "huge")
        listed = dict(self.client.entries("huge"))[b"huge"]
        self.assertEqual((listed.value, listed.is_hash), (b"", True))
        self.redis.call("HSET", "huge", "b", b"b" * (512_000 - 11))
        self.assertEqual(len(self.client.get("huge")), 1_024_000)
        self.redis.call("HSET", "huge", "c", "c")
        deleted = json.loads(self.cluster.kv739("--json", "del", "huge").stdout)
        self.assertTrue(deleted["existed"] and deleted["old_value_omitted"])


if __name__ == "__main__":
    fixture.run_tests()
