"""Concurrent Redis clients, and what must hold for them whichever servers fail."""

import contextlib
import itertools
import random
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import fixture
import resp
from resp import Connection, Reply


def require(condition: object, violation: str) -> None:
    if not condition:
        raise AssertionError(violation)


def without_errors(reply: Reply) -> Reply:
    require(not isinstance(reply, resp.Error), f"an error reply: {reply}")
    return [without_errors(one) for one in reply] if isinstance(reply, list) else reply


def call(connection: Connection, *arguments: resp.Argument) -> Reply:
    return without_errors(connection.call(*arguments))


def pipeline(connection: Connection, *commands: tuple[resp.Argument, ...]) -> list[Reply]:
    return list(without_errors(connection.pipeline(*commands)))


def number(reply: Reply) -> int:
    return 0 if reply is resp.Null.BULK else int(reply)


class Workload:
    """Several clients call step() at once. A ConnectionError leaves a write's outcome unknown."""

    def prepare(self, connection: Connection) -> None:
        pass

    def step(self, connection: Connection, client: int) -> None:
        raise NotImplementedError

    def finish(self, connection: Connection) -> None:
        pass


class Registers(Workload):
    """Records a history for the project's linearizability checker."""

    KEYS = [f"register:{n}" for n in range(4)]
    SWAP = ("local old = redis.call('get', KEYS[1]) "
            "if (old or '-') == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end return old")

    def __init__(self, checker: Path) -> None:
        self.checker = checker
        self.history: list[str] = []
        self.serial = itertools.count()
        self.last_seen = dict.fromkeys(self.KEYS, "-")

    def step(self, connection: Connection, client: int) -> None:
        self.record(connection, [self.draw() for _ in range(random.choice([1, 1, 3]))])

    def draw(self) -> tuple[str, str, str, str, tuple[resp.Argument, ...]]:
        key, value = random.choice(self.KEYS), f"{next(self.serial)};"
        expected = self.last_seen[key]
        kind, *words = random.choice([
            ("get", "GET", key), ("get", "GET", key), ("get", "GETEX", key, "EX", 100_000),
            ("put", "SET", key, value), ("put", "SET", key, value, "GET"),
            ("append", "APPEND", key, value), ("delete", "GETDEL", key),
            ("cas", "EVAL", self.SWAP, 1, key, expected, value)])
        return key, kind, value, expected, tuple(words)

    def record(self, connection: Connection,
               operations: Sequence[tuple[str, str, str, str, tuple[resp.Argument, ...]]]) -> None:
        start, outcome, replies = time.monotonic_ns(), "unknown", [None] * len(operations)
        try:
            replies = pipeline(connection, *(operation[-1] for operation in operations))
            outcome = "done"
        finally:
            end = time.monotonic_ns()
            for (key, kind, value, expected, _), reply in zip(operations, replies):
                seen = "?"
                if isinstance(reply, bytes | resp.Null):
                    seen = self.last_seen[key] = reply.decode() if isinstance(reply, bytes) else "-"
                self.history.append(
                    f"{key} {kind} {outcome} {start} {end} {value} {expected} {seen}\n")

    def finish(self, connection: Connection) -> None:
        self.record(connection, [(key, "get", "-", "-", ("GET", key)) for key in self.KEYS])
        with tempfile.NamedTemporaryFile("w+", prefix="kv739-history-", delete=False) as file:
            file.writelines(self.history)
            file.seek(0)
            result = subprocess.run([self.checker], stdin=file, capture_output=True, text=True)
        require(result.returncode == 0, f"{result.stdout.strip()}; see {file.name}")
        Path(file.name).unlink()


class Transfers(Workload):
    """Reads two accounts and writes both, so a lost update changes the sum."""

    SCRIPT = ("local a, b = redis.call('get', KEYS[1]), redis.call('get', KEYS[2]) "
              "redis.call('set', KEYS[1], a - ARGV[1]) redis.call('set', KEYS[2], b + ARGV[1])")
    ACCOUNTS = [f"account:{n}" for n in range(8)]

    def __init__(self) -> None:
        self.committed = {"EXEC": 0, "EVAL": 0}

    def prepare(self, connection: Connection) -> None:
        pipeline(connection, *(("SET", account, 1000) for account in self.ACCOUNTS))

    def step(self, connection: Connection, client: int) -> None:
        source, target = random.sample(self.ACCOUNTS, 2)
        amount = random.randint(1, 99)
        way = random.choice(["EXEC", "EVAL", "sum"])
        if way == "sum":
            self.check_sum(connection)
        elif way == "EVAL":
            call(connection, "EVAL", self.SCRIPT, 2, source, target, amount)
            self.committed[way] += 1
        else:
            _, a, b = pipeline(connection, ("WATCH", source, target), ("GET", source),
                               ("GET", target))
            replies = pipeline(connection, ("MULTI",), ("SET", source, int(a) - amount),
                               ("SET", target, int(b) + amount), ("EXEC",))
            self.committed[way] += replies[-1] is not resp.Null.ARRAY

    def check_sum(self, connection: Connection) -> None:
        balances = [int(balance) for balance in call(connection, "MGET", *self.ACCOUNTS)]
        require(sum(balances) == 1000 * len(balances), f"the sum has changed: {balances}")

    def finish(self, connection: Connection) -> None:
        self.check_sum(connection)
        require(all(self.committed.values()), f"too few transfers: {self.committed}")


class Snapshots(Workload):
    KEYS = [f"snapshot:{n}" for n in range(6)]

    def step(self, connection: Connection, client: int) -> None:
        if client % 2 == 0:
            value = random.getrandbits(60)
            call(connection, "MSET", *(word for key in self.KEYS for word in (key, value)))
        else:
            self.finish(connection)

    def finish(self, connection: Connection) -> None:
        values = call(connection, "MGET", *self.KEYS)
        require(len(set(values)) == 1, f"MGET saw half an MSET: {values}")


class Flags(Workload):
    """Each key is the flag of the one before it. A reader pipelines them in the opposite order."""

    def __init__(self) -> None:
        self.serial = itertools.count(1)
        self.keys = [f"flag:0:{n}" for n in range(6)]

    def step(self, connection: Connection, client: int) -> None:
        if client != 0:
            values = [number(reply) for reply in
                      pipeline(connection, *(("GET", key) for key in reversed(self.keys)))]
            require(values == sorted(values), f"a flag is ahead of its data: {values}")
            return
        value = next(self.serial)
        try:
            pipeline(connection, *(("SET", key, value) for key in self.keys))
        except ConnectionError:
            # Those writes could still arrive, after later ones.
            self.keys = [f"flag:{value}:{n}" for n in range(len(self.keys))]
            raise


class Counters(Workload):
    """All clients increment one counter, and each has another of its own."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.sent: dict[str, int] = {}
        self.acknowledged: dict[str, set[int]] = {}

    def step(self, connection: Connection, client: int) -> None:
        keys = random.choices(["counter", f"counter:{client}"], k=random.choice([1, 1, 4]))
        with self.lock:
            least = {key: len(self.acknowledged.setdefault(key, set())) for key in keys}
            for key in keys:
                self.sent[key] = self.sent.get(key, 0) + 1
        replies = pipeline(connection, *(("INCR", key) for key in keys))
        with self.lock:
            for key, reply in zip(keys, replies):
                self.check(key, least[key] + 1, reply)
                require(reply not in self.acknowledged[key], f"{key} lost an INCR at {reply}")
                self.acknowledged[key].add(reply)

    def check(self, key: str, least: int, value: int) -> None:
        require(value >= least, f"{key} lost an INCR: it is {value}, not {least}")
        require(value <= self.sent[key], f"{key} counted twice: {value} of {self.sent[key]}")

    def finish(self, connection: Connection) -> None:
        for key, values in self.acknowledged.items():
            self.check(key, len(values), number(call(connection, "GET", key)))


class ConsumerGroup(Workload):
    """No entry is delivered twice, and each that was is acknowledged or pending."""

    def __init__(self) -> None:
        self.holders: dict[bytes, bytes] = {}
        self.acknowledging: set[bytes] = set()
        self.acknowledged: set[bytes] = set()

    def prepare(self, connection: Connection) -> None:
        call(connection, "XGROUP", "CREATE", "jobs", "workers", 0, "MKSTREAM")

    def step(self, connection: Connection, client: int) -> None:
        name = b"%d" % client
        call(connection, "XADD", "jobs", "*", "from", name)
        reply = call(connection, "XREADGROUP", "GROUP", "workers", name, "BLOCK", 20,
                     "STREAMS", "jobs", ">")
        for id, _ in [] if reply is resp.Null.ARRAY else reply[0][1]:
            require(id not in self.holders, f"the entry {id!r} was delivered twice")
            self.holders[id] = name
            if random.random() < 0.8:
                self.acknowledging.add(id)
                require(call(connection, "XACK", "jobs", "workers", id) == 1, "it was not pending")
                self.acknowledged.add(id)

    def finish(self, connection: Connection) -> None:
        call(connection, "XREADGROUP", "GROUP", "workers", "last", "STREAMS", "jobs", ">")
        pending = {id: name for id, name, *_ in
                   call(connection, "XPENDING", "jobs", "workers", "-", "+", 10**9)}
        for id, _ in call(connection, "XRANGE", "jobs", "-", "+"):
            if id in pending:
                require(id not in self.acknowledged, f"the entry {id!r} is pending again")
                require(self.holders.get(id, pending[id]) == pending[id], f"two have {id!r}")
            else:
                require(id in self.acknowledging, f"the entry {id!r} is lost")


class Hashes(Workload):
    """Half of the hashes are never written again, so they move only as copies."""

    KEYS = [f"hash:{n}" for n in range(64)]

    def prepare(self, connection: Connection) -> None:
        pipeline(connection, *(("HSET", key, "name", key) for key in self.KEYS),
                 *(("EXPIRE", key, 100_000) for key in self.KEYS))

    def step(self, connection: Connection, client: int) -> None:
        self.check(connection, random.choice(self.KEYS))
        key, value = random.choice(self.KEYS[::2]), random.getrandbits(60)
        field = f"field:{client}"
        call(connection, "HSET", key, field, value)
        require(number(call(connection, "HGET", key, field)) == value, f"{key} lost {field}")

    def check(self, connection: Connection, key: str) -> None:
        kind, name, ttl = connection.pipeline(("TYPE", key), ("HGET", key, "name"), ("TTL", key))
        require(without_errors(kind) == resp.Status("hash"), f"{key} is no longer a hash: {kind}")
        require(without_errors(name) == key.encode(), f"{key} has changed: {name}")
        require(without_errors(ttl) > 0, f"{key} lost its time to live")

    def finish(self, connection: Connection) -> None:
        for key in self.KEYS:
            self.check(connection, key)


class HotScript(Workload):
    """A rate limiter's script. Every client must get a share of the calls."""

    SCRIPT = ("local n = (redis.call('get', KEYS[1]) or 0) + 1 "
              "redis.call('set', KEYS[1], n, 'ex', 100000) return n")
    # Of an equal share. It is low because the server that leads the key's group is the fastest.
    LEAST_SHARE = 0.05

    def __init__(self) -> None:
        self.results: dict[int, list[int]] = {}

    def step(self, connection: Connection, client: int) -> None:
        results = self.results.setdefault(client, [])
        results.append(call(connection, "EVAL", self.SCRIPT, 1, "limiter"))

    def finish(self, connection: Connection) -> None:
        everything = sorted(itertools.chain(*self.results.values()))
        require(everything == list(range(1, len(everything) + 1)), "the script lost an update")
        counts = [len(results) for _, results in sorted(self.results.items())]
        require(min(counts) >= self.LEAST_SHARE * len(everything) / len(counts),
                f"a client starves: {counts}")


class Client(threading.Thread):
    def __init__(self, load: "Load", workload: Workload, index: int, server: int) -> None:
        super().__init__(daemon=True)
        self.load = load
        self.workload = workload
        self.index = index
        self.server = server
        self.steps = 0

    def run(self) -> None:
        try:
            while not self.load.stopping.wait(0.01):
                if self.server not in self.load.down:
                    self.use_connection()
        except Exception as error:
            error.add_note(f"client {self.index} of {type(self.workload).__name__}, "
                           f"at server {self.server}")
            self.load.failures.append(error)

    def use_connection(self) -> None:
        kills = self.load.kills[self.server]
        try:
            with self.load.connect(self.load.ports[self.server]) as connection:
                while not self.load.stopping.wait(self.load.pause_s):
                    self.workload.step(connection, self.index)
                    self.steps += 1
        except ConnectionError as error:
            killed = self.load.kills[self.server] != kills or self.server in self.load.down
            require(killed, f"a running server closed a connection: {error}")


class Load(contextlib.ExitStack):
    """Runs clients of each workload, spread over the servers, and checks the workloads at its end.

    No client may get an error. Only a client whose own server is killed may lose its connection.
    """

    def __init__(self, ports: Sequence[int], workloads: Sequence[Workload], clients_each: int,
                 pause_s: float = 0, connect: Callable[[int], Connection] = Connection) -> None:
        super().__init__()
        self.ports = ports
        self.workloads = workloads
        self.pause_s = pause_s
        self.connect = connect
        self.stopping = threading.Event()
        self.failures: list[Exception] = []
        self.down: set[int] = set()
        self.kills = [0] * len(ports)
        self.clients = [Client(self, workload, index, server % len(ports))
                        for server, (workload, index)
                        in enumerate(itertools.product(workloads, range(clients_each)))]

    def __enter__(self) -> "Load":
        with Connection(self.ports[0]) as connection:
            for workload in self.workloads:
                workload.prepare(connection)
        for client in self.clients:
            client.start()
        self.push(self.finish)
        return self

    def finish(self, failure: object, *_: object) -> None:
        self.stopping.set()
        if failure:
            return
        for client in self.clients:
            client.join()
        self.raise_failure()
        with self.connect(self.ports[0]) as connection:
            for workload in self.workloads:
                workload.finish(connection)

    def raise_failure(self) -> None:
        if self.failures:
            raise self.failures[0]

    def expect_kill(self, server: int) -> None:
        self.down.add(server)
        self.kills[server] += 1

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        fixture.wait_for(what, lambda: self.failures or condition())
        self.raise_failure()

    def wait_for_steps(self, count: int) -> None:
        """Waits until every client of a running server has made that many more steps."""
        goals = {one: one.steps + count for one in self.clients if one.server not in self.down}
        self.wait_for("every client to make progress",
                      lambda: all(client.steps >= goal for client, goal in goals.items()))
