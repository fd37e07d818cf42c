#!/usr/bin/python3
"""Stops and starts the servers of one `kv739d -c`. separate_hosts.py has the other cases."""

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


if __name__ == "__main__":
    fixture.run_tests(fixed_ports=True)
