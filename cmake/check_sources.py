#!/usr/bin/env python3
"""check_sources.py {tidy,gcc} JOBS FILE...: runs clang-tidy, or gcc's syntax check.

Headers take most of the time. So the files of one unity unit are checked together, with its
flags from build/lint and without its other sources.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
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
        if not name.endswith(".h"):
            return name
        pattern = f'^#include ["<]({name}|{Path(name).name})[">]'
        users = subprocess.run(
            ["git", "grep", "--untracked", "-lE", pattern, "--", "*.h", "*.cc", "*.c"],
            stdout=subprocess.PIPE, text=True).stdout.split()
        users.sort(key=lambda user: (user not in preferred, user != name[:-1] + "cc", user))
        seen += [user for user in users if user not in seen]
    sys.exit(f"{file} cannot be checked, because no source includes it")


def select(files: list[str]) -> list[Unit]:
    pending = {source_of(file, files) for file in files}
    selected = []
    for sources, flags in sorted(read_units(), key=lambda unit: -len(pending & set(unit[0]))):
        if chosen := [source for source in sources if source in pending]:
            selected.append((chosen, flags))
            pending -= set(chosen)
    for source in sorted(pending):  # compiled by a test, or only in another preset
        standard = "-std=gnu23" if source.endswith(".c") else "-std=c++23"
        selected.append(([source], [standard, f"-I{ROOT}/client"]))
    return selected


def check(tool: str, unit: Unit, files: list[str]) -> bool:
    sources, flags = unit
    flags = [f"-I{ROOT}", *flags]
    with tempfile.NamedTemporaryFile("w", suffix=Path(sources[0]).suffix, dir="build/lint") as file:
        file.write("".join(f'#include "{source}"\n' for source in sources))
        file.flush()
        path = file.name if len(sources) > 1 else sources[0]
        command = ["gcc", "-fsyntax-only", path, "-Wno-cpp"]
        command += [flag for flag in flags if not flag.startswith("--gcc")]
        if path.endswith(".cc"):
            command.append("-Wno-subobject-linkage")
        if tool == "tidy":
            lines = json.dumps([{"name": f"/{name}"} for name in files])
            command = ["clang-tidy-22", "--quiet", "--warnings-as-errors=*", "--header-filter=.*",
                       f"--line-filter={lines}", path, "--", *flags, "-Wno-error",
                       "-Wreserved-identifier"]
        result = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if result.returncode != 0:
        print(result.stdout or result.stderr, flush=True)
    return result.returncode == 0


def main() -> None:
    tool, jobs, *files = sys.argv[1:]
    with ThreadPoolExecutor(int(jobs)) as pool:
        passed = list(pool.map(lambda unit: check(tool, unit, files), select(files)))
    print(f"{tool}: {sum(passed)} of {len(passed)} units passed, with {len(files)} files")
    sys.exit(not all(passed))


if __name__ == "__main__":
    main()
