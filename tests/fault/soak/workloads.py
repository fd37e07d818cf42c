"""One round of each feature at its limits. A round raises an error if it does not succeed."""

import concurrent.futures
import contextlib
import os
import socket
import time

import kv739
import resp
from kv739 import Operation

LARGEST = os.urandom(1_024_000)


class Rejected(Exception):
    pass


def renewals(client):
    """Large watched sessions, which a full disk must still renew."""
    with client.watch(prefix="session/"):
        for n in range(20):
            if not client.touch(f"session/{n}", 3600):
                client.set(f"session/{n}", LARGEST[:200_000], ttl=3600)
            time.sleep(0.1)


def large_expiry(client):
    """One transaction names as much data as it may, and all of that expires together."""
    keys = [f"page/{n}" for n in range(64)]
    for key in keys:
        client.set(key, LARGEST, ttl=60)
        time.sleep(0.3)
    with client.watch(prefix="page/"):
        client.transaction(then=[Operation.touch(key, 1) for key in keys])
    time.sleep(30)


def small_expiry(client):
    client.transaction(then=[Operation.set(b"cache/" + os.urandom(125).hex().encode(), "v", ttl=5)
                             for _ in range(1000)])
    list(client.range(prefix="cache/", limit=1000))
    time.sleep(2)


def slow_watchers(client):
    """200 event streams stop reading before a transaction of the largest size."""
    with contextlib.ExitStack() as streams:
        for n in range(200):
            stream = streams.enter_context(socket.socket())
            stream.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            stream.settimeout(60)
            stream.connect(("127.0.0.1", 8080 + n % 3))
            lists = b"false" if n % 4 else b"true"
            stream.sendall(b"GET /v1/watch?prefix=config/&list=%s HTTP/1.1\r\n" % lists
                           + b"Host: localhost\r\nAccept: text/event-stream\r\n\r\n")
            if not (response := stream.recv(4096)).startswith(b"HTTP/1.1 200"):
                raise Rejected(response.rpartition(b"\r\n\r\n")[2])
        client.transaction(then=[Operation.set(f"config/{n}", LARGEST) for n in range(4)])
        time.sleep(30)


def locks(client):
    tokens = []

    def take(_):
        with client.lock("lock", ttl=20) as lock:
            tokens.append(lock.token)
            time.sleep(0.05)

    with concurrent.futures.ThreadPoolExecutor(100) as pool:
        list(pool.map(take, range(100)))
    assert tokens == sorted(tokens), tokens


def scripts(_):
    """A new script, one that exceeds its time, and a large hash."""
    with resp.Connection(6379) as redis:
        redis.call("EVAL", "for n = 1, 1e8 do end", 0)
        fields = [word for n in range(1000) for word in (n, LARGEST[:1000])]
        for command in (("EVAL", f"return #'{os.urandom(100_000).hex()}'", 0),
                        ("HSET", "hash", *fields), ("HGETALL", "hash")):
            if isinstance(reply := redis.call(*command), resp.Error):
                raise Rejected(reply.text)
    time.sleep(15)


def largest_script(_):
    """It writes nearly as much as these servers allow, in many keys, and another deletes them."""
    with resp.Connection(6381) as redis:
        for call in ("'set', 'script/' .. n, ('x'):rep(900)", "'del', 'script/' .. n"):
            reply = redis.call("EVAL", f"for n = 1, 16000 do redis.call({call}) end", 0)
            if isinstance(reply, resp.Error):
                raise Rejected(reply.text)
    time.sleep(30)


def large_replies(_):
    """Four Redis clients at once ask for the largest reply."""
    def read(_):
        with resp.Connection(6380) as redis:
            return redis.call("MGET", *[f"config/{n % 4}" for n in range(32)])

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        replies = list(pool.map(read, range(4)))
    time.sleep(30)
    if all(isinstance(reply, resp.Error) for reply in replies):
        raise Rejected(replies[0].text)


ROUNDS = [renewals, large_expiry, small_expiry, slow_watchers, locks, scripts, largest_script,
          large_replies]


def repeat(one_round, config, successes):
    with kv739.connect(config, timeout=10) as client:
        while True:
            try:
                one_round(client)
                successes.value += 1
            except (kv739.Error, Rejected) as error:
                print(f"  {one_round.__name__}: {str(error)[:150]}", flush=True)
                time.sleep(5)


def small_gets(config, milliseconds):
    """Counts the gets by their latency. An error ends the process."""
    with kv739.connect(config, timeout=30) as client:
        while True:
            start = time.monotonic()
            assert client.get("small") == b"value"
            milliseconds[min(int((time.monotonic() - start) * 1000), len(milliseconds) - 1)] += 1
            time.sleep(0.02)
