#!/usr/bin/python3
"""Runs the commands of docs/operating/standby.md on two real clusters with TLS.

The backup is encrypted, and in a mock of S3. Clients transfer money and work on a job queue at
whichever cluster serves. No switch may change the total, and no planned one may lose a job.
Between the page's commands the test tries wrong ones, and takes the storage away.
"""

import http.server
import itertools
import json
import random
import re
import shlex
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

import fixture
import recipes
from fixture import check, wait_for

sys.path.append(str(fixture.ROOT / "tests/redis"))
import resp  # noqa: E402

PAGE = fixture.ROOT / "docs/operating/standby.md"
ACCOUNTS = [f"account/{n}" for n in range(20)]
TOTAL = 100 * len(ACCOUNTS)
WEST, EAST = "s3://west/main", "s3://east/main"


class S3(http.server.BaseHTTPRequestHandler):
    """Checks no signatures; backup_s3_test does."""
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    objects: dict[str, bytes] = {}
    denied: dict[str, str] = {}  # for an access key, the end of the paths that fail
    listed: set[str] = set()
    hangs = threading.Event()

    def log_message(self, *_: Any) -> None:
        pass

    def reply(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self) -> None:
        self.wfile.flush()  # "100 Continue"
        self.objects[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(200)

    def do_GET(self) -> None:
        if S3.hangs.is_set():
            self.close_connection = True
            self.rfile.read()  # until the program gives up
            return None
        path, _, query = self.path.partition("?")
        denied = S3.denied.get(re.findall(r"Credential=(\w+)", self.headers["Authorization"])[0])
        if denied is not None and path.endswith(denied):
            return self.reply(403, b"<Error><Code>AccessDenied</Code></Error>")
        if path in self.objects:
            return self.reply(200, self.objects[path])
        if not query:
            return self.reply(404, b"<Error><Code>NoSuchKey</Code></Error>")
        bucket, given = path.rstrip("/") + "/", dict(urllib.parse.parse_qsl(query))
        prefix, rows = bucket + given["prefix"], {}
        for name, data in sorted(self.objects.copy().items()):
            if not name.startswith(prefix) or name <= bucket + given.get("start-after", ""):
                continue
            if "delimiter" in given and "/" in name[len(prefix):]:
                folder = name[len(bucket):name.index("/", len(prefix)) + 1]
                rows[folder] = f"<CommonPrefixes><Prefix>{folder}</Prefix></CommonPrefixes>"
            elif len(rows) != int(given.get("max-keys", -1)):
                rows[name] = (f"<Contents><Key>{name[len(bucket):]}</Key>"
                              f"<Size>{len(data)}</Size></Contents>")
        S3.listed.update(rows)
        listed = "".join(rows.values())
        self.reply(200, f"<ListBucketResult>{listed}<IsTruncated>false</IsTruncated>"
                        "</ListBucketResult>".encode())


class Site(fixture.Cluster):
    def prepare(self, name: str, header: str, keys: Path, options: str) -> None:
        self.configure(3, redis=True)
        self.config.write_text(header + self.config.read_text())
        self.settings.write_text(
            f"tls: {{mode: require, ca: {keys}/ca.crt, certificate: {keys}/localhost.crt, "
            f"key: {keys}/localhost.key{f', revoked: {keys}/revoked.crl' * (name == 'west')}}}\n")
        self.environment |= {
            "KV739_CA": f"{keys}/ca.crt", "KV739_CERT": f"{keys}/root.crt",
            "KV739_KEY": f"{keys}/root.key", "OPTIONS": options,
            "AWS_ACCESS_KEY_ID": name, "AWS_SECRET_ACCESS_KEY": "secret"}
        self.tls = ssl.create_default_context(cafile=keys / "ca.crt")
        self.tls.load_cert_chain(keys / "root.crt", keys / "root.key")

    def run(self, command: str, status: int = 0, message: str = "") -> str:
        result = self.call(["bash", "-c", command], stderr=subprocess.STDOUT)
        check(result.returncode == status and message in result.stdout, result)
        return result.stdout

    def begin(self, command: str) -> fixture.Process:
        return self.spawn(["bash", "-c", "exec " + command], "-".join(command.split()[:3]))

    def redis(self) -> resp.Connection:
        connection = resp.Connection(self.redis_ports[0])
        connection.input.close()
        connection.socket = self.tls.wrap_socket(connection.socket, server_hostname="localhost")
        connection.input = connection.socket.makefile("rb")
        return connection

    def standby(self) -> Any:
        return (self.status().get("closed") or {}).get("standby") or {}

    def metric(self, name: str) -> float:
        url = f"https://127.0.0.1:{self.metrics_ports[0]}/metrics"
        with urllib.request.urlopen(url, context=self.tls) as response:
            found = re.search(f"^{re.escape(name)} (.*)", response.read().decode(), re.MULTILINE)
        return float(found[1]) if found else -1


class Clients:
    """For each site, one thread that keeps trying. A job is never added twice."""

    def __init__(self, sites: list[Site]) -> None:
        self.acknowledged: list[bytes] = []
        self.served = {site: 0 for site in sites}
        self.numbers = itertools.count()
        self.stopped = threading.Event()
        for site in sites:
            threading.Thread(target=self.work, args=[site], daemon=True).start()

    def work(self, site: Site) -> None:
        while not self.stopped.wait(0.05):
            try:
                with site.redis() as connection:
                    while not self.stopped.wait(0.01):
                        self.served[site] += self.round(connection)
            except OSError:
                pass

    def round(self, connection: resp.Connection) -> bool:
        job = b"%0200d" % next(self.numbers)  # so that the lists have pages
        if not isinstance(connection.call("RPUSH", "jobs", job), int):
            return False
        self.acknowledged.append(job)
        if random.random() < 0.6:
            connection.call("LMOVE", "jobs", "done", "LEFT", "RIGHT")
        payer, payee = random.sample(ACCOUNTS, 2)
        connection.pipeline(("MULTI",), ("DECRBY", payer, "7"), ("INCRBY", payee, "7"), ("EXEC",))
        return True

    def use(self, site: Site) -> None:
        enough = self.served[site] + 50
        wait_for("the clients", lambda: self.served[site] >= enough)

    def check(self, site: Site, jobs: list[bytes]) -> None:
        with site.redis() as connection:
            balances, waiting, done = connection.pipeline(
                ("MULTI",), ("MGET", *ACCOUNTS), ("LRANGE", "jobs", "0", "-1"),
                ("LRANGE", "done", "0", "-1"), ("EXEC",))[-1]
        check(sum(map(int, balances)) == TOTAL, balances)
        check(len(set(waiting + done)) == len(waiting + done), "a job is there twice")
        lost = set(jobs) - set(waiting + done)
        check(not lost, f"{len(lost)} of {len(jobs)} jobs are lost")


class StandbyPage(fixture.Case):
    def setUp(self) -> None:
        self.steps = recipes.parse_page(PAGE.read_text())
        self.tokens: list[str] = []
        storage = http.server.ThreadingHTTPServer(("127.0.0.1", 0), S3)
        threading.Thread(target=storage.serve_forever, daemon=True).start()
        self.addCleanup(storage.server_close)
        self.addCleanup(storage.shutdown)
        for command in ("ca", "server localhost 127.0.0.1", "user root --role admin",
                        "user ann --role reader"):
            self.cluster.kv739("cert", *command.split())
        (self.home / "backup.key").write_text(random.randbytes(32).hex())
        options = (f"--s3-endpoint http://127.0.0.1:{storage.server_port} "
                   f"--key-file {self.home}/backup.key")
        self.east, self.west = (self.enterContext(Site(fixture.OPTIONS.build)) for _ in range(2))
        self.east.prepare("east", "", self.home, options)
        self.west.prepare("west", "groups_per_five=2\n", self.home, options)

    def take(self, beginning: str, site: str) -> recipes.Step:
        step = self.steps.pop(0)
        step.command, _, place = step.command.partition("#")
        check(step.command.startswith(beginning) and place.split()[0].startswith(site), step)
        return step

    def type(self, site: Site, step: recipes.Step, more: str = "") -> str:
        output = site.run(f"{step.command} {more}")
        problem = recipes.judge(step, recipes.Result(0, output))
        check(not problem, f"{PAGE}:{step.line}: {problem}")
        return output

    def back_up(self, site: Site, command: str) -> fixture.Process:
        return site.begin(f"{command} --point-every 1s --verify-every 3s").says("saved restore")

    def switch(self, old: Site, new: Site, url: str, follower: fixture.Process) -> None:
        demote, promote = (recipes.Step(**vars(step) | {"command": step.command.replace(WEST, url)})
                           for step in self.planned)
        self.clients.use(old)
        point = self.type(old, demote).split()[-1]
        old.run("kv739 get account/1 --timeout 3000", 3, "demoted")
        old.run("kv739 status", 4, "demoted")
        wait_for("the metric", lambda: old.metric("kv739_standby_switching") == 1)
        new.run(promote.command.replace("815", "99999 --timeout 3000"), 1, "not 99999")
        promote.command = promote.command.replace("815", point)
        self.type(new, promote)
        self.clients.check(new, self.clients.acknowledged.copy())
        self.type(new, promote)  # as after a lost response
        self.assertEqual(follower.wait(fixture.TIMEOUT_S), 0, follower.output())
        self.clients.use(new)

    def add_token(self, site: Site, name: str) -> None:
        self.tokens.append(site.kv739("token", "add", name, "--role", "reader").stdout.strip())

    def accepted(self, site: Site) -> list[bool]:
        """For each token so far, and for the certificate of ann."""
        callers = [f"env -u KV739_CERT -u KV739_KEY KV739_TOKEN={one}" for one in self.tokens]
        callers.append(f"env KV739_CERT={self.home}/ann.crt KV739_KEY={self.home}/ann.key")
        return [site.call([*caller.split(), "kv739", "get", ACCOUNTS[0], "--timeout", "3000"]
                          ).returncode == 0 for caller in callers]

    def add_old_chains(self) -> set[str]:
        """Returns a name from each of those that nobody needs to list."""
        names = [[f"/west/main/2020010{day}t000000z-00000001/{1:012}-{n:013}-00000001-0000.events"
                  for n in range(101)] for day in range(1, 4)]
        S3.objects.update({name: b"x" for chain in names for name in chain})
        return {chain[-1] for chain in names[:-1]}

    def set_up_standby(self) -> tuple[fixture.Process, fixture.Process]:
        east, west = self.east, self.west
        east.start()
        with east.redis() as connection:
            connection.call("MSET", *(part for name in ACCOUNTS for part in (name, "100")))
        east.run("kv739 namespace add old --prefix old/")
        for name in ("leaked", "app"):
            self.add_token(east, name)
        self.clients = Clients([east, west])
        self.addCleanup(self.clients.stopped.set)
        backup = self.back_up(east, self.take("kv739 backup follow", "east").command)
        west.begin(f"{self.take('kv739d', 'west').command} --settings {west.settings}")
        follow = self.take("kv739 standby follow", "west").command
        follower = west.begin(follow).says("the standby has restore point")
        wait_for("a healthy standby", lambda: west.status()["verdict"] == "ok")
        self.type(west, self.take("kv739 status", "west"))

        east.run("kv739 namespace remove old && kv739 namespace add new --prefix new/ --sorted")
        wait_for("namespaces", lambda: ["new"] == [
            one["name"] for one in west.status().get("namespaces", [])])
        verified = west.metric("kv739_standby_verified_timestamp_seconds")
        wait_for("a comparison",
                 lambda: west.metric("kv739_standby_verified_timestamp_seconds") > verified > 0)
        self.assertGreater(west.metric("kv739_standby_point_timestamp_seconds"), verified)
        self.assertEqual(west.metric("kv739_restore_in_progress"), 0)
        return backup, follower

    def try_wrong_commands(self) -> None:
        east, west = self.east, self.west
        west.run("kv739 get account/1 --timeout 3000", 3, "standby")
        west.run("kv739 restore --abandon", 1, "standby")
        west.run("kv739 standby demote", 1, "standby")
        west.run(f"kv739 standby promote {WEST} $OPTIONS", 1, "seems to run")
        east.run(f"kv739 standby promote {WEST} $OPTIONS", 1, "not a standby")
        east.run(f"kv739 standby follow {WEST} $OPTIONS", 1, "--await-restore")
        east.run(f"kv739 standby follow {WEST} --replace $OPTIONS", 1, "own backup")
        east.run(f"kv739 standby demote {EAST} $OPTIONS", 1, "no restore point")
        east.run("kv739 standby demote && kv739 standby demote --undo")
        self.clients.use(east)

    def lose_the_storage_for_a_while(self) -> None:
        # The standby comes first: once the backup fails, there is no new point to be denied.
        S3.denied = {"west": ".point"}
        wait_for("the standby's reason", lambda: self.west.standby()["delay"] == "storage failure")
        S3.denied = {"west": ".point", "east": ".point"}
        wait_for("the backup's reason", lambda: self.east.metric(
            'kv739_backup_delayed{name="main",reason="storage failure"}') == 1)
        self.east.run("kv739 status", 0, "delayed: storage failure")
        S3.denied = {}
        wait_for("no delay", lambda: not self.west.standby()["delay"]
                 and not self.east.status()["backups"][0]["delay"])

    def service(self, url: str) -> str:
        """The unit's command with its template."""
        unit = (fixture.ROOT / "config/kv739-standby.service").read_text()
        settings = (fixture.ROOT / "config/standby.env").read_text()
        names = re.findall(r"^(\w+)=", settings, re.MULTILINE)
        command: str = re.findall(r"^ExecStart=/usr/bin/(.*)", unit, re.MULTILINE)[0]
        return f"env {names[0]}={url} {names[1]}=\"$OPTIONS\" sh -c {shlex.quote(command)}"

    def test_there_and_back(self) -> None:
        east, west = self.east, self.west
        east_backup, follower = self.set_up_standby()
        self.try_wrong_commands()
        self.lose_the_storage_for_a_while()
        self.planned = [self.take("kv739 standby demote", "east"),
                        self.take("kv739 standby promote", "west")]
        disaster = self.take("kv739 standby promote", "west")
        unneeded = self.add_old_chains()
        self.switch(east, west, WEST, follower)
        self.assertFalse(unneeded & S3.listed)
        self.assertEqual(self.accepted(west), [True, True, True])
        west.run("kv739 token remove leaked")
        self.add_token(west, "app")
        self.cluster.kv739("cert", "revoke", "ann.crt", "--dir", ".")
        wait_for("the revocation", lambda: self.accepted(west) == [False, False, True, False])
        west.run(self.service(WEST), 0, "has taken over")
        west.run(f"kv739 standby follow {WEST} --replace $OPTIONS", 0, "has taken over")
        west.run(f"kv739 backup create {WEST} $OPTIONS", 1, "another cluster")

        west_backup = self.back_up(west, self.take("kv739 backup follow", "west").command)
        east_backup.stop()
        self.type(east, self.take("kv739 standby demote", "east"))
        self.type(east, self.take("kv739 backup forget", "east"))
        follow = self.take("kv739 standby follow", "east").command
        own = east.kv739("token", "add", "own", "--role", "admin").stdout.strip()
        east.run(f"env -u KV739_CERT -u KV739_KEY KV739_TOKEN={own} {follow}", 1,
                 "primary's tokens")
        follower = east.begin(follow).says("the standby has restore point")
        east.run(f"kv739 standby promote {WEST} $OPTIONS", 1, f"standby of {EAST}")
        self.switch(west, east, EAST, follower)
        self.assertEqual(self.accepted(east), [False, False, True, False])

        # East is the primary again, and is lost.
        west_backup.stop()
        url = "s3://west/second"
        east_backup = self.back_up(east, f"kv739 backup follow {url} $OPTIONS")
        follow = f"kv739 standby follow {url} --replace $OPTIONS"
        west.run(follow, 1, "backup forget main")
        west.run("kv739 backup forget main")
        followers = [west.begin(follow).says("the standby has"), west.begin(follow)]
        wait_for("one to give way", lambda: [1] == [one.poll() for one in followers if one.poll()])
        saved = self.clients.acknowledged.copy()
        # The next point's cut may have been taken already.
        later = max(int(name.split("/")[-1][:12]) for name in S3.objects.copy() if "second" in name)
        wait_for("a later point", lambda: west.standby()["point"] >= later + 4)
        east_backup.stop(signal.SIGKILL)
        east.kill(0, 1, 2)
        disaster.command = disaster.command.replace(WEST, url)
        west.run(disaster.command, 1, "--force")
        S3.denied = {"west": ""}
        west.run(disaster.command, 1, "--force")
        S3.denied = {}
        S3.hangs.set()
        west.run(f"{disaster.command} --timeout 1000", 3, "without --force")
        S3.hangs.clear()
        for verb in ("demote", f"promote {url} $OPTIONS", f"follow {url} $OPTIONS"):
            east.run(f"kv739 standby {verb} --timeout 500 --connect-timeout 100", 3)
        self.type(west, disaster, "--force")
        self.clients.check(west, saved)
        self.clients.use(west)
        check(json.loads(west.run("kv739 status --json")).get("closed") is None, "closed keys")
        check(not self.steps, f"not run: {self.steps}")


class LostStorage(fixture.Case):
    def test_a_standby_keeps_its_point(self) -> None:
        primary, backup = self.cluster, self.cluster.home / "backup"
        primary.configure(3)
        primary.start()
        primary.kv739("put", "a", "old")
        primary.kv739("backup", "create", backup)
        shutil.copytree(backup, primary.home / "older")
        primary.kv739("put", "a", "new")
        primary.kv739("backup", "create", backup)
        standby = self.enterContext(fixture.Cluster(fixture.OPTIONS.build))
        standby.configure(3)
        standby.start()
        follow = ["kv739", "standby", "follow", str(backup), "--replace"]
        standby.spawn(follow).says("the standby has").stop()

        backup.rename(primary.home / "newer")
        (primary.home / "older").rename(backup)
        standby.spawn(follow).says("has no point after").stop()
        typo = standby.kv739("standby", "promote", f"{backup}x", "--force", may_fail=True)
        self.assertIn(f"standby of {backup};", typo.stderr.replace("file://", ""))
        shutil.rmtree(backup)
        promote = ["standby", "promote", backup, "--force"]
        self.assertIn("no restore point", standby.kv739(*promote).stderr)
        self.assertEqual(standby.kv739("get", "a").stdout.strip(), "new")

        # A forgotten service must not bring the old keys back.
        (primary.home / "newer").rename(backup)
        standby.kv739("standby", "demote")
        self.assertIn("--discard-after", standby.call(follow).stderr)
        standby.kv739("standby", "demote", "--undo")

    def test_a_demotion_does_not_wait_for_the_periodic_point(self) -> None:
        primary = self.cluster
        primary.configure(3)
        primary.start()
        follow = "kv739 backup follow backup --point-every 5m"
        primary.spawn(follow.split()).says("saved restore")
        last = 0
        for change in ("put a 1", "namespace add new --prefix new/"):
            primary.kv739(*change.split())
            point = primary.kv739("standby", "demote", "backup", "--timeout", "20000").stdout
            self.assertGreater(int(point), last)
            last = int(point)
            primary.kv739("standby", "demote", "--undo")


if __name__ == "__main__":
    fixture.run_tests()
