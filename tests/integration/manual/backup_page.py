#!/usr/bin/python3
"""Runs the commands of docs/operating/backups.md on real servers, in the page's order.

The test causes each disaster, and checks the keys afterwards. It judges the output as recipes.py
does. Like an operator, it replaces the page's example cut and date with those that it was shown.
Between the page's commands it tries bad input.

    tests/integration/manual/backup_page.py [--build DIR] [--print]
"""

import argparse
import contextlib
import json
import os
import pty
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import fixture
import recipes
from fixture import check, wait_for

PAGE = fixture.ROOT / "docs/operating/backups.md"
SERVERS = ["localhost:50051", "localhost:50052", "localhost:50053"]
KEYS = {"orders/17": "3 apples", "orders/18": "2 pears", "users/1": "Ada"}
MAIN = "backups/main"
cluster: fixture.Cluster


def run(arguments: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return cluster.call(["kv739", *shlex.split(arguments)], text)


def succeeds(arguments: str, text: str = "") -> str:
    result = run(arguments, text)
    check(result.returncode == 0, result)
    return result.stdout


def report(arguments: str) -> Any:
    return json.loads(succeeds(arguments + " --json"))


def fails(arguments: str, status: int, *messages: str) -> None:
    result = run(arguments)
    output = result.stdout + result.stderr
    check(result.returncode == status and all(part in output for part in messages), result)


def keys(options: str = "") -> dict[str, str]:
    lines = map(json.loads, succeeds("export " + options).splitlines())
    return {line["key"]: line["value"] for line in lines}


def put(values: dict[str, str]) -> None:
    succeeds("import -", "".join(
        json.dumps({"key": key, "value": value}) + "\n" for key, value in values.items()))


def version_of(key: str) -> int:
    return int(json.loads(succeeds(f"export --prefix {key}"))["version"])


def start(command: str) -> fixture.Process:
    return cluster.spawn(["bash", "-c", "exec " + command], command.split()[0])


class Page:
    def __init__(self, print_output: bool) -> None:
        self.steps = recipes.parse_page(PAGE.read_text())
        self.examples: dict[str, str] = {}  # an option, and the value to use for it
        self.print_output = print_output
        self.status = 0

    def take(self, beginning: str) -> recipes.Step:
        step = self.steps.pop(0)
        check(step.command.startswith(beginning), f"{PAGE}:{step.line}: expected {beginning}")
        for option, value in self.examples.items():
            step.command = re.sub(rf"{option} \S+", f"{option} {value}", step.command)
        step.expected = [line.replace("/home/ann", os.getcwd()) for line in step.expected]
        return step

    def judge(self, step: recipes.Step, status: int, output: str) -> None:
        if self.print_output:
            print(f"$ {step.command}\n{output}", end="", flush=True)
        elif problem := recipes.judge(step, recipes.Result(status, output)):
            raise AssertionError(f"{PAGE}:{step.line}: {problem}")

    def run(self, beginning: str, status: int = 0) -> str:
        step = self.take(beginning)
        result = cluster.call(["bash", "-c", f"(exit {self.status}); {step.command}"],
                              stderr=subprocess.STDOUT)
        self.status = result.returncode
        check(self.status == status, result)
        self.judge(step, self.status, result.stdout)
        return result.stdout


def save_point() -> Any:
    made = report(f"backup create {MAIN} --name main --keep-feed")
    check(made["verified"] and made["incremental"] and made["keys"] == len(keys()), made)
    return made["point"]


def make_backups(page: Page) -> None:
    put(KEYS)
    page.run("kv739 backup create backups/main")
    page.run("(umask 077")
    page.run("kv739 backup create backups/secret")
    for file in Path("backups").glob("*/*/*"):
        check(file.stat().st_mode & 0o777 == 0o600, file)

    step = page.take("kv739 backup follow")
    follow = start(step.command).says("saved restore point")
    fails(f"backup create {MAIN} --name main", 1, f"process {follow.pid} on ")
    check(follow.stop() == 0, follow.output())
    page.judge(step, 0, follow.output())


def run_service() -> None:
    """The unit's command with its template, split into words as systemd does."""
    unit = (fixture.ROOT / "config/kv739-backup@.service").read_text()
    settings = (fixture.ROOT / "config/backup.env").read_text()
    command = re.findall(r"^ExecStart=/usr/bin/(.*)", unit, re.MULTILINE)[0].replace("%i", "main")
    for name, value in re.findall(r"^(\w+)=(.*)", settings, re.MULTILINE):
        value = value.replace("/var/backups/kv739", "backups")
        command = command.replace(f"${{{name}}}", shlex.quote(value)).replace(f"${name}", value)
    follow = start(command + " --json --point-every 1s 2>/dev/null")
    wait_for("two points", lambda: follow.output().count("\n") >= 2)
    check(follow.stop() == 0, command)
    printed = [json.loads(line)["point"] for line in follow.output().splitlines()]
    listed = report(f"backup list {MAIN} --points")
    check(listed["newest_point"]["date"] == printed[-1]["date"], (listed, printed))
    dates = {point["cut"]: point["date"] for point in listed["points"]}
    check(all(dates[point["cut"]] == point["date"] for point in printed), (listed, printed))


def prove(page: Page) -> None:
    page.run("kv739 backup list")
    page.run("kv739 backup verify")
    page.run("kv739 export --from")
    check(keys(f"--from {MAIN} -c nowhere.conf") == KEYS, "export --from")
    check(succeeds(f"export --from {MAIN} --prefix users/ --format csv")
          == 'key,value,ttl_ms,expires_unix_ms\n"users/1","Ada","",""\n', "CSV")


def reject_bad_input() -> None:
    Path("other.key").write_text("ab" * 32)
    Path("notes").mkdir()
    Path("notes/todo.txt").write_text("")
    points = report(f"backup list {MAIN} --points")["points"]
    ends = (points[0]["date"], points[-1]["date"])
    for command in ("backup verify", "backup list", "restore --dry-run", "export --from"):
        fails(f"{command} backups/secret", 1, "--key-file")
        fails(f"{command} backups/secret --key-file other.key", 1, "another key")
        fails(f"{command} backups/none", 1)
    fails(f"backup verify {MAIN} --key-file notes/todo.txt", 2, "notes/todo.txt")
    fails(f"restore {MAIN} --replace --at 2001-01-01T00:00:00Z", 1, *ends)
    fails(f"restore {MAIN} --replace --dry-run --at '2999-01-01 00:00+01:00'", 0, ends[1])
    fails(f"restore {MAIN} --replace --cut 999", 1, *ends)
    fails(f"restore {MAIN}", 1, "--replace", "nothing was written")
    fails(f"restore {MAIN} --prefix o --as {'x' * 250}", 1, "rders/1", "nothing was written")
    fails(f"restore {MAIN} --slots lost", 1, "no slots are lost")
    fails("restore --abandon", 1, "no restore is in progress")
    fails("backup create notes", 1, "todo.txt")
    fails(f"backup create {MAIN} --name 'a b'", 2, "name")
    fails("backup create s3://bucket/path", 2, "--s3-endpoint")
    fails("backup create backups/none -c nowhere.conf", 2, "nowhere.conf")
    fails("backup forget nobody", 1, "main")
    fails(f"backup history {MAIN} no/such/key", 1, "no record")
    fails("export --from backups/secret --key-file backup.key --prefix orders/", 2, "users/")
    check(keys() == KEYS and not Path("backups/none").exists(), "a rejected command wrote")


def end_by_a_second_signal() -> None:
    os.mkfifo("silent.key")
    verify = start(f"kv739 backup verify {MAIN} --key-file silent.key")
    with open("silent.key", "w"):  # returns when the command waits for the key
        wait_for("the end", lambda: verify.terminate() or verify.poll() is not None)
    check(verify.returncode == -signal.SIGTERM, verify)


def undo_a_delete(page: Page) -> None:
    old_version = version_of("orders/17")
    succeeds("del --prefix orders/ --yes")
    after = save_point()
    _, cut, date = page.run("kv739 backup history").splitlines()[-1].split()[:3]
    change = report(f"backup history {MAIN} orders/17")["changes"][-1]
    check(change["change"] == "delete" and change["point_after"] == after, change)
    page.examples = {"--cut": cut, "--at": date}
    later = {"orders/18": "5 pears", "orders/19": "1 plum"}
    put(later)
    page.run("kv739 export --from")
    check(keys() == KEYS | later, keys())
    page.run("kv739 restore")
    page.run("kv739 get")
    copies = {"restored/orders/17": "3 apples", "restored/orders/18": "2 pears"}
    check(keys() == KEYS | later | copies, keys())
    page.run("kv739 restore")
    check(keys() == KEYS | copies and version_of("orders/17") > old_version, keys())


def undo_a_deployment(page: Page) -> None:
    put({"users/1": "garbage", "junk": "1"})
    damaged = keys()
    page.run("kv739 restore")
    check(keys() == damaged, "the dry run wrote")
    page.run("kv739 restore")
    check(keys() == KEYS, keys())


def lose_the_cluster(page: Page, servers: fixture.Process) -> None:
    save_point()
    old_version = version_of("users/1")
    servers.stop()
    shutil.rmtree("data")
    fails("backup create backups/none --timeout 200 --connect-timeout 100", 3, "localhost:5005")
    cluster.config.write_text("groups_per_five=2\n" + cluster.config.read_text())
    start(page.take("kv739d").command)
    wait_for("closed keys", lambda: "restore" in run("get users/1 --timeout 300").stderr)
    page.run("kv739 restore")
    page.run("kv739 status")
    fails(f"backup create {MAIN}", 1, "--new-cluster")
    page.run("kv739 backup create")
    check(keys() == KEYS and version_of("users/1") > old_version, keys())


def try_to_interrupt(arguments: str) -> int:
    """Lets a restore run in short steps, and sends SIGINT once it has closed copy/."""
    restore = start("kv739 " + arguments)

    def has_closed() -> bool:
        restore.send_signal(signal.SIGCONT)
        time.sleep(0.03)
        restore.send_signal(signal.SIGSTOP)
        return restore.poll() is not None or "restore" in run("get copy/1 --timeout 200").stderr

    wait_for("closed keys", has_closed)
    restore.send_signal(signal.SIGINT)
    restore.send_signal(signal.SIGCONT)
    return restore.wait(fixture.TIMEOUT_S)


def interrupt(arguments: str) -> None:
    for _ in range(5):
        if status := try_to_interrupt(arguments):
            break
        succeeds("del --prefix copy/ --yes")  # it finished within one step
    log = cluster.processes[-1].output()
    check(status == 130 and "--abandon" in log, (status, log))


def on_terminal(arguments: str) -> str:
    """What a command that succeeds prints on a terminal."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(["kv739", *shlex.split(arguments)], stdin=theirs, stdout=theirs,
                               stderr=theirs, env=cluster.environment, start_new_session=True)
    cluster.callback(process.kill)
    os.close(theirs)
    shown = b""
    with open(ours, "rb", buffering=0) as terminal, contextlib.suppress(OSError):
        while more := terminal.read(4096):
            shown += more
    check(process.wait() == 0, shown)
    return shown.decode()


def interrupt_a_restore(page: Page) -> None:
    many = {f"large/{n}": f"{n:200}" for n in range(5000)}
    put(many)
    succeeds("set large/session ann --ttl 1h")
    shown = on_terminal("backup create backups/large --prefix large/ --rate 1M")
    check(re.search(r"copying \[[#.]{20}\] +\d+ %.*\r\x1b\[Ksaved and verified", shown), shown)
    line = json.loads(succeeds("export --from backups/large --prefix large/session"))
    check(3_000_000 < line["ttl_ms"] < 3_600_000, line)

    restore = "restore backups/large --prefix large/ --as copy/"
    interrupt(restore)
    check(succeeds("get users/1").strip() == "Ada", "other keys are closed")
    fails(f"restore {MAIN} --replace", 1, "another restore")
    page.run("kv739 restore --abandon")
    check(not keys("--prefix copy/"), "abandoned keys stayed")
    interrupt(restore)
    done = report(restore)
    check(done["resumed"] and done["keys"] == len(many) + 1, done)
    check(len(keys("--prefix copy/")) == len(many) + 1, "keys are missing")


@contextlib.contextmanager
def changed(file: Path, content: bytes) -> Iterator[None]:
    original = file.read_bytes()
    file.write_bytes(content)
    yield
    file.write_bytes(original)


def corrupt_a_backup(page: Page) -> None:
    lost = sorted(Path(MAIN).iterdir())[-2]
    succeeds(f"backup create {MAIN} --name main --keep-feed")
    succeeds("set users/2 Bob")
    save_point()
    file = max(Path(MAIN).glob("*/*.events"))
    data = file.read_bytes()
    for content in (data[:-1], data[:-1] + bytes([data[-1] ^ 1])):
        with changed(file, content):
            fails(f"backup verify {MAIN}", 4, file.name)
    file.unlink()
    check(file.name in page.run("kv739 backup verify", status=4), file)
    page.run("echo $?")
    verdict = json.loads(run(f"backup verify {MAIN} --json").stdout)
    check(not verdict["good"] and verdict["problems"][0]["file"].endswith(file.name), verdict)
    whole = verdict["newest_intact_point"]
    fails(f"restore {MAIN} --replace", 4, file.name, whole["date"], "nothing was written")
    fails(f"export --from {MAIN}", 4, file.name, whole["date"])
    check(succeeds("get large/session").strip() == "ann", "a failed restore wrote")
    succeeds(f"restore {MAIN} --replace --dry-run --cut {whole['cut']}")

    page.run("kv739 backup create")
    page.run("kv739 backup prune")
    prune = f"backup prune {MAIN} --keep 1s"
    wait_for("old chains", lambda: len(report(prune + " --dry-run")["removed_chains"]) == 2)
    check(report(prune)["removed_chains"][-1] == file.parent.name, file)
    fails(prune, 0, f"{lost.name} is kept")
    check(report(f"backup verify {MAIN}")["good"], "the new chain is corrupt")


def run_page(page: Page) -> None:
    cluster.configure(SERVERS)
    servers = cluster.start_supervised()
    make_backups(page)
    run_service()
    prove(page)
    reject_bad_input()
    end_by_a_second_signal()
    undo_a_delete(page)
    undo_a_deployment(page)
    lose_the_cluster(page, servers)
    interrupt_a_restore(page)
    corrupt_a_backup(page)
    page.run("kv739 backup forget")
    fails("backup forget main", 1, "no backup is named main")
    check(not page.steps, f"not run: {page.steps}")
    check(not os.listdir("tmp"), "temporary files stayed")


def main() -> int:
    global cluster
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD, metavar="DIR")
    parser.add_argument("--print", action="store_true", help="print the output; do not compare")
    options = parser.parse_args()
    fixture.enter_private_network(required=True)
    with fixture.Cluster(options.build) as cluster:
        os.chdir(cluster.home)
        os.mkdir("tmp")
        cluster.environment["TMPDIR"] = f"{cluster.home}/tmp"
        run_page(Page(options.print))
    return 0


if __name__ == "__main__":
    sys.exit(main())
