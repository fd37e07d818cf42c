#!/usr/bin/env python3
"""Runs clang-tidy on the given files.

Headers take most of the time. So the files of one unity unit are checked together, with its
flags from build/lint and without its other sources.
"""

import argparse
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PASSED = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kv739/tidy"
Unit = tuple[list[str], list[str]]  # sources, flags


def read_units() -> list[Unit]:
    units = []
    for entry in json.loads((ROOT / "build/lint/compile_commands.json").read_text()):
        file = Path(entry["file"]).resolve()
        sources = [str(file.relative_to(ROOT))]
        if file.suffix == ".cxx":
            sources = re.findall(r'#include "(.*)"', file.read_text())
        words = shlex.split(entry["command"].replace("-isystem ", "-isystem"))
        wanted = ("-D", "-I", "-isystem", "-W", "-std", "-fno-exceptions", "-fsized", "--")
        units.append((sources, [word for word in words if word.startswith(wanted)]))
    return units


def source_of(file: str, preferred: list[str]) -> str:
    """The file itself, or for a header a source that includes it."""
    seen = [file]
    for name in seen:
        if not name.endswith((".h", ".hpp")):
            return name
        pattern = f'^#include ["<]({name}|{Path(name).name})[">]'
        users = subprocess.run(
            ["git", "grep", "--untracked", "-lE", pattern, "--", "*.h", "*.cc", "*.c"],
            stdout=subprocess.PIPE, text=True).stdout.split()
        own = str(Path(name).with_suffix(".cc"))
        users.sort(key=lambda user: (user not in preferred, user != own, user))
        seen += [user for user in users if user not in seen]
    sys.exit(f"{file} cannot be checked, because no source includes it")


def select(pending: set[str]) -> list[Unit]:
    selected = []
    for sources, flags in sorted(read_units(), key=lambda unit: -len(pending & set(unit[0]))):
        if chosen := [source for source in sources if source in pending]:
            selected.append((chosen, flags))
            pending -= set(chosen)
    for source in sorted(pending):  # compiled by a test, or only in another preset
        standard = "-std=gnu23" if source.endswith(".c") else "-std=c++23"
        selected.append(([source], [standard, f"-I{ROOT}/client"]))
    return selected


def check(unit: Unit, files: list[str]) -> bool:
    sources, flags = unit
    with tempfile.NamedTemporaryFile("w", suffix=Path(sources[0]).suffix, dir="build/lint") as file:
        file.write("".join(f'#include "{source}"\n' for source in sources))
        file.flush()
        lines = json.dumps([{"name": f"/{name}"} for name in files])
        result = subprocess.run(
            ["clang-tidy-22", "--quiet", "--warnings-as-errors=*", "--header-filter=.*",
             f"--line-filter={lines}", file.name if len(sources) > 1 else sources[0], "--",
             f"-I{ROOT}", *flags, "-Wno-error", "-Wreserved-identifier"],
            capture_output=True, text=True, errors="replace")
    if result.returncode != 0:
        print(result.stdout or result.stderr, flush=True)
    return result.returncode == 0


def mark_of(file: str) -> Path:
    """This path exists once the file's text has passed today's checks, in any checkout."""
    text = b"".join((ROOT / name).read_bytes()
                    for name in (".clang-tidy", "tests/.clang-tidy", file))
    return PASSED / hashlib.sha256(text).hexdigest()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--remember", action="store_true", help="skip files that have passed")
    parser.add_argument("files", nargs="+")
    options = parser.parse_args()
    marks = {file: mark_of(file) for file in options.files}
    files = [file for file in marks if not (options.remember and marks[file].exists())]
    sources = {file: source_of(file, files) for file in files}
    PASSED.mkdir(parents=True, exist_ok=True)

    def check_and_mark(unit: Unit) -> bool:
        passed = check(unit, files)
        for file in files:
            if passed and sources[file] in unit[0]:
                marks[file].touch()
        return passed

    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(check_and_mark, select(set(sources.values()))))
    print(f"clang-tidy: {sum(results)} of {len(results)} units passed, with {len(files)} files")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
