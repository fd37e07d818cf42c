#!/usr/bin/python3
"""Measures the bytes that a replica writes to its disk for each byte of a value that is put."""

import argparse
import json
from pathlib import Path

import fixture


def written_bytes(cluster):
    files = [Path(f"/proc/{server.pid}/io").read_text() for server in cluster.servers.values()]
    return sum(int(text.split("\nwrite_bytes:")[1].split()[0]) for text in files) / len(files)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--value-size", type=int, default=256 << 10, help="(%(default)s)")
    parser.add_argument("--keys", type=int, default=600, help="(%(default)s)")
    parser.add_argument("--seconds", type=float, default=40, help="(%(default)s)")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    options = parser.parse_args()
    with fixture.running(options.build) as cluster:
        bench = ["bench", "--keys", str(options.keys), "--value-size", str(options.value_size)]
        cluster.kv739(*bench, "--load", "--seconds", "0")
        before = written_bytes(cluster)
        result = json.loads(cluster.kv739(*bench, "--workload", "put", "--warmup", "0", "--json",
                                          "--seconds", str(options.seconds)).stdout)
        factor = (written_bytes(cluster) - before) / result["ops"] / options.value_size
    print(f"{factor:.2f} bytes per byte, at {result['ops_per_second']:,.0f} puts per second")


if __name__ == "__main__":
    main()
