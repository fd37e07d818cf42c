#!/usr/bin/python3
"""Runs the same cases through every client interface, on one cluster of two groups.

    tests/integration/clients/interfaces.py [--build DIR] [CLASS[.TEST]...]

The exit status is 77 if there is no private network.
"""

import asyncio
import base64
import contextlib
import ctypes
import http.client
import importlib
import inspect
import itertools
import json
import os
import subprocess
import sys
import time
import unittest
import urllib.parse
from pathlib import Path
from typing import NamedTuple

import grpc

import fixture
from fixture import check, wait_for

TIMEOUT_S = 60
HOUR_MS = 3_600_000
MANY = 2200  # more than a page of 1000 keys in each group
LARGE = 512 << 10
# The value, time to live and type of each key.
ITEMS = {"item/text": ("grüß dich\n".encode(), 0, False),
         "item/empty": (b"", 0, False),
         "item/binary": (bytes(range(256)), HOUR_MS, False),
         "item/hash": (b"\x01\x01f\x01v", 2 * HOUR_MS, True)}


class Item(NamedTuple):
    value: bytes | None = None
    version: int = 0
    ttl_ms: int = 0
    expiry: int = 0
    is_hash: bool = False


def setUpModule():
    """`store` and `stub` prepare and inspect the keys, whichever interface is under test."""
    global cluster, kv739, pb, store, stub, KEYS
    cluster = unittest.enterModuleContext(fixture.Cluster(fixture.OPTIONS.build))
    cluster.configure([f"localhost:{50051 + n}" for n in range(3)], groups_per_five=2)
    cluster.start_supervised()

    protoc = cluster.call(["protoc", f"-I{fixture.ROOT}/proto", "--python_out=.",
                           "--grpc_python_out=.", "kv739/v1/kv.proto",
                           "--plugin=protoc-gen-grpc_python=/usr/bin/grpc_python_plugin"])
    check(protoc.returncode == 0, protoc)
    sys.path[:0] = [cluster.environment["PYTHONPATH"], str(cluster.home)]
    ctypes.CDLL(fixture.OPTIONS.build / "client/lib739kv.so.1")  # the module then finds this one
    kv739, pb, services = map(importlib.import_module,
                              ("kv739", "kv739.v1.kv_pb2", "kv739.v1.kv_pb2_grpc"))
    store = unittest.enterModuleContext(
        kv739.connect(cluster.config, timeout=TIMEOUT_S, connect_timeout=TIMEOUT_S))
    stub = services.KeyValueStub(unittest.enterModuleContext(
        grpc.insecure_channel(cluster.address(0), [("grpc.enable_http_proxy", 0)])))

    groups = {json.loads(cluster.kv739("--json", "ring", key).stdout)["group"]: key
              for key in "abcdefgh"}
    KEYS = list(groups.values())
    check(len(KEYS) == 2, f"a key of each group: {groups}")


def execute(action, key, **fields):
    request = pb.ExecuteRequest(action=action, key=key.encode(), forward=True, **fields)
    return stub.Execute(request, timeout=TIMEOUT_S)


def write_items():
    """Writes ITEMS, and returns what every interface must read."""
    items = {}
    for key, (value, ttl_ms, is_hash) in ITEMS.items():
        version = execute("PUT", key, value=value, ttl_ms=ttl_ms or None, hash=is_hash).version
        items[key] = Item(value, version, ttl_ms, execute("GET", key).expiry, is_hash)
        check(version and bool(items[key].expiry) == bool(ttl_ms), items[key])
    return items


def network_bytes():
    """All that was sent in the private network, so also what a server fetches for its caller."""
    return int(Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])


def replicated():
    return all(member["lag"] == 0
               for group in cluster.status()["groups"] for member in group["members"])


def not_offered(reason):
    return lambda self, *arguments: self.skipTest(f"not offered: {reason}")


class Cases:
    """A subclass adapts one interface. It defines these calls, or declares them not_offered():

    get(key)                    an Item
    txn(keys)                   an Item for each key, from one transaction
    scan(prefix)                (key, Item) pairs
    range(start, end)           (key, Item) pairs of the first page
    watch(prefix)               yields (type, key, Item): the listing, "synced", then the changes
    delete_range(start, end)    the number of deleted keys
    delete_prefix(prefix)       the number of deleted keys
    batch(operations)           an Item for each (op, key, value)
    view()                      a context with a view's token, in which the reads above use it
    commit(read, key, value)    whether it wrote; needed only without an update() of its own
    """

    # The field of Item that a call does not return. The cases check that it is absent.
    omits = {}
    token = 0  # of the view that reads use

    def update(self, keys, compute):
        """Writes compute(values of `keys`) to the first key, if none of them has changed."""
        for _ in range(5):
            items = self.txn(keys)
            if self.commit(zip(keys, items), keys[0], compute([item.value for item in items])):
                return
        self.fail("the comparisons never hold")

    def put_all(self, pairs):
        self.batch([("put", key, value) for key, value in pairs])

    def setUp(self):
        store.delete_range(b"\0", b"\xff")

    # ---- every field of an item ----

    def assert_items(self, call, pairs, expected):
        pairs = list(pairs)
        self.assertCountEqual([key for key, _ in pairs], list(expected))
        for key, item in pairs:
            wanted = expected[key]
            if field := self.omits.get(call):
                wanted = wanted._replace(**{field: Item._field_defaults[field]})
            if item.ttl_ms and abs(wanted.ttl_ms - item.ttl_ms) < min(wanted.ttl_ms, 300_000):
                item = item._replace(ttl_ms=wanted.ttl_ms)  # time has passed since the write
            self.assertEqual(item, wanted, key)

    def test_fields_of_a_get(self):
        items = write_items() | {"missing": Item()}
        self.assert_items("get", [(key, self.get(key)) for key in items], items)

    def test_fields_of_a_transaction_step(self):
        items = write_items() | {"missing": Item()}
        self.assert_items("txn", zip(items, self.txn(list(items)), strict=True), items)

    def test_fields_of_a_page_entry(self):
        items = write_items()
        self.assert_items("scan", self.scan("item/"), items)
        self.assert_items("range", self.range("item/a", "item/z"), items)

    def test_fields_of_a_watch_event(self):
        def expect(kind, items):
            taken = list(itertools.islice(events, len(items)))
            self.assertEqual([event[0] for event in taken], [kind] * len(items))
            self.assert_items("watch", [event[1:] for event in taken], items)

        items = write_items()
        events = self.enterContext(contextlib.closing(self.watch("item/")))
        expect("put", items)
        self.assertEqual(next(events)[0], "synced")
        items = write_items()
        expect("put", items)
        for key, item in items.items():
            store.touch(key, 3 * HOUR_MS / 1000)
            items[key] = item._replace(ttl_ms=3 * HOUR_MS, expiry=store.read(key).expiry)
        expect("touched", items)

    # ---- views ----

    def test_reads_of_a_view(self):
        def is_gone():
            with store.view(token=token) as other, contextlib.suppress(kv739.GoneError):
                other.get("any")
                return False
            return True

        items = write_items()
        with self.view() as token:
            store.delete_range(prefix="item/")
            store.set("item/later", "v")
            gets = items | {"item/later": Item()}
            self.assert_items("get", [(key, self.get(key)) for key in gets], gets)
            self.assert_items("scan", self.scan("item/"), items)
            self.assert_items("range", self.range("item/a", "item/z"), items)
            self.assertFalse(is_gone())
        wait_for("every replica to close the view", is_gone, timeout_s=20)

    # ---- deletion ----

    def assert_deletes(self, delete, inside, outside):
        inside = inside + [b"p/m%d" % n for n in range(MANY)]
        store.batch([kv739.Operation.set(key, "v") for key in inside + outside])
        self.assertEqual(delete(), len(inside))
        self.assertCountEqual(store.keys(), outside)
        self.assertEqual(delete(), 0)

    def test_range_deletion(self):
        self.assert_deletes(lambda: self.delete_range("p/b", "p/x"),
                            inside=[b"p/b", b"p/b\0", b"p/w\xff"],
                            outside=[b"p/", b"p/a\xff", b"p/x", b"p/x\0", b"p/\xff"])

    def test_prefix_deletion(self):
        self.assert_deletes(lambda: self.delete_prefix("p/"),
                            inside=[b"p/", b"p/\0", b"p/\xff\xff"],
                            outside=[b"p", b"p.\xff", b"p0", b"q/p/"])

    def test_deletion_transfers_no_values(self):
        for prefix in ("range/", "prefix/"):
            store.batch([kv739.Operation.set(f"{prefix}{n}", os.urandom(LARGE)) for n in (1, 2)])
        wait_for("every replica to have the values", replicated)

        def transferred(call, expected):
            before = network_bytes()
            self.assertEqual(call(), expected)
            return network_bytes() - before

        self.assertGreater(transferred(lambda: len(store.get("range/1")), LARGE), LARGE)
        sizes = {"range": transferred(lambda: self.delete_range("range/0", "range/9"), 2),
                 "prefix": transferred(lambda: self.delete_prefix("prefix/"), 2)}
        self.assertLess(max(sizes.values()), LARGE, sizes)

    # ---- update ----

    def assert_update(self, interfere, seen):
        """interfere() runs between the first read and its commit. `seen` has each run's values."""
        def compute(values):
            runs.append(b"+".join(values))
            if len(runs) == 1:
                interfere()
            return b"%s=%d" % (runs[-1], len(runs))

        runs = []
        store.set(KEYS[0], "x")
        store.set(KEYS[1], "y", ttl=3600)
        self.update(KEYS, compute)
        self.assertEqual(runs, seen)
        self.assertEqual(store.get(KEYS[0]), b"%s=%d" % (seen[-1], len(seen)))

    def test_update_runs_once_without_a_conflict(self):
        self.assert_update(lambda: store.set("other", "z"), [b"x+y"])

    def test_update_runs_again_after_a_write(self):
        self.assert_update(lambda: store.set(KEYS[0], "z"), [b"x+y", b"z+y"])
        self.assert_update(lambda: store.append(KEYS[1], "z"), [b"x+y", b"x+yz"])

    def test_update_runs_again_after_a_change_of_the_time_to_live(self):
        self.assert_update(lambda: store.touch(KEYS[0], 7200), [b"x+y", b"x+y"])
        self.assert_update(lambda: store.touch(KEYS[1], 7200), [b"x+y", b"x+y"])
        self.assert_update(lambda: store.persist(KEYS[1]), [b"x+y", b"x+y"])

    # ---- batch order ----

    def test_batch_writes_each_key_in_order(self):
        values = [str(n) for n in range(10)]
        watches = [self.enterContext(store.watch(key)) for key in KEYS]
        self.put_all([(key, value) for value in values for key in KEYS])
        for watch in watches:
            self.assertEqual([watch.poll(TIMEOUT_S).value.decode() for _ in values], values)

    def test_batch_returns_results_in_order(self):
        operations, values = [], []
        for op, argument, after in (("put", "{}1", "{}1"), ("append", "2", "{}12"),
                                    ("delete", "", None), ("append", "{}3", "{}3"),
                                    ("put", "{}4", "{}4")):
            for key in KEYS:
                operations += [(op, key, argument.format(key)), ("get", key, "")]
                values.append(after and after.format(key).encode())
        results = self.batch(operations)
        self.assertEqual([get.value for get in results[1::2]], values)
        for write, get in zip(results[::2], results[1::2], strict=True):
            if get.value:
                self.assertEqual(write.version, get.version)


class Python(Cases, unittest.TestCase):
    def setUp(self):
        super().setUp()
        self.client = store

    def call(self, method, *arguments, **options):
        return method(*arguments, **options)

    @staticmethod
    def item(answer):
        return Item(answer.value, answer.version, round((answer.ttl or 0) * 1000), answer.expiry,
                    answer.is_hash)

    def entries(self, entries):
        return [(key.decode(), self.item(answer)) for key, answer in entries]

    @contextlib.contextmanager
    def view(self):
        with contextlib.closing(self.call(self.client.view)) as self.client:
            self.assertEqual(self.call(self.client.count_range, prefix="item/"), len(ITEMS))
            with self.assertRaises(kv739.InvalidArgument):
                self.call(self.client.set, "item/later", "v")
            yield self.client.view_token

    def get(self, key):
        return self.item(self.call(self.client.read, key))

    def txn(self, keys):
        result = self.call(self.client.transaction, then=[kv739.Operation.get(key) for key in keys])
        return [self.item(step) for step in result.results]

    def scan(self, prefix):
        return self.entries(self.call(self.client.entries, prefix))

    def range(self, start, end):
        return self.entries(self.call(self.client.range_page, start, end).entries)

    def watch(self, prefix):
        with contextlib.closing(self.call(self.client.watch, prefix=prefix, list=True)) as watch:
            while event := self.call(watch.poll, TIMEOUT_S):
                yield event.type.value, event.key.decode(), self.item(event)

    def delete_range(self, start, end):
        return self.call(self.client.delete_range, start, end)

    def delete_prefix(self, prefix):
        return self.call(self.client.delete_range, prefix=prefix)

    def batch(self, operations):
        batch = [getattr(kv739.Operation, op)(key, *[value] if value else [])
                 for op, key, value in operations]
        return [self.item(answer) for answer in self.call(self.client.batch, batch)]

    def update(self, keys, compute):
        self.call(self.client.update, keys, lambda read: {keys[0]: compute(map(read.get, keys))})


class Asyncio(Python):
    def setUp(self):
        async def connect():
            return kv739.connect_async(cluster.config, timeout=TIMEOUT_S, connect_timeout=TIMEOUT_S)
        super().setUp()
        self.runner = self.enterContext(asyncio.Runner())
        self.client = self.enterContext(contextlib.closing(self.runner.run(connect())))

    def call(self, method, *arguments, **options):
        async def call():
            result = method(*arguments, **options)
            return await result if inspect.isawaitable(result) else [one async for one in result]
        return self.runner.run(call())


class Grpc(Cases, unittest.TestCase):
    batch = not_offered("the operations of a Stream are unordered")

    @staticmethod
    def call(method, fields):
        return getattr(stub, method)(getattr(pb, f"{method}Request")(**fields), timeout=TIMEOUT_S)

    @staticmethod
    def item(message):
        return Item(message.value if getattr(message, "found", True) else None, message.version,
                    message.ttl_ms, message.expiry, message.hash)

    def entries(self, page):
        return [(entry.key.decode(), self.item(entry)) for entry in page.entries]

    @contextlib.contextmanager
    def view(self):
        self.token = self.call("View", {}).view
        yield self.call("View", {"view": self.token, "ttl_ms": 60_000}).view
        count = self.call("CountRange", {"prefix": b"item/", "view": self.token})
        self.assertEqual(count.keys, len(ITEMS))
        self.assertFalse(execute("GET", "item/later", view=self.token).found)
        self.call("View", {"view": self.token, "close": True})

    def get(self, key):
        return self.item(self.call("Get", {"key": key.encode(), "forward": not self.token,
                                           "view": self.token}))

    def txn(self, keys):
        gets = [{"action": "GET", "key": key.encode()} for key in keys]
        response = self.call("Txn", {"then_operations": gets, "forward": True})
        return [self.item(step) for step in response.results]

    def commit(self, read, key, value):
        return self.call("Txn", {
            "comparisons": [{"key": name.encode(), field: getattr(item, field)}
                            for name, item in read for field in ("version", "expiry")],
            "then_operations": [{"action": "PUT", "key": key.encode(), "value": value}],
            "forward": True}).succeeded

    def scan(self, prefix):
        page = pb.ScanResponse(more=True)
        while page.more:
            page = self.call("Scan", {"prefix": prefix.encode(), "slot": page.next_slot,
                                      "from": page.next_from, "forward": True, "view": self.token})
            yield from self.entries(page)

    def range(self, start, end):
        return self.entries(self.call("Range", {"from": start.encode(), "to": end.encode(),
                                                "view": self.token}))

    def watch(self, prefix):
        stream = self.call("Watch", {"prefix": prefix.encode(), "list": True})
        self.addCleanup(stream.cancel)
        for response in stream:
            for event in response.events:
                yield event.Kind.Name(event.kind).lower(), event.key.decode(), self.item(event)

    def delete(self, fields):
        done = self.call("DeleteRange", fields)
        return done.keys + (self.delete(fields | {"from": done.next_key}) if done.more else 0)

    def delete_range(self, start, end):
        return self.delete({"from": start.encode(), "to": end.encode()})

    def delete_prefix(self, prefix):
        return self.delete({"prefix": prefix.encode()})


class Json(Cases):
    """What the interfaces with JSON have in common."""

    @staticmethod
    def item(fields):
        match value := fields.get("value"):
            case str():
                value = value.encode()
            case {"base64": text}:
                value = base64.b64decode(text)
            case {"hex": text}:
                value = bytes.fromhex(text)
        return Item(value, int(fields.get("version", 0)), fields.get("ttl_ms", 0),
                    int(fields.get("expiry", 0)), bool(fields.get("hash")))

    def entries(self, entries):
        return [(entry["key"], self.item(entry)) for entry in entries]

    def event(self, fields):
        return fields["type"], fields.get("key"), self.item(fields)

    def txn(self, keys):
        result = self.send_txn({"then": [{"op": "get", "key": key} for key in keys]})
        return [self.item(step) for step in result["results"]]

    def commit(self, read, key, value):
        return self.send_txn({
            "if": [{"key": name, field: str(getattr(item, field))}
                   for name, item in read for field in ("version", "expiry")],
            "then": [{"op": "put", "key": key, "value": value.decode()}]})["succeeded"]


class Http(Json, unittest.TestCase):
    def request(self, method, path, body=None):
        connection = http.client.HTTPConnection("localhost", 8080, TIMEOUT_S)
        self.addCleanup(connection.close)
        if self.token and method == "GET":
            path += f"{'&' if '?' in path else '?'}view={self.token}"
        connection.request(method, f"/v1/{path}", body and json.dumps(body))
        return connection.getresponse()

    def call(self, method, path, query=(), body=None):
        response = self.request(method, f"{path}?{urllib.parse.urlencode(query)}", body)
        result = json.load(response)
        self.assertEqual(response.status, 200, result)
        return result

    def pages(self, method, path, query):
        deadline = time.monotonic() + TIMEOUT_S
        yield (page := self.call(method, path, query))
        while page["cursor"]:
            self.assertLess(time.monotonic(), deadline)
            yield (page := self.call(method, path, query | {"cursor": page["cursor"]}))

    @contextlib.contextmanager
    def view(self):
        self.token = self.call("POST", "views")["view"]
        yield int(self.call("PUT", f"views/{self.token}", {"ttl": "1m"})["view"])
        self.assertEqual(self.call("GET", "range/count", {"prefix": "item/"})["count"], len(ITEMS))
        self.assertEqual(self.request("POST", "views?ttl=11m").status, 400)
        self.assertEqual(self.request("DELETE", f"views/{self.token}").status, 204)
        self.assertEqual(self.request("PUT", f"views/{self.token}").status, 410)

    def get(self, key):
        response = self.request("GET", f"kv/{key}")
        if response.status == 404:
            return Item()
        header = response.getheader
        return Item(response.read(), int(header("ETag").strip('"')),
                    int(header("KV739-TTL", "0").removesuffix("ms")),
                    int(header("KV739-Expiry", "0")), header("KV739-Type") == "hash")

    def send_txn(self, txn):
        return self.call("POST", "txn", body=txn)

    def scan(self, prefix):
        for page in self.pages("GET", "scan", {"prefix": prefix}):
            yield from self.entries(page["entries"])

    def range(self, start, end):
        return self.entries(self.call("GET", "range", {"from": start, "to": end})["entries"])

    def watch(self, prefix):
        for page in self.pages("GET", "watch", {"prefix": prefix, "list": "true"}):
            yield from map(self.event, page["events"])

    def delete(self, query):
        return sum(page["deleted"] for page in self.pages("DELETE", "range", query))

    def delete_range(self, start, end):
        return self.delete({"from": start, "to": end})

    def delete_prefix(self, prefix):
        return self.delete({"prefix": prefix})

    def batch(self, operations):
        body = {"operations": [{"op": op, "key": key} | ({"value": value} if value else {})
                               for op, key, value in operations]}
        return [self.item(result) for result in self.call("POST", "batch", body=body)["results"]]


class JsonLines(Json):
    """A program that prints a line of JSON for each result."""

    def call(self, *arguments, text="", statuses=(0,)):
        view = ["--view", str(self.token)] if self.token else []
        result = cluster.call([*self.program(), *arguments, *view], text)
        self.assertIn(result.returncode, statuses, result)
        return [json.loads(line) for line in result.stdout.splitlines()]

    def start(self, *arguments):
        process = self.enterContext(subprocess.Popen(
            ["timeout", str(TIMEOUT_S), *self.program(), *arguments], env=cluster.environment,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(process.terminate)
        return process

    def events(self, *arguments):
        for line in self.start(*arguments).stdout:
            yield self.event(json.loads(line))

    def scan(self, prefix):
        return self.entries(self.call("scan", prefix))

    def range(self, start, end):
        return self.entries(self.call("range", start, end))


class Command(JsonLines, unittest.TestCase):
    omits = {"get": "expiry", "scan": "expiry", "range": "expiry"}
    batch = not_offered("only `import` sends batches, and it has no result for each write")

    def program(self):
        return ["kv739", "--json", f"--timeout={TIMEOUT_S}000", f"--connect-timeout={TIMEOUT_S}000"]

    @contextlib.contextmanager
    def view(self):
        self.token = token = self.call("view", "open")[0]["view"]
        yield int(token)
        counted = self.call("range", "--prefix", "item/", "--count")
        self.assertEqual(counted, [{"count": len(ITEMS)}])
        self.token = 0
        self.call("view", "renew", token, "--ttl", "1m")
        self.call("view", "close", token)
        self.call("view", "renew", token, statuses=(7,))
        self.assertEqual(len(self.call("scan", "item/", "--consistent")), 1)

    def get(self, key):
        return self.item(*self.call("get", key, statuses=(0, 1)))

    def send_txn(self, txn):
        return self.call("txn", text=json.dumps(txn), statuses=(0, 1))[0]

    def watch(self, prefix):
        return self.events("watch", "--prefix", prefix, "--list")

    def delete_range(self, start, end):
        return self.call("range", start, end, "--delete", "--yes")[0]["deleted"]

    def delete_prefix(self, prefix):
        return self.call("del", "--prefix", prefix, "--yes")[0]["deleted"]

    def put_all(self, pairs):
        lines = [json.dumps({"key": key, "value": value}) + "\n" for key, value in pairs]
        self.call("import", "-", text="".join(lines))


class Program(JsonLines):
    """interface_program.c or .cc. Its arguments are the name of a call and that call's arguments.

    In each run, `update` prints the items that it has read, and reads the new value from its input.
    `view` prints a token, and closes the view at the end of its input.
    """

    def program(self):
        return [fixture.OPTIONS.build / "tests/integration" / self.name]

    @contextlib.contextmanager
    def view(self):
        process = self.start("view", "-")
        self.token = int(process.stdout.readline())
        yield self.token
        process.stdin.close()
        self.assertEqual(process.wait(), 0)

    def get(self, key):
        return self.item(*self.call("get", key))

    def txn(self, keys):
        return [self.item(line) for line in self.call("txn", *keys)]

    def watch(self, prefix):
        return self.events("watch", prefix)

    def delete_range(self, start, end):
        return self.call("delete_range", start, end)[0]["deleted"]

    def delete_prefix(self, prefix):
        return self.call("delete_prefix", prefix)[0]["deleted"]

    def batch(self, operations):
        return [self.item(line) for line in self.call("batch", *itertools.chain(*operations))]

    def update(self, keys, compute):
        process = self.start("update", *keys)
        while lines := list(itertools.islice(process.stdout, len(keys))):
            process.stdin.write(compute([self.item(json.loads(line)).value for line in lines]))
            process.stdin.write(b"\n")
            process.stdin.flush()
        self.assertEqual(process.wait(), 0)


class C(Program, unittest.TestCase):
    name = "interface_program_c"


class Cpp(Program, unittest.TestCase):
    name = "interface_program_cpp"


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
