"""Clusters of kv739 and of Valkey for the benchmarks with large data, and a client to fill them."""

import collections
import contextlib
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))

import fixture  # noqa: E402
import resp  # noqa: E402

TICK = os.sysconf("SC_CLK_TCK")
errors = collections.Counter()  # Writes that failed and were sent again.
now = time.monotonic


def prepare(build):
    """Takes the programs from this build, and a private network for their fixed ports."""
    fixture.enter_private_network(required=True)
    build = build.resolve()
    os.environ["PATH"] = (f"{build}/server:{build}/client/command:{fixture.ROOT}/.local/tools:"
                          + os.environ["PATH"])


def until(condition, what, seconds=1800, pause=0.1):
    deadline = now() + seconds
    while now() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(pause)
    raise OSError(f"waited {seconds} s for {what}")


def read(path):
    with open(path) as file:
        return file.read()


def text_of(reply):
    if isinstance(reply, list):
        return [text_of(item) for item in reply]
    return reply.decode() if isinstance(reply, bytes) else getattr(reply, "text", reply)


def ask(port, *words):
    with resp.Connection(port) as connection:
        return text_of(connection.call(*words))


class Processes(contextlib.ExitStack):
    def __init__(self, home=None):
        super().__init__()
        self.home = home or self.enter_context(tempfile.TemporaryDirectory(prefix="big-data-"))
        self.running = {}

    def spawn(self, n, *arguments):
        with open(f"{self.home}/log{n}", "ab") as log:
            self.running[n] = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *arguments],
                cwd=self.home,
                stdout=log,
                stderr=log,
                env={**os.environ, "KV739_RUN_DIR": self.home},
            )
        self.callback(self.running[n].wait)
        self.callback(self.running[n].kill)

    def stop(self, n, number=signal.SIGTERM):
        self.running[n].send_signal(number)
        return self.running.pop(n).wait()

    def lose_disk(self, n):
        self.stop(n, signal.SIGKILL)
        shutil.rmtree(f"{self.home}/data{n}")

    def usage(self):
        """CPU seconds and bytes written of each process, and the times of each thread."""
        cpu, written, threads = collections.Counter(), collections.Counter(), {}
        for n, process in self.running.items():
            with contextlib.suppress(OSError):
                pid = process.pid
                cpu[pid] = (
                    sum(map(int, read(f"/proc/{pid}/stat").rsplit(")", 1)[1].split()[11:15])) / TICK
                )
                written[pid] = int(read(f"/proc/{pid}/io").split("\nwrite_bytes:")[1].split()[0])
                for task in os.listdir(f"/proc/{pid}/task"):
                    ran, waited = read(f"/proc/{pid}/task/{task}/schedstat").split()[:2]
                    threads[task] = (
                        read(f"/proc/{pid}/task/{task}/comm").strip(),
                        int(ran) / 1e9,
                        int(waited) / 1e9,
                    )
        return cpu, written, threads

    def settle(self):
        """Until flushes, compactions and rewrites have ended."""

        def quiet():
            before = self.usage()
            time.sleep(1)
            after = self.usage()
            return (
                sum((after[0] - before[0]).values()) < 0.1
                and sum((after[1] - before[1]).values()) < 2e6
                and not self.rewrites()
            )

        with contextlib.suppress(OSError):
            until(quiet, "quiet", 60, 0)

    def rewrites(self):
        return False

    def space(self, n):
        return int(
            subprocess.run(
                ["du", "-sB1", f"{self.home}/data{n}"], capture_output=True
            ).stdout.split()[0]
        )


class Kv739(Processes):
    """Three servers with one group, or six with `two` groups. Group 0 has all slots."""

    def __init__(self, two, home=None, groups_per_five=1, settings=None):
        super().__init__(home)
        self.settings = settings
        self.groups_per_five = groups_per_five
        self.count = 10 if two else 3
        self.filled = os.path.exists(f"{self.home}/data0")

    def start(self, n):
        self.spawn(
            n,
            "kv739d",
            "--cluster",
            "cluster.conf",
            "--listen",
            f"127.0.0.1:{50051 + n}",
            "--data",
            f"data{n}",
            "--settings",
            "settings.yaml",
        )

    def open(self):
        with open(f"{self.home}/settings.yaml", "w") as out:
            out.write(read(self.settings) if self.settings else "{}\n")
        with open(f"{self.home}/cluster.conf", "w") as out:
            out.write(f"groups_per_five={self.groups_per_five}\n")
            out.writelines(
                f"127.0.0.1:{50051 + n} resp={6379 + n} metrics={9090 + n}\n"
                for n in range(self.count)
            )
        for n in range(self.count):
            if not self.filled or os.path.exists(f"{self.home}/data{n}"):
                self.start(n)
        until(lambda: self.kv739("status", check=False).returncode == 0, "kv739", pause=0.5)
        if self.count == 10 and not self.filled:
            self.kv739("rebalance", "pause")
            self.kv739("member", "remove", *(f"127.0.0.1:{50051 + n}" for n in (3, 4, 8, 9)))
            for n in (3, 4, 8, 9):
                self.lose_disk(n)
            self.kv739("move", "0-4095", "0")
        self.settle()
        return self

    def command(self, *arguments):
        return [
            "kv739",
            "-c",
            "127.0.0.1:50051,127.0.0.1:50052,127.0.0.1:50053",
            *map(str, arguments),
        ]

    def kv739(self, *arguments, check=True):
        done = subprocess.run(
            self.command(*arguments), cwd=self.home, capture_output=True, text=True
        )
        assert not check or done.returncode == 0, (
            arguments[:3],
            done.stdout[-500:],
            done.stderr[-500:],
        )
        return done

    def bench(self, *arguments):
        """Starts it, and returns a function that waits for its figures."""
        process = subprocess.Popen(
            self.command("bench", "--warmup", 1, "--mode", "async", *arguments, "--json"),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        self.callback(process.kill)

        def figures():
            output, errors = process.communicate()
            assert output, errors
            return json.loads(output)

        return figures

    def metric(self, n, name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return sum(
            float(line.split()[-1])
            for line in opener.open(f"http://127.0.0.1:{9090 + n}/metrics")
            .read()
            .decode()
            .splitlines()
            if line.split("{")[0].split(" ")[0] == name
        )

    def leader(self):
        return max(range(3), key=lambda n: self.metric(n, "raft_state"))

    @property
    def port(self):
        return 6379 + self.leader()


class Valkey(Processes):
    """A cluster of two shards, nodes 0 to 2 and 3 to 5. The first has all slots."""

    port = 7000

    def start(self, n):
        os.mkdir(f"{self.home}/data{n}")
        self.spawn(
            n,
            "valkey-server",
            "--bind",
            "127.0.0.1",
            "--port",
            str(7000 + n),
            "--dir",
            f"data{n}",
            "--save",
            "",
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
            "--repl-diskless-sync-delay",
            "0",
            "--cluster-enabled",
            "yes",
            "--cluster-config-file",
            f"{self.home}/nodes{n}.conf",
            "--cluster-node-timeout",
            "120000",
            "--cluster-allow-replica-migration",
            "no",
            "--client-output-buffer-limit",
            "replica 0 0 0",
        )
        until(lambda: ask(7000 + n, "PING"), "Valkey")

    def open(self):
        fixture.check(shutil.which("valkey-server"), "no valkey-server: ./run install compare")
        for n in range(6):
            self.start(n)
        self.ids = [ask(7000 + n, "CLUSTER", "MYID") for n in range(6)]
        ask(7000, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for n in range(6):
            for other in range(n):
                ask(7000 + n, "CLUSTER", "MEET", "127.0.0.1", 7000 + other)
        for n in (1, 2, 4, 5):
            until(
                lambda: ask(7000 + n, "CLUSTER", "REPLICATE", self.ids[n // 3 * 3]) == "OK",
                "a replica",
            )
        until(
            lambda: all("cluster_state:ok" in ask(7000 + n, "CLUSTER", "INFO") for n in range(6))
            and all(
                ask(port, "INFO", "replication").count("state=online") == 2 for port in (7000, 7003)
            ),
            "Valkey",
        )
        return self

    def rewrites(self):
        return any("_in_progress:1" in ask(7000 + n, "INFO", "persistence") for n in self.running)

    def sizes(self):
        return [ask(7000 + n, "DBSIZE") for n in range(6)]

    def move(self, source, target, slots):
        reply = ask(
            7000 + source,
            "CLUSTER",
            "MIGRATESLOTS",
            "SLOTSRANGE",
            0,
            slots - 1,
            "NODE",
            self.ids[target],
        )
        assert reply == "OK", reply

        def ended():
            job = ask(7000 + source, "CLUSTER", "GETSLOTMIGRATIONS")[0]
            job = dict(zip(job[::2], job[1::2]))
            assert job["state"] not in ("failed", "cancelled"), job
            return job["state"] == "success" and len(set(self.sizes()[target : target + 3])) == 1

        until(ended, "Valkey's migration")


def write(port, size, numbers, batch=500, rate=None, stop=None, name=b"bench%011d"):
    """Sets these keys to random bytes, with two batches in flight. Returns each batch's seconds."""
    times, sent, again = [], collections.deque(), []
    form = b"*3\r\n$3\r\nSET\r\n$%d\r\n" % len(name % 0) + name + b"\r\n$%d\r\n" % size + b"%s\r\n"
    noise, numbers, begin = os.urandom(32 << 20), iter(numbers), now()
    with resp.Connection(port) as client:

        def receive():
            keys, since = sent.popleft()
            for key in keys:
                if (reply := client.input.readline()) != b"+OK\r\n":
                    errors[reply.split(b" ")[0].decode()] += 1
                    assert reply.startswith(b"-") and errors.total() < 100_000, reply
                    again.append(key)
            times.append(now() - since)

        while not (stop and stop()) and (keys := [n for _, n in zip(range(batch), numbers)]):
            at = random.randrange(len(noise) - batch * size)
            data = b"".join(
                form % (n, noise[at + i * size : at + (i + 1) * size]) for i, n in enumerate(keys)
            )
            sent.append((keys, now()))
            client.send(data)
            if rate or len(sent) == 2:
                receive()
            if rate:
                time.sleep(max(0, begin + len(times) * batch / rate - now()))
        while sent:
            receive()
    return sorted(times + (write(port, size, again, batch, name=name) if again else []))
