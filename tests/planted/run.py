#!/usr/bin/env python3
"""Enables each bug of bugs.txt, and requires one of the tests in its row to fail.

The test case or seed that fails must pass without the bug. Prints a table, and exits with
status 1 if a bug is not caught. `./run planted` builds the tests and runs this program.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SIMULATOR = "kv739-sim"
SEEDS = int(os.environ.get("KV739_PLANTED_SEEDS", "150"))
TIMEOUT_S = 600

Commands = dict[str, list[str]]


def read_bugs() -> dict[str, list[str]]:
    """The tests of each bug."""
    lines = (ROOT / "tests/planted/bugs.txt").read_text().splitlines()
    rows = [line.split("|") for line in lines if line and not line.startswith("#")]
    return {row[0].strip(): row[1].split() for row in rows}


def read_commands(build: Path) -> Commands:
    listing = subprocess.check_output(["ctest", "--show-only=json-v1"], cwd=build)
    commands = {test["name"]: test.get("command", []) for test in json.loads(listing)["tests"]}
    return commands | {SIMULATOR: [str(build / "tests/simulation" / SIMULATOR)]}


def check_table(bugs: dict[str, list[str]], commands: Commands) -> None:
    in_code = {
        name
        for directory in ("raft", "kv", "server", "client", "tests/support")
        for pattern in ("*.cc", "*.h")
        for source in (ROOT / directory).rglob(pattern)
        for name in re.findall(r"KV739_PLANTED\(\s*([A-Z]\w+)\)", source.read_text())
    }
    if different := in_code ^ bugs.keys():
        sys.exit(f"only in bugs.txt, or only in the code: {' '.join(sorted(different))}")
    named = {test.partition(":")[0] for tests in bugs.values() for test in tests}
    if unknown := named - commands.keys():
        sys.exit(f"bugs.txt names tests that do not exist: {' '.join(sorted(unknown))}")


def run(command: list[str], bug: str) -> tuple[int | None, str]:
    """The exit status, which is None after a timeout, and the output."""
    try:
        result = subprocess.run(
            command, timeout=TIMEOUT_S, cwd=ROOT, text=True, errors="replace",
            env=os.environ | {"KV739_PLANTED_BUG": bug},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    except subprocess.TimeoutExpired:
        return None, ""
    return result.returncode, result.stdout


def catch(bug: str, tests: list[str], commands: Commands) -> tuple[bool, str]:
    """Whether a test catches the bug, and which one or why not."""
    for test in tests:
        name, _, only = test.partition(":")
        if name == SIMULATOR:
            program = commands[name] + (["--only", only] if only else [])
            status, output = run([*program, "--seeds", f"1-{SEEDS}"], bug)
            cases = re.findall(r"^(seed \d+) broke", output, re.MULTILINE)
            again = [[*program, "--seed", case.split()[1]] for case in cases]
        else:
            program = [commands[name][0], f"--gtest_filter={only}"] if only else commands[name]
            status, output = run([*program, "--gtest_fail_fast"], bug)
            cases = re.findall(r"^\[ RUN      \] (\S+)", output, re.MULTILINE)
            # The cases after a failure are reported as started, and then skipped.
            cases = re.findall(r"^\[  FAILED  \] ([\w/]+\.[\w/]+)", output, re.MULTILINE) or cases
            again = [[commands[name][0], f"--gtest_filter={case}"] for case in cases]
        if not status:
            continue
        if not cases:
            return False, f"**{test} does not run**: {output.strip()[-200:]}"
        if run(again[-1], "")[0] != 0:
            return False, f"**{test} fails without the bug too**: {cases[-1]}"
        return True, test if only == cases[-1] else f"{test}: {cases[-1]}"
    return False, "**not caught**"


def main() -> None:
    parser = argparse.ArgumentParser(prog="./run planted", description=__doc__)
    parser.add_argument("--build", type=Path, default=ROOT / "build/release")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--tenth", type=int, choices=range(10), help="every tenth bug, from this")
    parser.add_argument("names", nargs="*", metavar="NAME")
    options = parser.parse_args()
    bugs, commands = read_bugs(), read_commands(options.build.resolve())
    check_table(bugs, commands)
    if unknown := set(options.names) - bugs.keys():
        parser.error(f"not in tests/planted/bugs.txt: {' '.join(sorted(unknown))}")
    if options.names and options.tenth is not None:
        parser.error("give either --tenth or names")
    names = options.names or list(bugs)
    if options.tenth is not None:
        names = names[options.tenth :: 10]

    def report(bug: str) -> bool:
        start = time.monotonic()
        caught, how = catch(bug, bugs[bug], commands)
        print(f"| {bug} | {how} | {time.monotonic() - start:.0f} |\n", end="", flush=True)
        return caught

    print("| bug | caught by | s |\n|---|---|---|", flush=True)
    with ThreadPoolExecutor(options.jobs) as pool:
        missed = [bug for bug, caught in zip(names, pool.map(report, names)) if not caught]
    print(f"{len(names) - len(missed)} of {len(names)} planted bugs caught", flush=True)
    if missed:
        sys.exit(f"not caught: {' '.join(missed)}")


if __name__ == "__main__":
    main()
