#!/usr/bin/python3
"""Measures how well a backup and a standby keep up, with default settings on this host.

  lag     the age of the standby's point under puts, and the time of its promotion
  create  `backup create` while clients rewrite the keys at half of their highest rate

Exits with status 1 if the point gets 25 s old, the promotion takes 5 s, the clients miss their
rate by a tenth, or the backup does not finish within --seconds.
"""

import argparse
import json
import re
import sys
import time
import urllib.request
from pathlib import Path

import fixture


def bench(options: argparse.Namespace, *more: object) -> list[str]:
    return ["kv739", "bench", "--workload=put", "--mode=async", "--in-flight=512", "--warmup=0",
            f"--keys={options.keys}", *map(str, more)]


def rate_of(report: Path) -> float:
    return float(json.loads(report.read_text())["ops_per_second"])


def age(standby: fixture.Cluster) -> float:
    with urllib.request.urlopen(f"http://127.0.0.1:{standby.metrics_ports[0]}/metrics") as page:
        found = re.search(r"^kv739_standby_point_timestamp_seconds (.*)", page.read().decode(),
                          re.MULTILINE)
    return time.time() - (float(found[1]) if found else 0)


def lag(primary: fixture.Cluster, options: argparse.Namespace) -> bool:
    url, report = str(primary.home / "follow"), primary.home / "lag.json"
    backup = primary.spawn(["kv739", "backup", "follow", url]).says("saved restore point")
    with fixture.Cluster(options.build) as standby:
        standby.configure(options.servers)
        standby.settings.write_text("backup: {await_restore: true}\n")
        for address in standby.addresses:
            standby.launch(address)
        standby.spawn(["kv739", "standby", "follow", url]).says("the standby has")
        fixture.wait_for("a recent point", lambda: age(standby) < 12)
        load = primary.spawn(bench(options, "--rate", options.rate, "--seconds", options.seconds,
                                   "--json", report))
        ages = []
        while load.poll() is None:
            ages.append(age(standby))
            time.sleep(0.5)
        point = primary.kv739("standby", "demote", url).stdout.strip()
        began = time.monotonic()
        standby.kv739("standby", "promote", url, "--at-least", point)
        seconds = time.monotonic() - began
    primary.kv739("standby", "demote", "--undo")
    backup.stop()
    print(f"lag: {rate_of(report):.0f} puts/s; the point was {sum(ages) / len(ages):.1f} s old on "
          f"average, and at most {max(ages):.1f} s; the promotion took {seconds:.2f} s")
    return max(ages) < 25 and seconds < 5 and rate_of(report) > 0.9 * options.rate


def create(primary: fixture.Cluster, options: argparse.Namespace) -> bool:
    report = primary.home / "highest.json"
    # Long enough for flushes and compactions to take their share.
    primary.call(bench(options, "--seconds=30", "--json", report), timeout_s=120)
    rate = int(rate_of(report) / 2)
    load = primary.spawn(bench(options, "--rate", rate, "--seconds", options.seconds,
                               "--json", report))
    began = time.monotonic()
    backup = primary.spawn(["kv739", "backup", "create", primary.home / "create"])
    while backup.poll() is None and load.poll() is None:
        time.sleep(0.1)
    finished = backup.poll() == 0
    seconds = time.monotonic() - began
    load.stop()
    backup.stop()
    print(f"create: at {rate_of(report):.0f} of {rate} puts/s, "
          f"{'finished' if finished else 'NOT FINISHED'} after {seconds:.1f} s: "
          f"{backup.output().strip()}")
    return finished and rate_of(report) > 0.9 * rate


def main() -> int:
    parts = {"create": create, "lag": lag}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--only", choices=parts)
    for name, default in {"keys": 1_000_000, "rate": 10_000, "seconds": 600, "servers": 5,
                          "groups": 1}.items():
        parser.add_argument("--" + name, type=int, default=default, help="default: %(default)s")
    options = parser.parse_args()
    fixture.enter_private_network()
    with fixture.running(options.build, options.servers, options.groups) as primary:
        loaded = primary.call(bench(options, "--load", "--seconds=0"), timeout_s=3600)
        fixture.check(loaded.returncode == 0, loaded)
        return int(not all([part(primary, options) for name, part in parts.items()
                            if options.only in (None, name)]))


if __name__ == "__main__":
    sys.exit(main())
