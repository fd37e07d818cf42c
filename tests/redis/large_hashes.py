#!/usr/bin/python3
"""What other clients than Redis get from a hash that is stored as a tree, from other
collections, and from long keys."""

import ctypes
import importlib
import json
import subprocess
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
            self.assertEqual((outdated.value.type, outdated.is_hash), ("hash", False))
            self.check(next(watch))

    def http(self, method: str, route: str, body: Any = None) -> tuple[int, Any, bytes]:
        request = urllib.request.Request(self.url + route, body and json.dumps(body).encode(),
                                         method=method)
        try:
            response = urllib.request.urlopen(request)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.headers, response.read()

    def collections(self, prefix: str) -> dict[str, str]:
        """Stores one of each type that is no value, and returns the types by key."""
        # The hash has one byte too many: a header, two fields, and their sizes.
        self.redis.pipeline(("HSET", prefix + "hash", "a", b"a" * 512_000, "b", b"b" * 511_990),
                            ("RPUSH", prefix + "list", "a"), ("SADD", prefix + "set", "a"),
                            ("ZADD", prefix + "zset", 1, "a"),
                            ("XADD", prefix + "stream", "*", "f", "v"))
        return {prefix + kind: kind for kind in ("hash", "list", "set", "zset", "stream")}

    def test_a_call_that_cannot_return_a_collection_has_no_effect(self) -> None:
        client, operation = self.client, self.kv739.Operation
        others = [operation.set(f"other/{n}", "v") for n in range(8)]  # in both groups
        for key, kind in self.collections("kept/").items():
            status, headers, _ = self.http("HEAD", "kv/" + key)
            self.assertEqual((status, headers["KV739-Type"]), (200, kind))
            version, get = int(headers["ETag"].strip('"')), operation.get(key)
            for call in (lambda: client.get(key), lambda: client.get(key, stale=True),
                         lambda: client.put(key, "v"),
                         lambda: client.compare_and_swap(key, version, "v"),
                         lambda: client.transaction(then=[get]),
                         lambda: client.transaction(then=[get, operation.delete(key)]),
                         *(lambda one=one: client.transaction(then=[one, get]) for one in others)):
                with self.assertRaisesRegex(self.kv739.Error, "holds a Redis collection") as raised:
                    call()
                self.assertFalse(raised.exception.maybe_applied)
            self.assertEqual(client.compare_and_swap(key, 0, "v").value.type, kind)
            for method, query in ("GET", ""), ("PUT", "?old=true"):
                self.assertEqual(self.http(method, "kv/" + key + query)[0], 409)
            self.assertEqual(self.cluster.kv739("get", "-o", "raw", key, may_fail=True).stdout, "")
            self.assertEqual(json.loads(self.cluster.kv739("--json", "get", key).stdout)["type"],
                             kind)
            self.cluster.kv739("ttl", key)
            self.assertEqual(self.redis.call("TYPE", key).text, kind)
        self.assertEqual(client.count_range(prefix="other/"), 0)
        with client.view() as view:
            self.assertRaisesRegex(self.kv739.Error, "collection", view.get, "kept/list")
        self.redis.call("HSET", "kept/hash", "b", b"b" * 511_989)
        self.assertEqual(len(client.get("kept/hash")), 1_024_000)

    def test_a_write_without_an_old_value_replaces_a_collection(self) -> None:
        for write in (lambda key: self.client.set(key, "1"),
                      lambda key: self.http("PUT", "kv/" + key, 1),
                      lambda key: self.http("POST", "batch", {"operations": [
                          {"op": "put", "key": key, "value": "1"}]})):
            keys = self.collections("replaced/")
            for key in keys:
                write(key)
            self.assertEqual(self.redis.call("MGET", *keys), [b"1"] * len(keys))
            self.redis.call("DEL", *keys)

    def test_deletes_listings_and_events_name_the_type(self) -> None:
        with self.client.watch(prefix="named/") as watch:
            kinds = self.collections("named/")
            events = [(event.key, event.value) for _, event in zip(kinds, watch)]
        for pairs in events, self.client.items("named/"), self.client.range(prefix="named/"):
            self.assertEqual({key.decode(): value.type for key, value in pairs}, kinds)
        self.assertRaises(TypeError, self.client.set, "copy", events[0][1])
        for route in "scan", "range":
            entries = json.loads(self.http("GET", route + "?prefix=named/")[2])["entries"]
            self.assertEqual({entry["key"]: entry["type"] for entry in entries}, kinds)
            self.assertFalse(any("value" in entry or "hash" in entry for entry in entries))
        for delete in (lambda key: self.client.delete(key).value.type,
                       lambda key: self.http("DELETE", f"kv/{key}?old=true")[1]["KV739-Type"],
                       lambda key: json.loads(
                           self.cluster.kv739("--json", "del", key).stdout)["type"]):
            self.assertEqual({key: delete(key) for key in kinds}, kinds)
            self.assertEqual(self.redis.call("EXISTS", *kinds), 0)
            self.collections("named/")

    def test_listings_and_counts_have_the_long_keys_that_a_deletion_removes(self) -> None:
        keys = sorted(b"long/%d" % n + b"x" * (n % 5 * 1000) for n in range(1500))
        self.redis.call("MSET", *(word for key in keys for word in (key, 1)))
        self.assertEqual(sorted(self.client.keys("long/")), keys)
        self.assertEqual([key for key, _ in self.client.range(prefix="long/")], keys)
        with self.client.watch(prefix="long/", list=True) as watch:
            self.assertEqual(sorted(next(watch).key for _ in keys), keys)
            next(watch)
            self.redis.call("SET", keys[-1], 2)
            self.assertEqual(next(watch).key, keys[-1])
        for route in "scan", "range":
            page, listed = {"cursor": ""}, []
            while page["cursor"] is not None:
                page = json.loads(
                    self.http("GET", f"{route}?prefix=long/&cursor={page['cursor']}")[2])
                listed += [entry["key"].encode() for entry in page["entries"]]
            self.assertEqual(sorted(listed), keys)
        self.assertEqual(self.client.count_range(prefix="long/"), len(keys))
        self.assertEqual(self.client.delete_range(prefix="long/"), len(keys))

    def test_a_program_gets_no_listed_key_above_the_limit_of_its_header(self) -> None:
        too_small = -7
        for length, in_old_program in (256, 256), (257, too_small), (4096, too_small):
            prefix = f"sized/{length}/"
            self.redis.call("SET", prefix.ljust(length, "x"), 1)
            self.addCleanup(self.redis.call, "DEL", prefix.ljust(length, "x"))
            lines = subprocess.check_output(
                [f"{OPTIONS.build}/tests/redis/listing_program", self.cluster.config, prefix],
                text=True, timeout=60).splitlines()
            self.assertEqual([set(map(int, line.split())) for line in lines],
                             [{length}, {in_old_program}], lines)

    def test_a_scan_fails_if_its_cursor_cannot_pass_the_long_keys_of_a_slot(self) -> None:
        keys = [b"{tag}%d" % n + b"x" * 300 for n in range(1001)]
        self.redis.call("MSET", *(word for key in keys for word in (key, 1)))
        self.addCleanup(self.redis.call, "DEL", *keys)
        with self.assertRaisesRegex(self.kv739.Error, "or a range"):
            list(self.client.keys("{tag}"))


if __name__ == "__main__":
    fixture.run_tests()
