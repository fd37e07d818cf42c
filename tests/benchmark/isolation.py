#!/usr/bin/python3
"""Measures how heavy requests delay light ones, with five servers on 127.0.0.1.

  cold   gets of cached keys beside gets that read from the disk
  large  gets and puts of 256 bytes beside those of large values

The light requests arrive at a fixed average rate, from another process. Prints Markdown tables of
the median (lowest-highest) of the rounds.
"""

import argparse
import contextlib
import json
import os
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from ranges import ROOT, System, Table, kv739_cluster, new_table, show

LIGHT_KEYS = 100
# Longer keys than those of the heavy load, and so other ones.
LIGHT = ("--key-size", "20", "--value-size", "256")
SMALL_CACHES = "storage: {block_cache_bytes: 16MiB, write_buffer_bytes: 8MiB}\n"
COLD_KEYS = 50_000
COLD_VALUE_BYTES = 4096  # too large for the value cache


def light_command(system: System, *more: str) -> list[str]:
    return [*system.kv739, "bench", "--keys", str(LIGHT_KEYS), *LIGHT, *more]


def light_p99_ms(system: System, workload: str) -> float:
    options = system.options
    command = light_command(system, "--workload", workload, "--mode", "async", "--json",
                            "--rate", str(options.rate), "--seconds", str(options.seconds),
                            "--warmup", str(options.warmup))
    return float(json.loads(subprocess.check_output(command, stderr=subprocess.DEVNULL))["p99_ms"])


def measure_beside(system: System, row: dict[str, list[float]], workload: str, keys: int,
                   *heavy: str) -> None:
    idle = light_p99_ms(system, workload)
    seconds = system.options.seconds + system.options.warmup
    command = system.bench_command(keys, "--workload", workload, *heavy, "--warmup", "0",
                                   "--seconds", str(seconds), "--json")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as load:
        busy = light_p99_ms(system, workload)
        result = json.loads(load.communicate()[0])
    row["heavy requests per s"].append(result["ops_per_second"])
    row["their errors"].append(result["errors"] + result["unknown"])
    row["light p99 alone, ms"].append(idle)
    row["beside them, ms"].append(busy)
    row["ratio"].append(busy / idle)


@contextlib.contextmanager
def loaded_cluster(options: argparse.Namespace, keys: int) -> Iterator[System]:
    with kv739_cluster(options, groups=1) as system:
        system.load(keys)
        subprocess.run(light_command(system, "--load", "--seconds", "0"), capture_output=True,
                       check=True)
        system.wait_until_idle()
        yield system


@contextlib.contextmanager
def without_page_cache(system: System) -> Iterator[None]:
    """Keeps dropping the servers' table files from the page cache."""
    work = Path(system.kv739[-1]).parent
    stop = threading.Event()

    def drop() -> None:
        while not stop.wait(0.25):
            for path in work.glob("data/*/db/*.sst"):
                with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    thread = threading.Thread(target=drop)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def measure_cold(options: argparse.Namespace) -> Table:
    table = new_table()
    options.settings, options.value_size = SMALL_CACHES, COLD_VALUE_BYTES
    with loaded_cluster(options, COLD_KEYS) as system, without_page_cache(system):
        for _ in range(options.rounds):
            measure_beside(system, table["2000 per s"], "get", COLD_KEYS,
                           "--mode", "async", "--rate", "2000")
            measure_beside(system, table["64 in flight"], "get", COLD_KEYS, "--mode", "async")
    return table


def measure_large(options: argparse.Namespace) -> Table:
    table = new_table()
    options.settings, options.value_size = None, 256 << 10
    keys = 600
    with loaded_cluster(options, keys) as system:
        for workload in ("get", "put"):
            for _ in range(options.rounds):
                measure_beside(system, table[f"{workload}, 256 KiB, 64 threads"], workload, keys)
    return table


PARTS = {"cold": measure_cold, "large": measure_large}


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all")
    parser.add_argument("--rate", type=int, default=500, help="light requests per s (%(default)s)")
    parser.add_argument("--rounds", type=int, default=5, help="measurements (%(default)s)")
    parser.add_argument("--seconds", type=float, default=2, help="length of one (%(default)s)")
    parser.add_argument("--warmup", type=float, default=0.5, help="seconds before (%(default)s)")
    parser.add_argument("--build", type=Path, default=ROOT / "build/release")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(unknown)}; choose from {', '.join(PARTS)}")
    for part in options.parts or PARTS:
        show(part, PARTS[part](options))


if __name__ == "__main__":
    main()
