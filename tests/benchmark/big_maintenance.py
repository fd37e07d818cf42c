#!/usr/bin/python3
"""Maintains a cluster whose data is far larger than its memory, while a client writes steadily.

It fills three servers, and then makes a backup, replaces a disk, moves half of the slots to three
other servers, and restarts each server. It fails if an operation fails, or if a group elects a
leader other than for a restart. Needs root for the memory limit, and about 9 times --gigabytes of
disk space in TMPDIR.
"""

import argparse
import re
import shutil
import sys
import threading
from pathlib import Path

sys.dont_write_bytecode = True

from big_data_systems import Kv739, errors, now, prepare, until, write  # noqa: E402

CGROUPS = Path("/sys/fs/cgroup")
VALUE_BYTES = 1000
GROUPS = ((0, 1, 2), (5, 6, 7))
DATA = shutil.ignore_patterns("data*")


class LimitedServers(Kv739):
    """Each server has a control group, whose limit includes its page cache."""

    def __init__(self, memory_mib):
        super().__init__(two=True)
        own = dict(re.findall(r":(.*):/(.*)", Path("/proc/self/cgroup").read_text()))
        parent, limit = ((CGROUPS / "memory" / own["memory"], "memory.limit_in_bytes")
                         if "memory" in own else (CGROUPS / own[""], "memory.max"))
        self.cgroups = [parent / f"{Path(self.home).name}-{n}" for n in range(self.count)]
        for cgroup in self.cgroups:
            cgroup.mkdir()
            self.callback(cgroup.rmdir)
            (cgroup / limit).write_text(str(memory_mib << 20))

    def spawn(self, n, *arguments):
        enter = 'echo $$ >"$0/cgroup.procs" && exec "$@"'
        super().spawn(n, "sh", "-c", enter, self.cgroups[n], *arguments)

    def terms(self):
        return sum(max(self.metric(n, "raft_term") for n in group) for group in GROUPS)

    def await_health(self):
        until(lambda: self.kv739("status", check=False).returncode == 0, "health", pause=1)

    def make_backup(self):
        self.kv739("backup", "create", f"{self.home}/backup")
        shutil.rmtree(f"{self.home}/backup")
        return 0

    def replace_disk(self):
        leader = self.leader()
        n, index = (leader + 1) % 3, self.metric(leader, "kv739_applied_index")
        self.lose_disk(n)
        self.start(n)
        until(lambda: self.metric(n, "kv739_applied_index") >= index, "the new disk", pause=1)
        self.await_health()
        return 0

    def move_half(self):
        self.kv739("--timeout", 3_600_000, "move", "0-2047", 1)
        return 0

    def restart_each(self):
        """Like the other steps, returns the number of elections that it has planned."""
        handovers = 0
        for group in GROUPS:
            for n in group:
                handovers += n == max(group, key=lambda m: self.metric(m, "raft_state"))
                assert self.stop(n) == 0
                self.start(n)
                until(lambda: self.metric(n, "kv739_applied_index") > 0, "the restart")
                self.await_health()
        return handovers


def beside_writes(servers, step, keys, rate):
    """Prints the step's row, and returns whether it was harmless."""
    done, runs = threading.Event(), []

    def write_steadily():
        while not done.is_set():
            runs.append(servers.bench("--workload", "put", "--keys", keys, "--value-size",
                                      VALUE_BYTES, "--rate", rate, "--seconds", 5)())

    terms, begin = servers.terms(), now()
    writer = threading.Thread(target=write_steadily)
    writer.start()
    try:
        planned = step()
        seconds = now() - begin
        assert writer.is_alive(), "the writer has failed"
    finally:
        done.set()
        writer.join()
    unplanned = servers.terms() - terms - planned
    failed = sum(run["errors"] for run in runs)
    print(f"| {step.__name__} | {seconds:.0f} | {sum(run['ops'] for run in runs):,} | {failed} | "
          f"{max(run['p99_ms'] for run in runs):.0f} | {unplanned:.0f} |", flush=True)
    return failed == 0 and unplanned <= 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=Path("build/release"))
    parser.add_argument("--gigabytes", type=float, default=5, help="on each replica")
    parser.add_argument("--memory-mib", type=int, default=1024, help="of each server")
    parser.add_argument("--rate", type=int, default=1000, help="puts per second")
    options = parser.parse_args()
    prepare(options.build)
    keys = int(options.gigabytes * 1e9 / (VALUE_BYTES + 16))
    with LimitedServers(options.memory_mib) as servers:
        servers.open()
        begin = now()
        write(servers.port, VALUE_BYTES, range(keys))
        print(f"Loaded {keys:,} keys in {now() - begin:.0f} s, with {errors.total()} retries.\n")
        print("| step | s | puts | failed | highest p99 of 5 s, in ms | unplanned elections |")
        print("|---" * 6 + "|", flush=True)
        steps = (servers.make_backup, servers.replace_disk, servers.move_half, servers.restart_each)
        harmless = [beside_writes(servers, step, keys, options.rate) for step in steps]
        if not all(harmless):
            logs = shutil.copytree(servers.home, f"{servers.home}-logs", ignore=DATA)
            print(f"The servers' logs are in {logs}.")
    return 0 if all(harmless) else 1


if __name__ == "__main__":
    sys.exit(main())
