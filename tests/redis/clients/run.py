#!/usr/bin/python3
"""Runs programs on unchanged Redis clients, against redis-server and then against kv739.

Each program gets a port on 127.0.0.1 as its argument, and exits with status 0 if all is well.
The programs share one cluster, and take its servers in turn. The suite "quick" needs the packages
of `./run install test`. The others need `./run install redis_clients`. The suite "backlog" gives
each job queue 100,000 jobs, on servers with default settings.
"""

import argparse
import itertools
import os
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
sys.dont_write_bytecode = True

import fixture  # noqa: E402
import servers  # noqa: E402

NPM_DIRECTORY = fixture.ROOT / ".local/redis-clients"
TIMEOUT_S = 600


@dataclass
class Program:
    command: list[str | Path]
    probe: list[str | Path]  # succeeds if the client is installed
    install: str = "./run install redis_clients"


def quick_programs(build: Path) -> dict[str, Program]:
    install = "./run install test"
    hiredis = build / "tests/redis/hiredis_program"
    return {
        "redis-cli": Program([HERE / "redis_cli.sh"], ["redis-cli", "--version"], install),
        "redis-benchmark": Program([HERE / "redis_benchmark.sh"], ["redis-cli", "-v"], install),
        "hiredis": Program([hiredis], ["test", "-x", hiredis], "./run build"),
        "redis-py": Program([sys.executable, HERE / "redis_py.py"],
                            [sys.executable, "-c", "import redis"], install),
    }


def framework_programs(scratch: Path) -> dict[str, Program]:
    def python(file: str, module: str) -> Program:
        return Program([sys.executable, HERE / file], [sys.executable, "-c", f"import {module}"])

    def php(file: str, package: str) -> Program:
        return Program(["php", HERE / file], ["php", "-r", f"require '{package}/autoload.php';"])

    programs = {
        "django": python("django_cache.py", "django_redis"),
        "limits": python("python_limits.py", "limits, redis"),
        "rails": Program(["ruby", HERE / "rails_cache.rb"],
                         ["ruby", "-rredis", "-ractive_support", "-e", ""]),
        "php": Program(["php", HERE / "php_sessions.php"], ["php", "--ri", "redis"]),
        "celery": python("celery_jobs.py", "celery"),
        "rq": python("rq_jobs.py", "rq"),
        "sidekiq": Program(["ruby", HERE / "sidekiq_jobs.rb"], ["ruby", "-rsidekiq", "-e", ""]),
        "laravel": php("laravel_queue.php", "Illuminate/Queue"),
        "symfony": php("symfony.php", "Symfony/Component/Lock"),
        "messenger": php("symfony_messenger.php", "Symfony/Component/Messenger/Bridge/Redis"),
    }
    # Node.js looks for packages beside the program.
    (scratch / "node_modules").symlink_to(NPM_DIRECTORY / "node_modules")
    for file in sorted(HERE.glob("*.mjs")):
        programs[file.stem.replace("_", "-")] = Program(
            ["node", shutil.copy(file, scratch)],
            ["cmp", HERE / "package.json", NPM_DIRECTORY / "installed.json"])
    return programs


def backlog_programs(frameworks: dict[str, Program], scratch: Path) -> dict[str, Program]:
    programs = {}
    for file in sorted((HERE / "backlog").iterdir()):
        name = file.stem.removesuffix("_queue")
        copy = shutil.copy(file, scratch / f"backlog_{file.name}")
        programs[f"{name}-backlog"] = Program([frameworks[name].command[0], copy],
                                              frameworks[name].probe)
    return programs


def failure_of(command: list[str | Path]) -> str | None:
    """Runs the command, and returns what went wrong."""
    # A password for another Redis must not be sent to these servers.
    environment = {name: value for name, value in os.environ.items() if name != "REDISCLI_AUTH"}
    try:
        ran = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT, env=environment, timeout=TIMEOUT_S)
    except FileNotFoundError as error:
        return str(error)
    except subprocess.TimeoutExpired as error:
        return f"timed out after {TIMEOUT_S} s\n{(error.output or b'').decode(errors='replace')}"
    if ran.returncode == 0:
        return None
    return f"exit status {ran.returncode}\n{ran.stdout.decode(errors='replace')}"


def run_all(programs: dict[str, Program], target: str, ports: list[int]) -> None:
    failed = []
    for (name, program), port in zip(programs.items(), itertools.cycle(ports)):
        started = time.monotonic()
        if failure := failure_of([*program.command, str(port)]):
            failed.append(name)
            print(f"FAILED: {name} on {target}: {failure}", flush=True)
        else:
            print(f"ok: {name} on {target} ({time.monotonic() - started:.1f} s)", flush=True)
    if failed:
        sys.exit(f"failed on {target}: {', '.join(failed)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME",
                        help="suite or program (default: all but backlog)")
    parser.add_argument("--target", choices=("redis", "kv739"), help="default: both")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD, metavar="DIR")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory(prefix="kv739-clients-") as scratch:
        suites = {"quick": quick_programs(options.build.resolve()),
                  "frameworks": framework_programs(Path(scratch))}
        suites["backlog"] = backlog_programs(suites["frameworks"], Path(scratch))
        choices = suites | {name: {name: program}
                            for suite in suites.values() for name, program in suite.items()}
        programs: dict[str, Program] = {}
        for name in options.names or ("quick", "frameworks"):
            if name not in choices:
                parser.error(f"no such suite or program: {name}; choose from {', '.join(choices)}")
            programs |= choices[name]
        if missing := [f"{name} is not installed; run {program.install}"
                       for name, program in programs.items() if failure_of(program.probe)]:
            sys.exit("\n".join(missing))

        fixture.enter_private_network()
        if options.target != "kv739":
            with servers.redis() as redis:
                run_all(programs, "redis-server", [redis])
        if options.target != "redis":
            with (fixture.running(options.build, 3, redis=True)
                  if programs.keys() <= suites["backlog"].keys()
                  else servers.kv739(options.build, groups=4)) as cluster:
                run_all(programs, "kv739", cluster.redis_ports)
                for server in cluster.servers.values():
                    fixture.check("runs scripts failed" not in server.output(), server.log)


if __name__ == "__main__":
    main()
