#!/usr/bin/python3
"""Follows hashes through HTTP, the command, exports and backups, in a private network.

    tests/integration/keys/hashes.py [--build DIR]

The exit status is 77 if there is no private network.
"""

import json
import urllib.request
from typing import Any

import single_server
from fixture import wait_for

HASH = "\x01\x01f\x01v"  # the field f with the value v
KEYS = [f"h/{n}" for n in range(20)]  # enough to be in both groups
TARGET = "kv739 -c localhost:7000"


def post(path: str, body: object) -> Any:
    """Returns the results of a batch or a transaction."""
    with urllib.request.urlopen(f"http://localhost:8080/v1/{path}", json.dumps(body).encode(),
                                timeout=60) as response:
        return json.load(response)["results"]


def put_hashes(keys: list[str], **options: object) -> None:
    post("txn", {"then": [{"op": "put", "key": key, "value": HASH, "hash": True, **options}
                          for key in keys]})


class Hashes(single_server.Case):
    """One test, so that its steps share a cluster of two groups."""

    def test_the_type_is_never_lost(self) -> None:
        self.cluster.configure([f"localhost:{50051 + n}" for n in range(3)], groups_per_five=2)
        self.cluster.start_supervised()
        self.expect("kv739 namespace add h --prefix h/ --ttl 1h --max-ttl 1d")
        self.write_and_read()
        self.start_single("--listen localhost:7000 --data target", "-c localhost:7000")
        self.back_up_and_restore()
        self.export_and_import()

    def exported(self, command: str) -> dict[str, tuple[str, bool]]:
        lines = [json.loads(line) for line in self.expect(command).splitlines()
                 if line.startswith("{")]
        return {line["key"]: (line["value"], line.get("hash", False)) for line in lines}

    def write_and_read(self) -> None:
        def read() -> Any:
            return post("txn", {"then": [{"op": "get", "key": key} for key in KEYS]})
        # New keys get the namespace's default, and existing ones keep their expiry.
        put_hashes(KEYS, keep_ttl=True)
        before = read()
        put_hashes(KEYS, keep_ttl=True)
        for old, new in zip(before, read()):
            self.assertEqual((new["value"], new["hash"], new["expiry"]),
                             (HASH, True, old["expiry"]))
            self.assertNotEqual(new["version"], old["version"])

        results = post("batch", {"operations": [
            {"op": "append", "key": "h/0", "value": "x"},
            {"op": "incr", "key": "h/1"},
            {"op": "put", "key": "bad", "value": "x", "hash": True},
            {"op": "put", "key": "text", "value": HASH, "hash": False}]})
        self.assertEqual([result["code"] for result in results],
                         ["wrong_type", "wrong_type", "bad_request", "ok"])
        for key, kind in (("h/0", "hash"), ("text", None)):
            with urllib.request.urlopen(f"http://localhost:8081/v1/kv/{key}", timeout=60) as got:
                self.assertEqual((got.read(), got.headers["KV739-Type"]), (HASH.encode(), kind))
        self.expect("kv739 incr h/0", "the key holds a Redis collection", 1)
        self.assertTrue(json.loads(self.expect("kv739 --json get h/0"))["hash"])
        self.expect("""python3 -c 'import kv739; print(kv739.connect().read("h/0").is_hash)'""",
                    "True")

    def back_up_and_restore(self) -> None:
        follow = self.start("kv739 --json backup follow saved --point-every 1s").says('"point"')
        watch = self.start("kv739 --json watch late --list").says("synced")
        put_hashes(["late"])
        watch.says('"hash":true')
        points = follow.output().count('"point"')
        wait_for("two points", lambda: follow.output().count('"point"') >= points + 2)
        self.assertEqual(follow.stop(), 0)
        self.expect("kv739 backup verify saved")
        self.expect("kv739 --json backup history saved late", '"hash":true')
        self.expect(f"{TARGET} restore saved")
        expected = {key: (HASH, True) for key in [*KEYS, "late"]} | {"text": (HASH, False)}
        for command in ("kv739 export", "kv739 export --from saved", f"{TARGET} export"):
            self.assertEqual(self.exported(command), expected, command)

    def export_and_import(self) -> None:
        self.expect("kv739 export --format csv --base64", "holds a hash", 2)
        self.expect(f"{TARGET} put late text")
        self.expect("sh -c 'kv739 export > keys.jsonl'")
        self.expect(f"{TARGET} import keys.jsonl")
        self.assertEqual(self.exported(f"{TARGET} export"), self.exported("kv739 export"))


if __name__ == "__main__":
    single_server.main()
