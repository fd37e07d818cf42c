#!/usr/bin/python3
"""Runs the shell blocks of the manual and compares their output with the page.

    recipes.py                         all pages, with build/release
    recipes.py --programs DIR PAGE     one page, with kv739 and kv739d of DIR
    recipes.py --print PAGE            the real output, to refresh a transcript

Each page runs top to bottom in one bash, in a directory that has only client/, against a new
cluster of config/local.conf. It has a private network, so the documented ports are always free.
kv739 is on PATH, KV739_CONFIG is set, and pkg-config and Python find the client library.
A page with the line "<!-- cluster: single -->" gets `kv739d --single` instead, and no KV739_CONFIG.
A page with the line "<!-- directory: checkout -->" finds config/ and build/release in its
directory, as after `./run up`, and must set the variables that it needs itself.

- Every command of a ```sh block must succeed.
- A ```console block has commands after "$ ", each followed by its output (stdout and stderr).
  "..." stands for any text within a line or, on a line of its own, for any lines. Numbers,
  sizes, hexadecimal IDs and spacing may differ, but not exit statuses ("echo $?") or HTTP status
  lines. A command with no text under it must succeed, unless the next command reads "$?".
- A block after the line "`NAME.py`:" or "`NAME.c`:" is saved as that file, for later commands.
- A block after the line "<!-- not run: REASON -->" is skipped.

The exit status is 0 if all pages pass, 1 if one fails, and 77 if there is no private network.
"""

import argparse
import os
import re
import select
import shlex
import signal
import subprocess
import sys
import textwrap
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import fixture
from fixture import ROOT, TIMEOUT_S

CLUSTER_FILE = ROOT / "config/local.conf"
PAGES = ("README.md", "docs/start/*.md", "docs/guides/*.md")
SINGLE = "<!-- cluster: single -->"
CHECKOUT = "<!-- directory: checkout -->"

BLOCK = re.compile(r"^( *)```(\S*)[^\n]*\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
NOT_RUN = re.compile(r"<!-- not run: \S[^\n]*-->\s*\Z")
FILE_NAME = re.compile(r"^`(\w+\.(?:py|c))`:\s*\Z", re.MULTILINE)
NUMBER = re.compile(r"\b[0-9a-f]{8,}\b|\d+(?:[.,]\d+)*(?:e[-+]\d+)?(?: (?:[KMG]i)?B\b)?")


class PageError(Exception):
    """The page could not be run to its end."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line


@dataclass
class Step:
    """One command of a console block, or a whole sh block."""

    line: int
    command: str
    is_script: bool = False
    expected: list[str] = field(default_factory=list)
    must_succeed: bool = True


@dataclass
class Result:
    status: int
    output: str


def is_complete(command: str) -> bool:
    """False while a quote, a here-document or a continued line is open."""
    check = subprocess.run(["bash", "-n"], input=command + "\n", capture_output=True, text=True)
    return check.returncode == 0 and not check.stderr and not command.endswith("\\")


def parse_transcript(first_line: int, body: str) -> list[Step]:
    steps: list[Step] = []
    complete = True
    for number, line in enumerate(body.splitlines(), first_line):
        if not complete:
            steps[-1].command += "\n" + line.removeprefix("> ")
            complete = is_complete(steps[-1].command)
        elif line.startswith("$ "):
            if steps and "$?" in line:
                steps[-1].must_succeed = False
            steps.append(Step(number, line[2:]))
            complete = is_complete(steps[-1].command)
        elif steps:
            steps[-1].expected.append(line)
            if line.strip() not in ("", "..."):
                steps[-1].must_succeed = False
        else:
            raise PageError(number, 'a console block must begin with "$ "')
    if not complete:
        raise PageError(steps[-1].line, "the command is incomplete or has a syntax error")
    return steps


def parse_page(text: str) -> list[Step]:
    steps: list[Step] = []
    for block in BLOCK.finditer(text):
        if NOT_RUN.search(text, 0, block.start()):
            continue
        line = text.count("\n", 0, block.start(3)) + 1
        body = re.sub(f"^{block[1]}", "", block[3], flags=re.MULTILINE)
        if block[2] == "console":
            steps += parse_transcript(line, body)
        elif block[2] in ("sh", "bash", "shell"):
            steps.append(Step(line, body.rstrip(), is_script=True))
        elif block[2] in ("python", "c") and (name := FILE_NAME.search(text, 0, block.start())):
            steps.append(Step(line, f"printf %s {shlex.quote(body)} >{name[1]}", is_script=True))
    return steps


def matches(step: Step, output: str) -> bool:
    def essentials(lines: list[str]) -> list[str]:
        kept = []
        for line in lines:
            is_exit_status = "$?" in step.command and re.fullmatch(r"\D*\d{1,3}", line)
            if not is_exit_status and not line.startswith("HTTP/"):
                line = NUMBER.sub("0", line)
            if line.strip():
                kept.append("".join(line.split()))
        return kept

    pattern = "".join(
        r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
        for line in essentials(step.expected))
    actual = "".join(line + "\n" for line in essentials(output.splitlines()))
    return re.fullmatch(pattern, actual) is not None


def quoted(text: str) -> str:
    return textwrap.indent(text.rstrip() or "(nothing)", "    ")


def judge(step: Step, result: Result) -> str | None:
    """Returns what is wrong with the result, or None."""
    if step.must_succeed and result.status != 0:
        return (f"exit status {result.status}\n{quoted(step.command)}\n"
                f"  output:\n{quoted(result.output)}")
    if not step.is_script and not matches(step, result.output):
        expected = "\n".join(step.expected)
        return (f"the output differs\n{quoted(step.command)}\n"
                f"  expected:\n{quoted(expected)}\n  actual:\n{quoted(result.output)}")
    return None


def shell_script(steps: list[Step], scratch: Path, report: int) -> str:
    """Step N writes to the file N.out, and then its exit status to the descriptor `report`."""
    lines = ["recipe_status=0"]
    for index, step in enumerate(steps):
        output = shlex.quote(str(scratch / f"{index}.out"))
        run = f"eval {shlex.quote(step.command)} >{output} 2>&1 {report}>&-"
        if step.is_script:
            lines += ["recipe_status=0", "trap 'recipe_status=$?' ERR", run, "trap - ERR"]
        else:
            lines += ['(exit "$recipe_status")', run, "recipe_status=$?"]
        lines.append(f'echo "$recipe_status" >&{report}')
    return "\n".join(lines) + "\n"


def run_steps(steps: list[Step], scratch: Path, environment: dict[str, str]) -> Iterator[Result]:
    reader, writer = os.pipe()
    (scratch / "page.sh").write_text(shell_script(steps, scratch, writer))
    shell = subprocess.Popen(["bash", scratch / "page.sh"], cwd=scratch / "page", env=environment,
                             stdin=subprocess.DEVNULL, pass_fds=[writer], start_new_session=True)
    os.close(writer)
    try:
        with open(reader, "rb", buffering=0) as statuses:
            for index, step in enumerate(steps):
                in_time = select.select([statuses], [], [], TIMEOUT_S)[0]
                status = statuses.readline() if in_time else b""
                output = (scratch / f"{index}.out").read_text(errors="replace")
                if not status:
                    what = "the shell exited" if in_time else f"timed out after {TIMEOUT_S} s"
                    raise PageError(
                        step.line, f"{what}\n{quoted(step.command)}\n  output:\n{quoted(output)}")
                yield Result(int(status), output)
    finally:
        os.killpg(shell.pid, signal.SIGKILL)  # including the page's background jobs
        shell.wait()


def imitate_checkout(directory: Path, build: Path, environment: dict[str, str]) -> dict[str, str]:
    """Returns the environment of a reader, who has set none of the fixture's variables."""
    (directory / "config").symlink_to(ROOT / "config")
    (directory / "build").mkdir()
    (directory / "build/release").symlink_to(build.resolve())
    kept = ("HOME", "LC_ALL", "KV739_RUN_DIR", "KV739_TEST_CORES")
    return {"PATH": os.environ["PATH"]} | {name: environment[name] for name in kept}


def run_page(steps: list[Step], options: argparse.Namespace,
             text: str) -> Iterator[tuple[Step, Result]]:
    fixture.enter_private_network(required=True)
    with fixture.Cluster(options.build, options.programs) as cluster:
        # On a terminal, curl shows no progress meter beside a response.
        (cluster.home / ".curlrc").write_text("no-progress-meter\n")
        if SINGLE in text:
            cluster.start_supervised("--single")
        else:
            cluster.config = CLUSTER_FILE
            cluster.environment["KV739_CONFIG"] = str(CLUSTER_FILE)
            cluster.settings.write_text("redis.enabled: true\n")  # as in ./run up
            cluster.start_supervised()
        (cluster.home / "page").mkdir()
        (cluster.home / "page/client").symlink_to(ROOT / "client")
        environment = cluster.environment
        if CHECKOUT in text:
            environment = imitate_checkout(cluster.home / "page", options.build, environment)
        for index, result in enumerate(run_steps(steps, cluster.home, environment)):
            yield steps[index], result


def check_page(page: Path, options: argparse.Namespace) -> bool:
    name = os.path.relpath(page)
    started = time.monotonic()
    passed = True
    try:
        text = page.read_text()
        steps = parse_page(text)
        for step, result in run_page(steps, options, text) if steps else ():
            if options.print:
                print(f"# {name}:{step.line}\n$ {step.command}\n{result.output}".rstrip())
            elif problem := judge(step, result):
                print(f"{name}:{step.line}: {problem}")
                passed = False
    except PageError as error:
        print(f"{name}:{error.line}: {error}")
        return False
    if not options.print:
        print(f"{'ok' if passed else 'FAILED'}: {name} "
              f"(steps: {len(steps)}, {time.monotonic() - started:.1f} s)", flush=True)
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pages", nargs="*", type=Path, metavar="PAGE")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD, metavar="DIR",
                        help="the build tree (default: build/release)")
    parser.add_argument("--programs", type=Path, metavar="DIR",
                        help="look here first for kv739, kv739d and lib739kv.so")
    parser.add_argument("--print", action="store_true", help="print the output; do not compare")
    options = parser.parse_args()
    pages = options.pages or [page for pattern in PAGES for page in sorted(ROOT.glob(pattern))]
    return 0 if all([check_page(page, options) for page in pages]) else 1


if __name__ == "__main__":
    sys.exit(main())
