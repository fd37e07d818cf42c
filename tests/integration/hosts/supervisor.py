#!/usr/bin/python3
"""Stops and starts the servers of one host. separate_hosts.py has the other cases."""

import json
import os
import shutil
import signal
import socket

import fixture


class Supervisor(fixture.Case):
    def start(self, *ports: int) -> fixture.Process:
        self.cluster.configure([f"127.0.0.1:{port}" for port in ports])
        return self.cluster.start_supervised()

    def servers(self, verb: str, *ports: int) -> None:
        for port in ports:
            self.cluster.kv739("server", verb, f"127.0.0.1:{port}")

    def test_only_an_idle_supervisor_gives_way(self) -> None:
        first = self.start(7001, 7002, 7003)
        for verb in ("stop", "kill"):
            self.servers(verb, 7001, 7002)
            self.assertEqual(self.cluster.call(["kv739d", "-c", self.cluster.config]).returncode, 3)
            self.servers("stop", 7003)
            second = self.cluster.start_supervised()
            self.assertEqual(first.wait(fixture.TIMEOUT_S), 0)
            first = second

    def test_a_start_port_never_takes_the_port_of_a_server(self) -> None:
        supervisor = self.start(7001, 17001, 27001)
        self.servers("stop", 17001, 7001, 27001)
        supervisor.says(":37001")
        self.assertEqual(supervisor.output().count("waiting for a start request"), 1)
        self.servers("start", 17001, 7001, 27001)
        self.cluster.wait_until_ready()
        self.cluster.kv739("member", "add", "127.0.0.1:37001")

    def test_an_unknown_server_is_a_usage_error_while_the_cluster_is_down(self) -> None:
        supervisor = self.start(7001, 7002, 7003)
        self.cluster.kv739("member", "add", "127.0.0.1:7004")
        self.servers("stop", 7004, 7001, 7002, 7003)

        def start(port: int) -> int:
            return self.cluster.kv739("server", "start", f"127.0.0.1:{port}",
                                      may_fail=True).returncode
        self.assertEqual(start(7009), 2)
        # Only the supervisor knows this one. It starts, but cannot catch up.
        client = self.cluster.spawn(["kv739", "server", "start", "127.0.0.1:7004"])
        fixture.wait_for("its start",
                         lambda: supervisor.output().count("Started server 127.0.0.1:7004") == 2)
        client.stop()
        supervisor.stop()
        self.assertEqual((start(7009), start(7001)), (2, 1))

    def auto(self, *flags: str) -> fixture.Process:
        """Runs 7001 as the service does behind NAT, and two other servers as plain processes."""
        cluster = self.cluster
        cluster.configure([f"127.0.0.1:{port}" for port in (7001, 7002, 7003)])
        process = cluster.spawn(["kv739d", "--cluster", cluster.config, "--listen", "auto",
                                 "--data", cluster.data(0), *flags],
                                KV739_LISTEN=cluster.address(0))
        cluster.launch(1)
        cluster.launch(2)
        cluster.wait_until_ready()
        # From now on, commands do not find the supervisor's socket, as on another host.
        cluster.environment["KV739_RUN_DIR"] = str(self.home / "elsewhere")
        return process

    def crash(self) -> None:
        os.kill(int((self.cluster.data(0) / "LOCK").read_text()), signal.SIGKILL)

    def audited(self, what: str) -> list[dict[str, str]]:
        log = self.cluster.data(0) / "access.log"
        lines = log.read_text().splitlines() if log.exists() else []
        return [json.loads(line) for line in lines if what in line and "only_ask" not in line]

    def test_a_killed_server_can_be_started(self) -> None:
        supervisor = self.auto()
        self.crash()
        supervisor.says("was killed by signal 9")
        self.servers("start", 7001)
        self.cluster.wait_until_ready()

    def test_without_a_supervisor_a_crash_ends_the_process(self) -> None:
        server = self.auto("--no-supervisor")
        self.crash()
        self.assertEqual(server.wait(fixture.TIMEOUT_S), -signal.SIGKILL)

    def test_the_start_port_checks_and_records_its_callers(self) -> None:
        self.cluster.kv739("cert", "cluster", "cluster.pem")
        supervisor = self.auto()
        tokens = {role: self.cluster.kv739("token", "add", f"a-{role}", "--role", role,
                                           "--write-ca", f"{role}.crt").stdout.strip()
                  for role in ("reader", "admin")}
        self.servers("stop", 7001)
        supervisor.says("waiting for a start request")

        def start(role: str) -> int:
            return self.cluster.call(
                ["env", f"KV739_TOKEN={tokens[role]}", f"KV739_CA={role}.crt", "kv739", "-c",
                 "127.0.0.1:7001", "server", "start", "127.0.0.1:7001"]).returncode
        self.assertNotEqual(start("reader"), 0)
        with socket.create_connection(("127.0.0.1", 17001)) as plain:
            plain.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            fixture.wait_for("the stranger's line", lambda: self.audited("requires TLS"))
        self.assertEqual(start("admin"), 0)
        fixture.wait_for("the start's line", lambda: self.audited("a-admin"))
        outcomes = {line["who"]: line["outcome"] for line in self.audited("Admin.StartServer")}
        self.assertEqual(outcomes["a-admin"], "ok")
        self.assertNotEqual(outcomes["a-reader"], "ok")

    def test_the_audit_log_of_a_start_port_does_not_block_a_new_server(self) -> None:
        supervisor = self.auto()
        self.servers("stop", 7001)
        supervisor.says("it waits for")
        shutil.rmtree(self.cluster.data(0))
        self.cluster.data(0).mkdir()
        (self.cluster.data(0) / "access.log").write_text("{}\n")
        self.cluster.kv739("server", "start", "--new", "127.0.0.1:7001")
        fixture.wait_for("the start's line", lambda: self.audited("Admin.StartServer"))


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
