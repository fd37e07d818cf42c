#!/usr/bin/python3
"""Manages, watches, backs up and restores namespaces on real servers, in a private network.

    tests/integration/keys/namespaces.py [--build DIR]

The exit status is 77 if there is no private network.
"""

import json
import ssl
import urllib.error
import urllib.request
from typing import Any

import single_server
from fixture import wait_for

SERVERS = range(3)
SETTINGS = """\
tls: {mode: allow, ca: ca.crt, certificate: localhost.crt, key: localhost.key}
log.slow_request_ms: 1
"""
TARGET = "kv739 -c localhost:7000"


class Namespaces(single_server.Case):
    """One test, so that its steps share a cluster of two groups."""

    def test_their_whole_life(self) -> None:
        self.expect("kv739 cert ca")
        self.expect("kv739 cert server localhost 127.0.0.1")
        self.cluster.settings.write_text(SETTINGS)
        self.cluster.configure([f"localhost:{50051 + n}" for n in SERVERS], groups_per_five=2)
        self.cluster.start_supervised()
        self.add_and_change()
        self.fill_and_free()
        self.limit_a_token()
        self.manage_over_http()
        self.back_up()
        self.restore()
        self.remove()

    def listed(self, command: str = "kv739") -> dict[str, Any]:
        answer = json.loads(self.expect(f"{command} --json namespace list"))
        return {one["name"]: one for one in answer["namespaces"]}

    def await_event(self, text: str) -> None:
        wait_for(text, lambda: text in self.call("kv739 events --type storage").stdout)

    def http(self, method: str, path: str, body: object = None, token: str = "",
             server: int = 0) -> tuple[int, Any]:
        request = urllib.request.Request(
            f"{'https' if token else 'http'}://localhost:{8080 + server}{path}", method=method,
            data=None if body is None else json.dumps(body).encode(),
            headers={"Authorization": f"Bearer {token}"} if token else {})
        context = ssl.create_default_context(cafile=self.home / "ca.crt")
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        try:
            response = urllib.request.urlopen(request, context=context, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
        return response.status, json.loads(text) if text.startswith("{") else text

    def add_and_change(self) -> None:
        self.expect("kv739 put orders/old 12345")
        add = "kv739 namespace add orders --prefix orders/ --sorted --max-bytes 1.5GiB --wait"
        self.expect(add, "added namespace orders")
        self.expect(add, "kept the identical namespace")
        self.assertEqual(self.listed()["orders"], {
            "name": "orders", "prefix": "orders/", "sorted": True, "max_keys": None,
            "max_bytes": 3 << 29, "ttl_ms": None, "max_ttl_ms": None, "keys": 1, "bytes": 15,
            "max_keys_per_second": None, "max_bytes_per_second": None,
            "counted": True, "full": False, "index": "ready"})
        self.expect("kv739 namespace add orders --prefix orders/", "already exists", 1)
        self.expect("kv739 namespace add inner --prefix orders/eu/", "overlaps", 1)
        self.expect("kv739 namespace add all --prefix ''", "must not be empty", 2)
        self.expect("kv739 namespace set absent --sorted", "there is no namespace absent", 2)
        self.expect("kv739 namespace set orders", "name a setting", 2)
        self.expect("kv739 namespace set orders --max-keys 0", "above 0, or off", 2)
        self.expect("kv739 namespace set orders --ttl 5", "with a unit", 2)

        # Each setting holds for the very next write.
        self.expect("kv739 namespace add cache --prefix cache/ --ttl 1h --max-ttl 7d")
        self.expect("kv739 put cache/a 1 --ttl 8d", "must expire within", 2)
        self.expect("kv739 namespace set cache --max-ttl 1s", "longer than the maximum", 2)
        self.expect("kv739 namespace set cache --max-ttl off")
        self.expect("kv739 put cache/a 1 --ttl 8d")
        self.assertRegex(self.expect("kv739 namespace list"), r"cache +cache/ .* 1h +ok\n")

    def fill_and_free(self) -> None:
        self.expect("kv739 namespace set orders --max-keys 1")
        wait_for("the mark", lambda: self.listed()["orders"]["full"])
        self.expect("kv739 put orders/new 1", "namespace orders is full", 1)
        self.await_status("OK: ")
        status = self.expect("kv739 status", "namespace orders is full and rejects writes")
        self.assertRegex(status, r"orders +orders/ +1 of 1 +15 B of 1.5 GiB +100% +ready +full\n")

        def exported(line: str) -> int:
            return sum(line in self.http("GET", "/metrics", server=n)[1] for n in SERVERS)
        for line in ('keys{name="orders"} 1\n', 'max_keys{name="orders"} 1\n',
                     'full{name="orders"} 1\n', 'index_ready{name="orders"} 1\n'):
            wait_for(line, lambda: exported("kv739_namespace_" + line) == 1)
        self.await_event("namespace orders is full: it holds 1 key")
        self.expect("kv739 namespace set orders --max-keys off")
        self.expect("kv739 put orders/new 1")
        self.await_event("namespace orders has space again")

    def limit_a_token(self) -> None:
        self.expect("kv739 token add shop --namespace absent", "there is no namespace", 2)
        self.expect("kv739 token add shop --namespace orders --role admin", "requires --role", 2)
        token = json.loads(self.expect(
            "kv739 --json token add shop --role writer --namespace orders"))["token"]
        self.assertRegex(self.expect("kv739 token list"), r"shop +writer of orders/\* +orders ")
        for n in SERVERS:
            wait_for("the token", lambda: self.http("GET", "/v1/map", None, token, n)[0] == 200)
        shop = f"kv739 --ca ca.crt --token={token}"
        self.expect(f"{shop} --namespace cache get a", "no role for any key", 1)
        self.expect("kv739 -c 'cluster.conf?namespace=orders' token add all",
                    "does not restrict", 2)
        self.expect(f"{shop} put orders/by-shop 1")
        self.expect(f"{shop} put cache/by-shop 1", status=1)
        self.expect(f"{shop} namespace set orders --max-bytes off", "admin", 1)
        self.assertEqual(self.http("DELETE", "/v1/namespaces/orders", token=token)[0], 403)
        for shown in (self.listed(shop).values(),
                      self.http("GET", "/v1/namespaces", token=token)[1]["namespaces"]):
            self.assertEqual([one["prefix"] for one in shown], [None, "orders/"])
        self.assertNotIn("cache/", str(self.http("GET", "/v1/status", token=token)))
        self.show_only_own_slow_keys(shop, token)
        audit = "".join(log.read_text() for log in self.home.glob("data/*/access.log"))
        self.assertIn("AddNamespace", audit)

    def show_only_own_slow_keys(self, shop: str, token: str) -> None:
        def slow_keys() -> str:
            for prefix in ("orders", "other"):  # a large transaction that writes nothing
                self.http("POST", "/v1/txn", {
                    "if": [{"key": f"{prefix}/slow", "value": "v" * 900_000}],
                    "then": [{"op": "delete", "key": f"{prefix}/slow"}]})
            return self.expect("kv739 slow")
        wait_for("both slow keys", lambda: "orders/slow" in (text := slow_keys())
                 and "other/slow" in text)
        for shown in (self.expect(f"{shop} slow"), str(self.http("GET", "/v1/slow", token=token))):
            self.assertIn("orders/slow", shown)
            self.assertNotIn("other/slow", shown)

    def manage_over_http(self) -> None:
        path = "/v1/namespaces/raw"
        prefix = {"base64": "/wA="}
        self.assertEqual(self.http("PUT", path, {"prefix": prefix, "max_keys": 5})[0], 204)
        self.assertEqual(self.http("PUT", path, {"prefix": "other/"}, server=1)[0], 409)
        change = {"max_keys": None, "ttl_ms": 1000, "max_bytes_per_second": 5}
        self.assertEqual(self.http("PATCH", path, change, server=2)[0], 204)
        shown = self.http("GET", path, server=1)[1]
        self.assertEqual(shown, shown | change | {"prefix": prefix})
        for bad in ({}, {"prefix": "p"}, {"max_keys": 0}, {"ttl_ms": -1}, {"sorted": 1}, []):
            self.assertEqual(self.http("PATCH", path, bad)[0], 400, bad)
        for name in ("a%00", "a%20b", "%ff"):
            self.assertEqual(self.http("PUT", f"/v1/namespaces/{name}", {"prefix": "p"})[0], 400)
        self.assertEqual(self.http("DELETE", path)[0], 204)
        for method in ("GET", "DELETE"):
            self.assertEqual(self.http(method, path)[1]["code"], "no_such_namespace")

    def back_up(self) -> None:
        follow = self.start("kv739 --json backup follow saved --point-every 1s").says('"point"')
        self.first_point = json.loads(next(
            line for line in follow.output().splitlines() if '"point"' in line))["point"]
        self.expect("kv739 namespace set orders --max-keys 2 --max-keys-per-second 900")
        # The next point may have been taken before the change.
        points = follow.output().count('"point"')
        wait_for("two points", lambda: follow.output().count('"point"') >= points + 2)
        self.assertEqual(follow.stop(), 0)
        self.expect("kv739 backup verify saved")

    def restore(self) -> None:
        self.start_single("--listen localhost:7000 --data target", "-c localhost:7000")
        restore = f"{TARGET} restore saved"
        self.expect(f"{restore} --dry-run", "and 2 namespaces")
        self.expect(f"{TARGET} namespace add other --prefix ord")
        self.assertIn("nothing was written", self.expect(restore, "conflicts with", 1))
        self.expect(f"{restore} --without-namespaces --dry-run")
        self.expect(f"{TARGET} namespace remove other")
        self.expect(f"{restore} --prefix orders/ --as old/", "1 namespace left out")
        self.expect(f"{restore} --prefix orders/n")
        self.assertEqual(self.listed(TARGET), {})

        self.expect(f"{restore} --prefix orders/ --replace", "and 1 namespace")
        self.expect(f"{TARGET} namespace set orders --sorted --wait")
        restored = self.listed(TARGET)["orders"]
        self.assertEqual([restored[field] for field in ("keys", "max_keys", "index")],
                         [3, 2, "ready"])
        self.assertEqual(restored["max_keys_per_second"], 900)
        self.expect(f"{restore} --replace --cut {self.first_point['cut']}",
                    "namespace orders keeps its current settings")
        self.assertEqual(self.listed(TARGET)["cache"]["ttl_ms"], 3_600_000)

    def remove(self) -> None:
        said = self.expect("kv739 namespace remove orders", "kv739 del --prefix 'orders/'")
        self.assertIn("without a quota: shop", said)
        self.expect("kv739 get orders/old", "12345")
        self.expect("kv739 put orders/more 1")
        self.expect("kv739 namespace remove orders", "there is no namespace", 2)


if __name__ == "__main__":
    single_server.main()
