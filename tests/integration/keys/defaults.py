#!/usr/bin/python3
"""What users get without a setting: hash tags, private files, and a safe terminal."""

import contextlib
import os
import pty
import stat
import subprocess
import tty

import fixture


class HashTags(fixture.Case):
    def has_tags(self):
        slots = {self.cluster.kv739("ring", f"{{tag}}{n}").stdout.split(",")[0] for n in range(3)}
        return len(slots) == 1

    def test_a_new_cluster_has_them(self):
        self.cluster.configure(3, groups_per_five=2)
        self.cluster.start()
        self.assertTrue(self.has_tags())
        self.assertIn("hash_tags=on\n", self.cluster.kv739("member", "file").stdout)

    def test_a_single_server_has_them(self):
        self.cluster.start_supervised("--single")
        self.assertTrue(self.has_tags())

    def test_an_existing_cluster_keeps_its_choice(self):
        cluster = self.cluster
        cluster.configure(3, groups_per_five=2)
        without_line = cluster.config.read_text()
        cluster.config.write_text("hash_tags=off\n" + without_line)
        cluster.start()
        keys = [f"{{tag}}{n}" for n in range(8)]
        for key in keys:
            cluster.kv739("set", key, "v")
        cluster.kill(0, 1, 2)
        cluster.config.write_text(without_line)
        (cluster.data(0) / "cluster_map").unlink()
        cluster.start()
        self.assertFalse(self.has_tags())
        cluster.kv739("get", *keys)
        self.assertIn("hash_tags=off\n", cluster.kv739("member", "file").stdout)


class Privacy(fixture.Case):
    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))
        for name in ("wal", "db"):
            (self.home / "data" / name).mkdir(parents=True)
        self.cluster.start_supervised("--single", "--data", "data")

    def on_terminal(self, *arguments):
        ours, theirs = pty.openpty()
        tty.setraw(theirs)
        subprocess.run(["kv739", *arguments], env=self.cluster.environment, stdout=theirs,
                       stderr=theirs, check=True, timeout=fixture.TIMEOUT_S)
        os.close(theirs)
        shown = b""
        with contextlib.suppress(OSError):  # a terminal ends with an error
            while part := os.read(ours, 4096):
                shown += part
        os.close(ours)
        return shown.decode()

    def test_only_a_terminal_shows_the_old_value(self):
        self.cluster.kv739("set", "k", "secret")
        self.assertIn("secret", self.on_terminal("put", "k", "secret"))
        for command in ("put k secret", "del k"):
            self.assertNotIn("secret", self.cluster.kv739(*command.split()).stderr)

    def test_only_a_terminal_gets_control_characters_escaped(self):
        value = "a\x1b[2J\u009b\\\n\tb"
        self.cluster.kv739("set", "k", value)
        self.assertEqual(self.cluster.kv739("get", "k").stdout, value + "\n")
        self.assertEqual(self.on_terminal("get", "k"), "a\\x1b[2J\\xc2\\x9b\\\n\tb\n")
        for command in ("export --format csv", "export", "get k --json"):
            shown = self.on_terminal(*command.split())
            self.assertIn("[2J", shown)
            self.assertFalse({"\x1b", "\u009b"} & set(shown), shown)

    def test_files_are_for_their_owner(self):
        self.cluster.kv739("set", "k", "v", "--session-file", "session")
        (self.home / "input").write_text('{"key":"a","value":"b"}\n{"key":"c"}\n')
        self.cluster.kv739("import", "input", "--skip-bad", "bad", may_fail=True)
        stored = [path for path in (self.home / "data").rglob("*") if path.is_file()]
        self.assertTrue(stored)
        for path in (self.home / "session", self.home / "bad", *stored):
            with self.subTest(path=path):
                self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600)


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
