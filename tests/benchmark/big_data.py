#!/usr/bin/python3
"""Measures what takes long with much data, on a group of three servers with incompressible values.

Each row is compared in the same run with Valkey (three nodes for each shard, `appendfsync always`)
or with a limit. A ratio of 1 is as good as the other side, and a higher one is better.

  load       SET of new keys, beside Valkey
  overwrite  SET of random keys, beside kv739's own load
  get        random gets, beside gets of cached keys
  resync     a server with an empty disk, beside Valkey
  move       half of the slots, beside MIGRATESLOTS
  move_busy  an eighth of the slots, while both systems serve 500 SET/s
  backup     beside one synced copy of the bytes
  restore    beside three synced copies; so is `import`
  mixed      small puts beside puts of 256 KiB: in one group, beside SET, and in another group

The ratios are ROW.time, ROW.cpu and ROW.disk; move_busy.idle; ROW.ahead for mixed, mixed_redis and
mixed_groups; and ROW.load, the CPU time of the load divided by that of backup, restore or import.
With `--at-least move.cpu=1,...`, the run fails if one is lower. On a busy machine, do not trust
ROW.time. "Busiest thread" is the share of the time in which that thread ran or waited for a core.
If it is low, the row waited for the disk, a timer or a pacing rule.

Needs `./run install compare`, and 3 GB plus 20 times --gigabytes of disk space in TMPDIR.
"""

import argparse
import base64
import collections
import contextlib
import itertools
import json
import os
import random
import resource
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.dont_write_bytecode = True

from big_data_systems import Kv739, Valkey, ask, errors, now, prepare, until, write  # noqa: E402

ROWS = "load,overwrite,get,resync,backup,move,move_busy,mixed,restore,import"
ratios = {}


def children_usage():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime, usage.ru_oublock * 512


def measure(name, system, size, work, command=False):
    """Seconds, CPU seconds and bytes written for each GB; with `command`, also the command's."""
    errors.clear()
    before, own, begin = system.usage(), children_usage(), now()
    size = work() or size
    seconds, threads = now() - begin, system.usage()[2]
    own = [after - first if command else 0 for first, after in zip(own, children_usage())]
    system.settle()
    after = system.usage()
    if options.times:
        with open(options.times, "a") as out:
            each = (
                f"{n}:{after[0][p.pid] - before[0][p.pid]:.1f}" for n, p in system.running.items()
            )
            print(
                name,
                type(system).__name__,
                f"{begin:.3f},{now():.3f}",
                f"{seconds:.1f}",
                *each,
                file=out,
            )
    busy, by_name = {}, collections.Counter()
    for task, (thread, ran, waited) in threads.items():
        _, ran_before, waited_before = before[2].get(task, (0, 0, 0))
        busy[task] = (ran + waited - ran_before - waited_before) / seconds, thread
    for task, (thread, ran, _) in after[2].items():
        by_name[thread.rstrip("0123456789-")] += ran - before[2].get(task, (0, 0, 0))[1]
    by_name["the command"] = own[0]
    cpu, written = (sum((after[n] - before[n]).values()) + own[n] for n in (0, 1))
    return {
        "time": seconds / size * 1e9,
        "cpu": cpu / size * 1e9,
        "disk": written / size,
        "note": (
            "busiest thread {1} {0:.0%}; CPU: ".format(*max(busy.values()))
            + ", ".join(
                f"{thread} {ran / cpu:.0%}"
                for thread, ran in by_name.most_common(3)
                if ran > cpu / 50
            )
            + "".join(f"; {count} writes failed with {error}" for error, count in errors.items())
        ),
    }


def synced_copy(home, size):
    """The limit: the same bytes are read from the page cache, written and synced."""
    block = os.urandom(1 << 20)
    with open(f"{home}/original", "wb") as out:
        for _ in range(size >> 20):
            out.write(block)
        os.fsync(out.fileno())
    begin, cpu = now(), children_usage()[0]
    subprocess.run(
        ["dd", "if=original", "of=copy", "bs=1M", "conv=fsync", "status=none"], cwd=home, check=True
    )
    figures = {
        "time": (now() - begin) / size * 1e9,
        "cpu": (children_usage()[0] - cpu) / size * 1e9,
        "disk": 1,
    }
    os.remove(f"{home}/original")
    os.remove(f"{home}/copy")
    return figures


def report(row, ours, other, theirs, note="", loaded=None):
    cells = []
    # The CPU time of a copy varies fourfold with the state of the host. The load's is steadier.
    if loaded:
        ratios[f"{row}.load"] = loaded["cpu"] / ours["cpu"]
        note += f"; the load's CPU time is **{ratios[f'{row}.load']:.2f}** times this"
    for kind in ("time", "cpu", "disk"):
        if theirs:
            ratios[f"{row}.{kind}"] = theirs[kind] / max(ours[kind], 1e-9)
        cells.append(
            f"{ours[kind]:.1f}"
            + (f" / {theirs[kind]:.1f} = **{ratios[f'{row}.{kind}']:.2f}**" if theirs else "")
        )
    print(
        f"| {row} | {other if theirs else ''} | {' | '.join(cells)} | {ours['note']}{note} |",
        flush=True,
    )


def latency(times):
    return f"p99 {times[len(times) * 99 // 100] * 1e3:.0f} ms, slowest {times[-1] * 1e3:.0f} ms"


def resync(ours, theirs, size):
    leader = ours.leader()
    n, index = (leader + 1) % 3, ours.metric(leader, "kv739_applied_index")
    ours.lose_disk(n)
    first = []

    def rebuild():
        begin = now()
        ours.start(n)
        until(lambda: ours.metric(n, "kv739_snapshot_bytes_total") > 0, "a snapshot")
        first.append(now() - begin)
        until(lambda: ours.metric(n, "kv739_applied_index") >= index, "the new server", pause=0.25)
        until(lambda: ours.kv739("status", check=False).returncode == 0, "the new voter")

    def rebuild_valkey():
        theirs.start(1)
        until(
            lambda: "master_link_status:up" in ask(7001, "INFO", "replication")
            and ask(7001, "DBSIZE") == ask(7000, "DBSIZE"),
            "Valkey's replica",
        )

    figures = measure("resync", ours, size, rebuild)
    if theirs:
        theirs.lose_disk(1)
    report(
        "resync",
        figures,
        "Valkey",
        theirs and measure("resync", theirs, size, rebuild_valkey),
        f"; first byte after {first[0]:.1f} s",
    )


def move_busy(system, size, move, name, numbers):
    """Some slots go back while a client writes to slots that stay in the receiving group."""
    stop, times = threading.Event(), []
    writer = threading.Thread(
        target=lambda: times.extend(
            write(
                system.port,
                options.value,
                itertools.cycle(numbers),
                batch=5,
                rate=500,
                stop=stop.is_set,
                name=name,
            )
        )
    )

    def work():
        try:
            move()
        finally:
            stop.set()
            writer.join()

    writer.start()
    time.sleep(1)
    figures = measure("move_busy", system, size, work)
    assert times, "the client has failed"
    return figures, latency(times)


def mixed(ours):
    """Three servers with two groups. Large puts go to group 0, and the light client has one key.

    "Ahead" is the light client's added median latency times the rate of the large puts, which is
    the number of large puts that it waits for. Its ratio is 1 if that number is at most one.
    """
    ours.kv739("rebalance", "pause")
    ours.kv739("move", "0-4095", 0)
    slot = json.loads(ours.kv739("--json", "ring", "bench" + "0" * 10).stdout)["slot"]
    light = ("--workload", "put", "--keys", 1, "--key-size", 15, "--rate", 100, "--seconds", 6)
    alone = ours.bench(*light)()
    for row in ("mixed", "mixed_redis", "mixed_groups"):
        if row == "mixed_groups":
            ours.kv739("move", slot, 1)
        if row == "mixed_redis":
            heavy = subprocess.Popen(
                [
                    "redis-benchmark",
                    "-p",
                    str(ours.port),
                    "-t",
                    "set",
                    "-c",
                    "64",
                    "-d",
                    "262144",
                    "-r",
                    "600",
                    "-n",
                    "1000000000",
                    "-q",
                ],
                stdout=subprocess.DEVNULL,
            )
            ours.callback(heavy.kill)
            time.sleep(1)
            begin, before = now(), ours.metric(0, "kv739_wal_bytes_total")
            beside = ours.bench(*light)()
            rate = (ours.metric(0, "kv739_wal_bytes_total") - before) / 262144 / (now() - begin)
            assert heavy.poll() is None, "redis-benchmark has failed"
            heavy.kill()
        else:
            heavy = ours.bench(
                "--workload",
                "put",
                "--keys",
                600,
                "--key-size",
                14,
                "--value-size",
                262144,
                "--seconds",
                7,
            )
            beside, rate = ours.bench(*light)(), heavy()["ops_per_second"]
        assert beside["errors"] == 0 and rate > 0, beside["first_error"]
        ahead = (beside["p50_ms"] - alone["p50_ms"]) * rate / 1000
        ratios[f"{row}.time"], ratios[f"{row}.ahead"] = alone["p99_ms"] / beside["p99_ms"], 1 / max(
            1, ahead
        )
        print(
            (
                f"| {row} | alone | p99 {beside['p99_ms']:.1f} / {alone['p99_ms']:.1f} ms ="
                f" **{ratios[f'{row}.time']:.3f}** | | | p50 {beside['p50_ms']:.1f} ms;"
                f" {rate:.0f} large puts/s; {ahead:.1f} ahead = **{ratios[f'{row}.ahead']:.2f}** |"
            ),
            flush=True,
        )
        ours.settle()


def main():
    rows = options.rows.split(",")
    keys = int(options.gigabytes * 1e9 / (options.value + 16))
    size, batch = keys * (options.value + 16), 500 if options.value > 500 else 2000
    print(f"{keys:,} keys with values of {options.value} bytes; kv739 / the other side = ratio\n")
    print(
        "| row | beside | s per GB | CPU s per GB | disk bytes per byte | kv739 |\n"
        + "|---" * 6
        + "|",
        flush=True,
    )
    with contextlib.ExitStack() as outer, contextlib.ExitStack() as stack:
        files = options.keep or outer.enter_context(tempfile.TemporaryDirectory(prefix="big-data-"))
        os.makedirs(files, exist_ok=True)
        copy = synced_copy(files, 1 << 29)
        copies = {kind: 3 * figure for kind, figure in copy.items()}
        print(f"| one synced copy | | {copy['time']:.1f} | {copy['cpu']:.1f} | 1.0 | |", flush=True)
        two = bool(options.keep or {"move", "move_busy"} & set(rows))
        ours = stack.enter_context(Kv739(two, options.keep, settings=options.settings))
        theirs = loaded = None

        def fill(system):
            write(system.port, options.value, range(keys), batch)

        if set(rows) - {"import", "restore", "mixed"} or ("restore" in rows and not ours.filled):
            ours.open()
            if ours.filled:
                ours.kv739("--timeout", 600000, "move", "0-4095", 0)
                ours.settle()
            else:
                loaded = measure("load", ours, size, lambda: fill(ours))
        if not options.no_valkey and {"load", "resync", "move", "move_busy"} & set(rows):
            theirs = stack.enter_context(Valkey()).open()
        other = theirs and measure("load", theirs, size, lambda: fill(theirs))
        if loaded:
            report("load", loaded, "Valkey", other, f"; space {ours.space(0) / size:.2f}")
        if "overwrite" in rows:
            times, count, spaces = [], int(keys * options.overwrites), [0]

            def some_keys():
                for n in range(count):
                    if n % 50_000 == 0:
                        spaces.append(ours.space(0))
                    yield random.randrange(keys)

            figures = measure(
                "overwrite",
                ours,
                size * options.overwrites,
                lambda: times.extend(write(ours.port, options.value, some_keys(), batch)),
            )
            stalls = sum(ours.metric(n, "kv739_apply_stalls_total") for n in range(3))
            report(
                "overwrite",
                figures,
                "load",
                loaded,
                (
                    f"; batches: {latency(times)}; {stalls:.0f} stalls; "
                    f"space {ours.space(0) / size:.2f}, at most {max(spaces) / size:.2f}"
                ),
            )
        if "get" in rows:
            costs = []
            for count in (1000, keys):
                cpu = sum(ours.usage()[0].values())
                gets = ours.bench("--workload", "get", "--keys", count, "--seconds", 6)()
                assert gets["errors"] == gets["not_found"] == 0, gets
                cpu = (sum(ours.usage()[0].values()) - cpu) * 6 / 7  # without the warm-up
                costs.append((gets["ops_per_second"], cpu / gets["ops"] * 1e6))
            ratios["get.time"], ratios["get.cpu"] = (
                costs[1][0] / costs[0][0],
                costs[0][1] / costs[1][1],
            )
            print(
                (
                    f"| get | cached | {costs[1][0]:,.0f} / {costs[0][0]:,.0f} per s ="
                    f" **{ratios['get.time']:.2f}** | {costs[1][1]:.1f} / {costs[0][1]:.1f} µs ="
                    f" **{ratios['get.cpu']:.2f}** | | p99 {gets['p99_ms']:.1f} ms |"
                ),
                flush=True,
            )
        if "resync" in rows:
            resync(ours, theirs, size)
        if "backup" in rows or ("restore" in rows and not os.path.exists(f"{files}/backup")):
            shutil.rmtree(f"{files}/backup", ignore_errors=True)
            report(
                "backup",
                measure(
                    "backup",
                    ours,
                    size,
                    lambda: not ours.kv739("backup", "create", f"{files}/backup"),
                    command=True,
                ),
                "a copy",
                copy,
                loaded=loaded,
            )
        if {"move", "move_busy"} & set(rows):

            def move(group, slots):
                ours.kv739("--timeout", 600000, "move", f"0-{slots - 1}", group)

            idle = measure("move", ours, size / 2, lambda: move(1, 2048))
            report(
                "move",
                idle,
                "Valkey",
                theirs and measure("move", theirs, size / 2, lambda: theirs.move(0, 3, 8192)),
            )
            if "move_busy" in rows:
                staying = [
                    n
                    for n in range(20)
                    if json.loads(ours.kv739("--json", "ring", "busy%011d" % n).stdout)["slot"]
                    >= 2048
                ]
                figures, pauses = move_busy(
                    ours, size / 8, lambda: move(0, 512), b"busy%011d", staying
                )
                other = theirs and move_busy(
                    theirs, size / 8, lambda: theirs.move(3, 0, 2048), b"{a}%011d", staying
                )
                ratios["move_busy.idle"] = idle["time"] / figures["time"]
                report(
                    "move_busy",
                    figures,
                    "Valkey",
                    other and other[0],
                    f"; **{ratios['move_busy.idle']:.2f}** of the idle rate; client: {pauses}"
                    + (f" (Valkey: {other[1]})" if other else ""),
                )
        stack.close()
        if "mixed" in rows:
            with Kv739(two=False, groups_per_five=2, settings=options.settings) as empty:
                mixed(empty.open())
        if "import" in rows:
            with open(f"{files}/keys.jsonl", "wb") as out:
                for n in range(keys):  # Text of 64 letters, which LZ4 cannot compress.
                    value = base64.b64encode(random.randbytes(options.value))[: options.value]
                    out.write(b'{"key":"bench%011d","value":"%s"}\n' % (n, value))
        for row, source in (("restore", "backup"), ("import", "keys.jsonl")):
            if row in rows:
                with Kv739(two=False, settings=options.settings) as empty:
                    empty.open()
                    report(
                        row,
                        measure(
                            row,
                            empty,
                            size,
                            lambda: not empty.kv739(row, f"{files}/{source}"),
                            command=True,
                        ),
                        "three copies",
                        copies,
                        loaded=loaded,
                    )
                    empty.kv739("get", "--json", "bench%011d" % (keys - 1))
    bounds = {
        name: float(bound)
        for name, bound in (pair.split("=") for pair in options.at_least.split(",") if pair)
    }
    missed = [
        f"{name} is {ratios[name]:.2f}, below {bound}"
        for name, bound in bounds.items()
        if ratios[name] < bound
    ]
    return "; ".join(missed) or None


parser = argparse.ArgumentParser(
    description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
)
parser.add_argument("--build", type=Path, default=Path("build/release"))
parser.add_argument(
    "--gigabytes", type=float, default=0.3, help="of keys and values on each replica"
)
parser.add_argument("--value", type=int, default=1000, help="bytes of each value")
parser.add_argument(
    "--overwrites", type=float, default=2, help="as a multiple of the number of keys"
)
parser.add_argument("--rows", default=ROWS)
parser.add_argument("--no-valkey", action="store_true")
parser.add_argument("--settings", help="a settings file for kv739d")
parser.add_argument(
    "--times", help="a file for each row's begin and end, on the clock of `perf record -k mono`"
)
parser.add_argument(
    "--keep", help="a directory that keeps kv739's data and backup for the next run"
)
parser.add_argument("--at-least", default="", metavar="ROW.KIND=RATIO,...")
if __name__ == "__main__":
    options = parser.parse_args()
    options.keep = options.keep and os.path.abspath(options.keep)
    prepare(options.build)
    sys.exit(main())
