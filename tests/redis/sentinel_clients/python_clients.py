"""Clients of sentinel.py, which describes their arguments and output. The first names the client.

Jedis and Redisson are in no package source, so two classes follow their rules.
"""

import contextlib
import random
import sys
import threading
import time
from typing import Any

import redis
import redis.sentinel

KIND, TOKEN, *HOSTS = sys.argv[1:]
# By default, redis-py 6 tries a failed sentinel three more times, with long pauses.
OPTIONS: dict[str, Any] = {"socket_timeout": 2, "retry": None, "decode_responses": True}
if TOKEN:
    OPTIONS |= {"ssl": True, "ssl_ca_certs": "ca.crt"}


def sentinel_at(host: str, port: int | str = 26379) -> Any:
    return redis.Redis(host, int(port), **OPTIONS)


def ask(sentinel: Any, *words: str) -> Any:
    return sentinel.execute_command("SENTINEL", *words)


class RedisPy:
    def __init__(self) -> None:
        self.sentinels = redis.sentinel.Sentinel([(host, 26379) for host in HOSTS],
                                                 sentinel_kwargs=OPTIONS, **OPTIONS)
        self.master = self.sentinels.master_for("orders", password=TOKEN or None)


class Follower:
    """Keeps its master, even if that fails, until a sentinel names another."""

    address: list[str] = []

    def use(self, address: list[str]) -> None:
        if address != self.address:
            self.address = address
            self.master = redis.Redis(address[0], int(address[1]), password=TOKEN or None,
                                      **OPTIONS)


class Jedis(Follower):
    """Asks a sentinel only when it connects to it, and then waits for +switch-master."""

    NAME = "unlisted"

    def __init__(self) -> None:
        for host in reversed(HOSTS):  # it believes the last one that spoke
            tried = threading.Event()
            threading.Thread(target=self.listen, args=(host, tried), daemon=True).start()
            tried.wait()

    def listen(self, host: str, tried: threading.Event) -> None:
        while True:
            with contextlib.suppress(redis.ConnectionError, redis.TimeoutError):
                connection = sentinel_at(host).connection_pool.make_connection()
                connection.socket_timeout = None
                connection.send_command("SENTINEL", "get-master-addr-by-name", self.NAME)
                self.use(connection.read_response())
                connection.send_command("SUBSCRIBE", "+switch-master")
                connection.read_response()
                tried.set()
                while True:
                    words = connection.read_response()[2].split()
                    if words[0] == self.NAME:
                        self.use(words[3:])
            tried.set()
            time.sleep(5)


class Redisson(Follower):
    """Needs two sentinels, learns them from the first, and asks a random one every second."""

    NAME = "kv739-shared"

    def __init__(self) -> None:
        self.sentinels: list[Any] = [sentinel_at(host) for host in HOSTS]
        self.refresh()
        assert len(self.sentinels) >= 2 and self.address, "fewer than two sentinels"
        threading.Thread(target=self.poll, daemon=True).start()

    def refresh(self) -> None:
        for sentinel in self.sentinels:
            with contextlib.suppress(redis.ConnectionError, redis.TimeoutError):
                self.use(ask(sentinel, "get-master-addr-by-name", self.NAME))
                others = [dict(zip(one[::2], one[1::2]))
                          for one in ask(sentinel, "sentinels", self.NAME)]
                if others or not hasattr(self, "started"):
                    self.sentinels = [sentinel, *(sentinel_at(one["ip"], one["port"])
                                                  for one in others)]
                return

    def poll(self) -> None:
        self.started = True
        while True:
            time.sleep(1)
            random.shuffle(self.sentinels)
            self.refresh()


client = {"redis-py": RedisPy, "Jedis": Jedis, "Redisson": Redisson}[KIND]()
for _ in sys.stdin:
    try:
        master = client.master
        master.incr(KIND)
        print(master.execute_command("CLIENT", "INFO").strip(), flush=True)
    except redis.RedisError as error:
        print(repr(error), flush=True)
