#!/usr/bin/python3
"""Three servers on small ext4 disks keep serving reads while those are full.

Programs remove large values from a full disk in five ways. Another program then takes every free
byte, and the servers are killed and started again without any. No server may stop, and writes
must resume by themselves each time.
"""

import argparse
import concurrent.futures
import contextlib
import os
import time
from pathlib import Path

import fixture
import kv739
import resp
from fixture import check, wait_for
from kv739 import Operation
from small_servers import SmallServers
from workloads import Rejected

VALUE = os.urandom(1_000_000)
KEYS = [f"large/{n}" for n in range(200)]
RESERVE_MIB = 64
SETTINGS = f"""storage.disk_reserve_bytes: {RESERVE_MIB}MiB
storage.write_buffer_bytes: 16MiB
storage.wal_segment_bytes: 16MiB
snapshot.log_bytes: 64MiB
"""


def works(call):
    with contextlib.suppress(kv739.Error, Rejected):
        call()
        return True
    return False


def read(cluster, client):
    for server in cluster.servers.values():
        server.check_running()
        check("restarting the process" not in server.output(), server.output())
    check(client.get("canary", timeout=10) == b"alive", "a read has failed")


def await_writes(cluster, client):
    wait_for("writes", lambda: works(lambda: client.set("probe", "x", timeout=3)), 120)
    cluster.wait_until_ready()


def retry(call):
    wait_for("a removal", lambda: works(call), 300)


def redis(*command):
    with resp.Connection(6379) as connection:
        if isinstance(reply := connection.call(*command), resp.Error):
            raise Rejected(reply)
    return reply


def set_keys(client, key):
    client.set(key, VALUE)


def push_elements(_client, _key):
    redis("RPUSH", "list", VALUE)


def free_space(cluster, client, store, remove):
    """Fills the disks, and lets four programs call `remove` with a quarter of the keys each."""
    for key in KEYS:
        wait_for(key, lambda key=key: works(lambda: store(client, key)))
    cluster.kv739("compact")

    def is_rejected(_):
        time.sleep(0.1)
        return not works(lambda: client.set("probe", "x", timeout=0.1))

    # A full server first gives up its old WAL, and the other program takes that space too.
    def is_full():
        cluster.leave_free(RESERVE_MIB * 3 // 4)
        return all(map(is_rejected, range(30)))
    wait_for("full disks", is_full)

    def program(keys):
        with kv739.connect(str(cluster.config), timeout=5) as own:
            remove(own, keys)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        programs = [pool.submit(program, KEYS[n::4]) for n in range(4)]
        while concurrent.futures.wait(programs, timeout=0.1).not_done:
            read(cluster, client)
            check(cluster.free_mib() > 0, cluster.describe_disks())
        for ended in programs:
            ended.result()
    await_writes(cluster, client)
    wait_for("no keys", lambda: client.count_range(prefix="l") == 0)
    cluster.return_space()
    cluster.kv739("compact")


def delete_in_batches(cluster, client):
    free_space(cluster, client, set_keys,
               lambda own, keys: retry(lambda: own.batch([*map(Operation.delete, keys)])))


def delete_in_transactions(cluster, client):
    free_space(cluster, client, set_keys,
               lambda own, keys: retry(lambda: own.transaction(then=map(Operation.delete, keys))))


def delete_through_redis(cluster, client):
    free_space(cluster, client, set_keys, lambda _, keys: retry(lambda: redis("DEL", *keys)))


def pop_and_trim(cluster, client):
    def remove(_, keys):
        for _ in keys[::2]:
            retry(lambda: redis("LPOP", "list"))
        retry(lambda: redis("LTRIM", "list", len(keys), -1))
    free_space(cluster, client, push_elements, remove)


def renew_and_expire_under_a_watch(cluster, client):
    def remove(own, keys):
        with own.watch(prefix="large/", relist=True):
            for key in keys:
                retry(lambda key=key: own.touch(key, 1))
    free_space(cluster, client, set_keys, remove)


def lose_all_space(cluster, client):
    client.set("lease", "x", ttl=3600)
    end = time.monotonic() + 25
    while time.monotonic() < end:
        cluster.leave_free(0)
        works(lambda: client.touch("lease", 3600, timeout=0.5))
        read(cluster, client)
    cluster.return_space()
    await_writes(cluster, client)


def restart_without_space(cluster, client):
    for _ in range(3):
        cluster.leave_free(0)
        cluster.kill(*cluster.addresses)
        cluster.leave_free(0)
        for address in cluster.addresses:
            cluster.launch(address)
        wait_for("a read", lambda: works(lambda: read(cluster, client)), 30)
    cluster.return_space()
    await_writes(cluster, client)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    with SmallServers(parser.parse_args().build, memory_mib=1024, disk_mib=700) as cluster:
        cluster.settings.write_text(SETTINGS)
        cluster.start()
        client = cluster.enter_context(kv739.connect(str(cluster.config), timeout=10))
        client.set("canary", "alive")
        for case in (delete_in_batches, delete_in_transactions, delete_through_redis, pop_and_trim,
                     renew_and_expire_under_a_watch, lose_all_space, restart_without_space):
            start = time.monotonic()
            case(cluster, client)
            print(f"{case.__name__}: {time.monotonic() - start:.0f} s", flush=True)


if __name__ == "__main__":
    main()
