#!/usr/bin/python3
"""Three servers of the smallest size run all workloads while their disks fill and empty.

In each cycle, another program also takes all free space for a while. No server may exceed its
memory, use up its disk or stop, and the kernel may kill no script's process. Small gets must stay
fast, and every workload must succeed again.
"""

import argparse
import itertools
import multiprocessing
import threading
import time
from pathlib import Path

import fixture
import kv739
import workloads
from fixture import check
from small_servers import SmallServers

MEMORY_MIB = 256
DISK_MIB = 2048
REPORTED_FREE_MIB = 64
FILL_TIMEOUT_S = DISK_MIB // 2  # servers may slow large writes to 2 MB/s
FULL_SECONDS = 60
TAKEN_SECONDS = 30
MAX_P99_MS = 100


class Soak:
    def __init__(self, cluster):
        self.cluster = cluster
        self.least_free_mib = DISK_MIB
        self.peak_mib = 0
        self.ran_out = False
        self.latencies = multiprocessing.RawArray("l", 30_000)
        self.successes = {one: multiprocessing.RawValue("l") for one in workloads.ROUNDS}
        config = str(cluster.config)
        jobs = [(workloads.small_gets, (config, self.latencies))]
        jobs += [(workloads.repeat, (one, config, count)) for one, count in self.successes.items()]
        self.workers = [multiprocessing.Process(target=job, args=args) for job, args in jobs]
        for worker in self.workers:
            worker.start()
            cluster.callback(worker.kill)
        self.client = cluster.enter_context(kv739.connect(config, timeout=10))

    def check_processes(self):
        for server in self.cluster.servers.values():
            server.check_running()
        # A server survives that and starts another process, and the workloads retry.
        check(self.cluster.oom_kills() == 0, "out of memory: the kernel killed a script's process")

    def wait_for(self, what, condition, timeout_s=300):
        def checked():
            self.check_processes()
            check(all(worker.is_alive() for worker in self.workers), "a workload has failed")
            if (free := self.cluster.free_mib()) < self.least_free_mib:
                self.least_free_mib = free
                if free < REPORTED_FREE_MIB:
                    print(self.cluster.describe_disks(), flush=True)
            # A compaction may use all the free space, but not the ballast.
            self.ran_out |= free == 0 and self.cluster.ballast_bytes() == 0
            self.peak_mib = max(self.peak_mib, self.cluster.memory_mib())
            return condition()
        fixture.wait_for(what, checked, timeout_s)

    def fill(self, numbers, full, stop):
        while not stop.is_set():
            try:
                self.client.set(f"fill/{next(numbers)}", workloads.LARGEST)
            except kv739.Error as error:
                if "the disk is full" in str(error):
                    full.set()

    def cycle(self):
        numbers, full, stop = itertools.count(), threading.Event(), threading.Event()
        writers = [threading.Thread(target=self.fill, args=(numbers, full, stop), daemon=True)
                   for _ in range(4)]
        for writer in writers:
            writer.start()
        self.wait_for("full disks", full.is_set, FILL_TIMEOUT_S)
        renewals = self.successes[workloads.renewals]
        least, end = renewals.value + 2, time.monotonic() + FULL_SECONDS
        self.wait_for("renewals", lambda: renewals.value >= least and time.monotonic() > end)
        stop.set()
        self.wait_for("the writers", lambda: not any(writer.is_alive() for writer in writers))
        deletion = self.cluster.spawn(["kv739", "del", "--prefix", "fill/", "--yes"])
        self.wait_for("deletes", lambda: deletion.poll() is not None)
        check(deletion.returncode == 0, deletion.output())
        deleted = time.monotonic()
        self.wait_for("free space", lambda: self.cluster.free_mib() > DISK_MIB // 4)
        print(f"space was free {time.monotonic() - deleted:.0f} s after the deletes", flush=True)
        self.take_all_space()
        self.wait_for_rounds()

    def take_all_space(self):
        end = time.monotonic() + TAKEN_SECONDS
        while time.monotonic() < end:
            self.cluster.leave_free(0)
            check(self.client.get("small") == b"value", "a get has failed")
            time.sleep(0.2)
        self.cluster.return_space()

    def wait_for_rounds(self):
        before = {one: count.value for one, count in self.successes.items()}
        for one, count in self.successes.items():
            self.wait_for(one.__name__, lambda one=one, count=count: count.value > before[one])

    def latency_ms(self, quantile):
        totals = list(itertools.accumulate(self.latencies))
        return next(ms for ms, total in enumerate(totals, 1) if total >= totals[-1] * quantile)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--minutes", type=float, default=20)
    options = parser.parse_args()
    with SmallServers(options.build, MEMORY_MIB, DISK_MIB) as cluster:
        cluster.start()
        cluster.kv739("put", "small", "value")
        cluster.kv739("namespace", "add", "cache", "--prefix", "cache/", "--sorted", "--wait")
        backup = cluster.spawn(["kv739", "backup", "follow", "backup", "--prefix", "config/"])
        soak = Soak(cluster)
        start = time.monotonic()
        soak.wait_for_rounds()
        while time.monotonic() < start + 60 * options.minutes:
            soak.cycle()
            print(f"after {time.monotonic() - start:.0f} s: peak {soak.peak_mib} MiB, "
                  f"least free {soak.least_free_mib} MiB, {sum(soak.latencies)} gets, "
                  f"p99 {soak.latency_ms(0.99)} ms, slowest {soak.latency_ms(1)} ms", flush=True)
        backup.check_running()
        soak.check_processes()
        check(soak.peak_mib <= MEMORY_MIB, "a server has exceeded its memory limit")
        check(not soak.ran_out, "a server has used up its reserve")
        check(soak.latency_ms(0.99) <= MAX_P99_MS, "small gets are too slow")


if __name__ == "__main__":
    main()
