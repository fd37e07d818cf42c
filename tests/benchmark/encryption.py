#!/usr/bin/python3
"""Compares a cluster that has a master key with the same build without one.

It measures as pairs.py does, and prints the ratios of the encrypted cluster to the other. The exit
status is 1 if a ratio of the throughput is below its target.
"""

import argparse
import statistics
import sys
from pathlib import Path

import fixture
from pairs import COLUMNS, cell, loaded_cluster, measure_pair
from ranges import run

# Bytes of a value, and the number of keys: for each row of pairs.py, the lowest accepted ratio.
TARGETS = {
    (256, 100_000): {"get-async-1000": 0.97, "put-async-1000": 0.85},
    (256 << 10, 200): {"put-threads-16": 0.55},
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pairs", type=int, default=20, help="for each row (%(default)s)")
    parser.add_argument("--seconds", type=float, default=0.5, help="of a turn (%(default)s)")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.set_defaults(warmup=0.15, together=False, settings=None)
    options = parser.parse_args()
    print(f"| row | value | target | {' | '.join(COLUMNS)} |\n|{'---|' * (len(COLUMNS) + 3)}")
    missed = False
    with fixture.Cluster(options.build) as home:
        home.kv739("encryption", "keygen", "key")
        home.settings.write_text(f"encryption.key_file: {home.home / 'key'}\n")
        for (options.value_size, options.keys), rows in TARGETS.items():
            keyed = argparse.Namespace(**{**vars(options), "settings": home.settings})
            with (loaded_cluster(keyed, options.build) as encrypted,
                  loaded_cluster(options, options.build) as plain):
                status = run([*encrypted.kv739, "--json", "encryption", "status"])
                fixture.check('"encrypted"' in status, status)
                for row, target in rows.items():
                    pairs = [measure_pair(encrypted, plain, row, n) for n in range(options.pairs)]
                    ratios = [[ours[column] / theirs[column] for ours, theirs in pairs]
                              for column in range(len(COLUMNS))]
                    missed |= statistics.geometric_mean(ratios[0]) < target
                    print(f"| {row} | {options.value_size} | {target} |",
                          " | ".join(map(cell, ratios)), "|", flush=True)
    sys.exit(int(missed))


if __name__ == "__main__":
    main()
