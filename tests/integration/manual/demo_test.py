#!/usr/bin/python3
"""Runs `kv739 demo` through a pipe and on a terminal, in a private network.

    tests/integration/manual/demo_test.py [--build DIR] [TEST...]

The demo's cluster also serves the tests of the classic kv739_start and of `-c HOST`.
"""

import ctypes
import json
import os
import pty
import re
import select
import shutil
import signal
import socket
import subprocess
import termios
import time
import urllib.request
from pathlib import Path

import fixture
from fixture import OPTIONS, TIMEOUT_S, wait_for


def processes_in(directory: Path) -> list[str]:
    """The command lines that name the directory."""
    lines = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            lines.append(path.read_text(errors="replace"))
        except OSError:
            continue
    return [line for line in lines if str(directory) in line]


class Demo:
    """A running demo. Its standard output and error are one stream."""

    def __init__(self, environment: dict[str, str], terminal: bool) -> None:
        self.unread = ""
        if terminal:
            self.output, self.terminal = pty.openpty()
            self.input = self.output
            termios.tcsetwinsize(self.terminal, (50, 200))
            self.modes = termios.tcgetattr(self.terminal)
            theirs = (self.terminal, self.terminal)
            launcher = ["setsid", "--ctty"]
        else:
            (their_input, self.input), (self.output, their_output) = os.pipe(), os.pipe()
            theirs = (their_input, their_output)
            launcher = []
        self.process = subprocess.Popen([*launcher, "kv739", "demo"], env=environment,
                                        stdin=theirs[0], stdout=theirs[1], stderr=theirs[1])
        if not terminal:
            for end in theirs:
                os.close(end)

    def expect(self, pattern: str) -> re.Match[str]:
        deadline = time.monotonic() + TIMEOUT_S
        while not (match := re.search(pattern, self.unread)):
            ready, _, _ = select.select([self.output], [], [], max(0, deadline - time.monotonic()))
            data = os.read(self.output, 65536) if ready else b""
            if not data:
                raise AssertionError(f"expected {pattern!r} in:\n{self.unread}")
            self.unread += data.decode(errors="replace")
        self.unread = self.unread[match.end():]
        return match

    def type(self, text: str, pattern: str = "") -> re.Match[str]:
        os.write(self.input, text.encode())
        return self.expect(pattern)

    def await_start(self) -> None:
        self.console = self.expect(r"\AConsole: (\S+)\s")[1]
        self.redis_port = int(self.expect(r"redis-cli -p (\d+)\s")[1])
        self.config = Path(self.expect(r"kv739 -c (\S+) status")[1])
        self.expect("delete their data")


class DemoTest(fixture.Case):
    def setUp(self) -> None:
        self.temporary = self.home / "tmp"
        self.temporary.mkdir()

    def launch(self, terminal: bool = False, **variables: str) -> Demo:
        demo = Demo({**self.cluster.environment, "TMPDIR": str(self.temporary), "TERM": "xterm",
                     "XDG_STATE_HOME": str(self.home), **variables}, terminal)
        self.addCleanup(demo.process.wait)
        self.addCleanup(demo.process.terminate)
        return demo

    def start(self, terminal: bool = False, **variables: str) -> Demo:
        demo = self.launch(terminal, **variables)
        demo.await_start()
        return demo

    def kv739(self, config: object, *words: str) -> subprocess.CompletedProcess[str]:
        return self.cluster.kv739("-c", str(config), *words, may_fail=True)

    def leftovers(self) -> list[object]:
        return [*processes_in(self.temporary), *self.temporary.iterdir()]

    def test_a_piped_session(self) -> None:
        other = socket.create_server(("127.0.0.1", 7000))
        self.addCleanup(other.close)
        demo = self.start(KV739_CONFIG="127.0.0.1:7000", KV739_CA="/missing/ca.crt")
        self.assertEqual(demo.console, "http://127.0.0.1:8080/")
        with urllib.request.urlopen(demo.console + "v1/status", timeout=TIMEOUT_S) as response:
            self.assertEqual(len(json.load(response)["servers"]), 5)
        self.assertEqual(len(processes_in(self.temporary)), 6)
        with socket.create_connection(("127.0.0.1", demo.redis_port), TIMEOUT_S) as redis:
            redis.sendall(b"PING\r\n")
            self.assertEqual(redis.recv(100), b"+PONG\r\n")
        demo.type("GET users/ann\n", "Madison")
        demo.type("watch stats/visits --count 2\n", r"put\sstats/visits\s\d+\sput")
        self.assertEqual(self.kv739("127.0.0.1", "get", "greeting").stdout, "hello\n")
        mistyped = self.kv739("clustr", "get", "greeting")
        self.assertEqual(mistyped.returncode, 2)
        self.assertRegex(mistyped.stderr, "No such file.*does not resolve")

        number = demo.type("kill leader\n", r"server (\d) is down")[1]
        demo.type("put a 1\nstatus\n", "stored(?s:.*)DEGRADED")
        demo.type(f"start {number}\n", f"127.0.0.1:5005{number} started")
        demo.type("kill 6\n", "no such server: 6")
        demo.type("kill 1 2 3 4 5\nstart\nget a greeting\n", "a\t1\ngreeting\thello")
        os.close(demo.input)
        self.assertEqual(demo.process.wait(TIMEOUT_S), 2)  # of `kill 6`
        self.assertEqual(self.leftovers(), [])
        self.assertEqual(select.select([other], [], [], 0)[0], [])

    def test_a_terminal(self) -> None:
        demo = self.start(terminal=True)
        demo.expect("kv739> ")
        demo.type("get us\ta\t\n", "Madison(?s:.*)kv739> ")
        demo.type("get orders/\t", "orders/open/  orders/shipped/")
        demo.type("\x03", r"\^C(?s:.*)kv739> ")
        demo.type("put 'my key' spaced\n", "stored(?s:.*)kv739> ")
        demo.type("get my\t\n", r"\nspaced(?s:.*)kv739> ")
        demo.type("watch stats/visits\n", r"put\s+stats/visits")
        demo.type("\x03", "kv739> ")
        # At the prompt Ctrl-C must already be a key: as a signal it would be lost.
        self.assertFalse(termios.tcgetattr(demo.terminal)[3] & termios.ISIG)
        demo.type("\x03")
        self.assertEqual(demo.process.wait(TIMEOUT_S), 0)
        self.assertEqual(self.leftovers(), [])

    def test_signals_end_demos_that_run_side_by_side(self) -> None:
        busy = socket.create_server(("127.0.0.1", 8082))
        self.addCleanup(busy.close)
        watching, prompting = self.launch(), self.launch(terminal=True)
        for demo in (watching, prompting):
            demo.await_start()
        self.assertEqual({watching.console, prompting.console},
                         {"http://127.0.0.1:8090/", "http://127.0.0.1:8100/"})
        watching.type("watch stats/visits\n", "put")
        prompting.expect("kv739> ")
        for demo in (watching, prompting):
            demo.process.terminate()
            self.assertEqual(demo.process.wait(TIMEOUT_S), 128 + signal.SIGTERM)
        self.assertEqual(termios.tcgetattr(prompting.terminal), prompting.modes)
        self.assertEqual(self.leftovers(), [])

    def test_signals_during_the_start(self) -> None:
        for number in (signal.SIGINT, signal.SIGHUP, signal.SIGKILL):
            demo = self.launch()
            wait_for("six processes", lambda: len(processes_in(self.temporary)) == 6)
            demo.process.send_signal(number)
            self.assertIn(demo.process.wait(TIMEOUT_S), (128 + number, -signal.SIGKILL))
            wait_for("the cleanup", lambda: not self.leftovers())

    def test_without_a_working_server(self) -> None:
        alone = shutil.copy(OPTIONS.build / "client/command/kv739", self.home)
        environment = {"TMPDIR": str(self.temporary), "LD_LIBRARY_PATH": f"{OPTIONS.build}/client"}

        def expect_failure(code: int, message: str) -> None:
            ended = subprocess.run([alone, "demo"], env=environment, capture_output=True, text=True,
                                   stdin=subprocess.DEVNULL, timeout=TIMEOUT_S, check=False)
            self.assertEqual(ended.returncode, code)
            self.assertIn(message, ended.stderr)
            self.assertEqual(self.leftovers(), [])

        expect_failure(127, "install the package kv739-server")
        server = self.home / "kv739d"
        server.write_text("#!/bin/sh\necho it is broken\n")
        server.chmod(0o755)
        expect_failure(3, "it is broken")

    def test_the_classic_start_replaces_a_stopped_server(self) -> None:
        demo = self.start()
        library = ctypes.CDLL(str(OPTIONS.build / "client/lib739kv.so"))
        library.kv739_last_error.restype = ctypes.c_char_p
        self.assertEqual(library.kv739_init(bytes(demo.config)), 0)
        self.addCleanup(library.kv739_shutdown)

        def renamed() -> list[str]:
            identities = demo.config.parent.glob("data/*.old.*/identity")
            return sorted(path.parent.name for path in identities)

        # The first server is started through another server, the second one through the socket.
        for clean, run_directory in ((1, self.home), (0, demo.config.parent)):
            os.environ["KV739_RUN_DIR"] = str(run_directory)
            self.assertEqual(library.kv739_die(b"127.0.0.1:50051", clean), 0)
            self.assertEqual(library.kv739_start(b"127.0.0.1:50051", 1), 0,
                             library.kv739_last_error())
        both = ["127.0.0.1-50051.old.1", "127.0.0.1-50051.old.2"]
        self.assertEqual(renamed(), both)
        wait_for("five voters", lambda: "can lose 2" in self.kv739(demo.config, "status").stdout)
        self.assertEqual(self.kv739(demo.config, "check").returncode, 0)

        demo.type("kill 2\nserver start --new 127.0.0.1:50052\n", "not empty")
        demo.type("kill 3 4\n", "server 4 is down")
        self.assertEqual(library.kv739_start(b"127.0.0.1:50052", 1), -1)
        self.assertIn(b"group 0 has no majority", library.kv739_last_error())
        self.assertEqual(renamed(), both)
        demo.type("start 2\nget greeting\n", "hello")


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
