"""redis-py: values, hashes, pipelines, optimistic transactions and its lock."""

import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import redis

client = redis.Redis(port=int(sys.argv[1]), host="127.0.0.1", client_name="tests")


def concurrently(work: Callable[[], object], times: int) -> None:
    with ThreadPoolExecutor(4) as pool:
        for future in [pool.submit(work) for _ in range(times)]:
            future.result()


assert client.client_getname() == "tests"
assert client.info()["redis_mode"] == "standalone"
assert client.set("py:a", b"\0\xff", ex=1000) and not client.set("py:a", "other", nx=True)
assert client.mget("py:a", "py:missing") == [b"\0\xff", None]
assert 0 < client.ttl("py:a") <= 1000
assert client.hset("py:user", mapping={"name": "Ann", "visits": 1}) == 2
assert client.hincrby("py:user", "visits") == 2
assert dict(client.hscan_iter("py:user")) == {b"name": b"Ann", b"visits": b"2"}
assert set(client.scan_iter("py:*", count=1000)) == {b"py:a", b"py:user"}

for transaction in (True, False):
    pipe = client.pipeline(transaction=transaction)
    pipe.set("py:n", 1).incr("py:n").incr("py:user").get("py:n").delete("py:n")
    stored, incremented, wrong_type, value, deleted = pipe.execute(raise_on_error=False)
    assert (stored, incremented, value, deleted) == (True, 2, b"2", 1)
    assert "WRONGTYPE" in str(wrong_type)


def transfer(pipe: redis.client.Pipeline) -> None:
    source, target = map(int, pipe.mget("py:source", "py:target"))
    pipe.multi()
    pipe.set("py:source", source - 1).set("py:target", target + 1)


client.mset({"py:source": 100, "py:target": 0})
concurrently(lambda: client.transaction(transfer, "py:source", "py:target"), 20)
assert client.mget("py:source", "py:target") == [b"80", b"20"]


def increment_under_lock() -> None:
    with client.lock("py:lock", timeout=1000, sleep=0.005):
        client.set("py:guarded", int(client.get("py:guarded") or 0) + 1)


concurrently(increment_under_lock, 20)
assert client.get("py:guarded") == b"20"

held = client.lock("py:lock", timeout=1000)
assert held.acquire() and not client.lock("py:lock").acquire(blocking=False)
assert held.extend(1000) and client.ttl("py:lock") > 1000
held.release()

# The next owner gets an abandoned lock when it expires, and the first cannot release it.
abandoned = client.lock("py:lock", timeout=0.05)
successor = client.lock("py:lock", sleep=0.01)
assert abandoned.acquire() and successor.acquire()
try:
    abandoned.release()
    raise AssertionError("released the lock of another owner")
except redis.exceptions.LockNotOwnedError:
    assert successor.owned()
