#!/usr/bin/python3
"""Counts the jobs that Sidekiq and BullMQ lose while servers are killed.

kv739 is behind haproxy, and the queue's slot moves after each kill. Valkey has four replicas, three
sentinels and `appendfsync always`. Each kill hits the queue's leader or the primary, which restarts
after the failover. A backup of kv739 is taken under the load, and restored and checked at the end.
Needs `./run install redis_clients compare`. Fails if kv739 loses a job.
"""

import argparse
import collections
import contextlib
import itertools
import json
import re
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import fixture
import resp
import servers
from fixture import wait_for
from stored_collections import contents

LOAD = Path(__file__).resolve().parent / "clients/load"
# Longer than kv739 holds an element, and than BullMQ takes to notice a stalled job.
SILENCE_S = 75

# The options of a client, and a function that causes one failover.
Store = tuple[dict[str, Any], Callable[[], None]]


@contextlib.contextmanager
def kv739(build: Path, key: str) -> Iterator[Store]:
    with fixture.Cluster(build) as cluster:
        cluster.configure(5, 3, redis=True)
        cluster.settings.write_text(servers.SMALL_STORAGE)
        cluster.start()
        (port,) = cluster.reserve_ports(1)
        (cluster.home / "haproxy.cfg").write_text(
            f"listen redis\n mode tcp\n bind 127.0.0.1:{port}\n balance roundrobin\n"
            " timeout connect 2s\n timeout client 1h\n timeout server 1h\n option redispatch 1\n"
            + "".join(f" server s{one} 127.0.0.1:{one}\n" for one in cluster.redis_ports))
        cluster.spawn(["haproxy", "-f", "haproxy.cfg"]).wait_for_redis(port)

        failovers = itertools.count()

        def fail_over() -> None:
            if next(failovers) == 1:
                cluster.kv739("backup", "create", "saved")
            place = json.loads(cluster.kv739("--json", "ring", key).stdout)
            cluster.kill(cluster.leaders().get(place["group"], 0))
            cluster.start()
            cluster.kv739("move", str(place["slot"]), str((place["group"] + 1) % 3))
        yield {"host": "127.0.0.1", "port": port}, fail_over
        cluster.kv739("restore", "saved", "--replace")
        with resp.Connection(port) as connection:
            print("restored jobs:", check_restored(connection))


def check_restored(client: resp.Connection) -> int:
    """Reads every collection whole. Each of BullMQ's jobs must be in exactly one state."""
    found = contents(client, "*")
    for key, (elements, _) in found.items():
        fixture.check(not isinstance(elements, resp.Error), (key, elements))
    jobs = [match[1] for key in found if (match := re.fullmatch(rb"bull:{jobs}:(n\d+)", key))]
    states = [job for state in ("wait", "active")
              for job in client.call("LRANGE", f"bull:{{jobs}}:{state}", 0, -1)]
    fixture.check(sorted(jobs) == sorted(states), set(jobs) ^ set(states))
    return len(jobs) + int(client.call("LLEN", "queue:default"))


@contextlib.contextmanager
def sentinel() -> Iterator[Store]:
    with fixture.Sandbox() as sandbox:
        ports = sandbox.reserve_ports(8)
        processes: dict[int, fixture.Process] = {}

        def start(port: int, settings: str, *flags: str) -> None:
            home = sandbox.home / str(port)
            home.mkdir(exist_ok=True)
            (home / "conf").write_text(f"bind 127.0.0.1\nport {port}\ndir {home}\n{settings}")
            processes[port] = sandbox.spawn([servers.VALKEY, home / "conf", *flags])
            processes[port].wait_for_redis(port)

        def start_server(port: int, of: int) -> None:
            start(port, "appendonly yes\nappendfsync always\nrepl-diskless-sync-delay 0\n"
                  + (f"replicaof 127.0.0.1 {of}\n" if of != port else ""))

        def call(port: int, *words: str) -> resp.Reply:
            with resp.Connection(port) as connection:
                return connection.call(*words)

        def primary() -> int:
            return int(call(ports[5], "SENTINEL", "get-master-addr-by-name", "jobs")[1])

        def wait_for_replicas() -> None:
            wait_for("four replicas",
                     lambda: call(primary(), "INFO", "replication").count(b"state=online") == 4)

        def fail_over() -> None:
            old = primary()
            processes[old].kill_with_children()
            wait_for("a new primary", lambda: primary() != old)
            start_server(old, primary())
            wait_for_replicas()

        for port in ports[:5]:
            start_server(port, ports[0])
        for port in ports[5:]:
            start(port, f"sentinel monitor jobs 127.0.0.1 {ports[0]} 2\n"
                  "sentinel down-after-milliseconds jobs 1000\nsentinel parallel-syncs jobs 4\n"
                  "sentinel failover-timeout jobs 5000\n", "--sentinel")
        wait_for_replicas()
        wait_for("the sentinels",
                 lambda: all(b"slaves=4,sentinels=3" in call(one, "INFO") for one in ports[5:]))
        yield {"name": "jobs", "url": "redis://jobs",
               "sentinels": [{"host": "127.0.0.1", "port": one} for one in ports[5:]]}, fail_over


def reported(*processes: fixture.Process) -> collections.Counter[str]:
    text = "".join(process.output() for process in processes)
    return collections.Counter(re.findall(r"^job (\d+)\n", text, re.M))


def run(program: str, store: Store, jobs: int, kills: int) -> dict[str, int]:
    connection, fail_over = store
    with fixture.Sandbox() as sandbox:
        options = json.dumps(connection)
        add: fixture.Command = ["ruby", LOAD / "sidekiq.rb", str(jobs)]
        work: fixture.Command = ["sidekiq", "--require", LOAD / "sidekiq.rb", "--concurrency", "25"]
        if program == "bullmq":
            (sandbox.home / "node_modules").symlink_to(
                fixture.ROOT / ".local/redis-clients/node_modules")
            script = shutil.copy(LOAD / "bullmq.mjs", sandbox.home)
            add, work = (["node", script, role, options, str(jobs)] for role in ("add", "work"))
        start = time.monotonic()
        producer, *workers = (sandbox.spawn(command, CONNECTION=options)
                              for command in (add, work, work))
        killed, count, progress_at = 0, 0, start
        while count < jobs and time.monotonic() < progress_at + SILENCE_S:
            time.sleep(0.5)
            if count < (count := len(reported(*workers))):
                progress_at = time.monotonic()
            if killed < kills and count > jobs * (killed + 1) // (kills + 1):
                fail_over()
                killed += 1
        added, runs = reported(producer), reported(*workers)
        fixture.check(len(added) == jobs, f"only {len(added)} jobs were added")
        return {"kills": killed, "lost": len(added.keys() - runs.keys()),
                "repeated": runs.total() - len(runs), "seconds": round(progress_at - start)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--jobs", type=int, default=100_000)
    parser.add_argument("--kills", type=int, default=5)
    parser.add_argument("--programs", nargs="+", default=["sidekiq", "bullmq"])
    parser.add_argument("--stores", nargs="+", default=["kv739", "sentinel"])
    options = parser.parse_args()
    fixture.enter_private_network()
    for program in options.programs:
        key = "queue:default" if program == "sidekiq" else "{jobs}"
        for name in options.stores:
            with kv739(options.build, key) if name == "kv739" else sentinel() as store:
                result = run(program, store, options.jobs, options.kills)
            print(program, name, result, flush=True)
            if name == "kv739" and result["lost"] > 0:
                sys.exit("kv739 has lost jobs")


if __name__ == "__main__":
    main()
