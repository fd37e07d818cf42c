"""Hosts that share only a network. Each has its own name, processes, and directories that change.

They have the installed programs, and run a service with the command line of its unit.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import fixture

CLIENT = "app"
# The users of the packages are other names of the test's user.
USERS = ("root", "kv739", "kv739-backup")


def unit_value(name: str, unit: str = "kv739d") -> str:
    template, at, instance = unit.partition("@")
    text = (fixture.ROOT / f"config/{template}{at}.service").read_text().replace("%i", instance)
    return re.findall(rf"^{name}=-?(.*)$", text, re.MULTILINE)[0]


def address_of(name: str, subnet: int = 74) -> str:
    return f"10.{subnet}.0.{200 if name == CLIENT else name.removeprefix('db')}"


class Host:
    def __init__(self, site: "Site", name: str) -> None:
        self.site, self.name, self.root = site, name, site.home / name
        self.home = self.root / "home"  # where its commands run
        for directory in ("etc/kv739", "run", "lib/kv739", "backups", "home"):
            (self.root / directory).mkdir(parents=True)
        self.learn_names()
        self.write("/etc/passwd", "".join(f"{user}:x:0:0::/:/bin/sh\n" for user in USERS))
        self.write("/etc/group", "".join(f"{user}:x:0:\n" for user in USERS))
        self.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        self.write("/etc/kv739/kv739d.yaml",
                   (fixture.ROOT / "cmake/package/kv739d.yaml").read_text())
        (self.root / "etc").rename(self.root / "upper")
        (self.root / "work").mkdir()
        holder = site.spawn(
            ["unshare", "-nmupf", "--kill-child", "--mount-proc", "sh", "-ec",
             f"cd {self.root}; hostname {name};"
             " mount -t overlay -o lowerdir=/etc,upperdir=upper,workdir=work overlay /etc;"
             " mount --bind run /run; mount --bind lib /var/lib;"
             " mount --bind backups /var/backups; echo booted; while :; do sleep 3600; done"], name)
        fixture.wait_for("a host", lambda: holder.poll() is not None or holder.output())
        if "booted" not in holder.output():
            print(f"skipped: this machine cannot make the namespaces of a host: {holder.output()}")
            sys.exit(fixture.SKIPPED)
        (self.init,) = fixture.children_of(holder.pid)
        site.ip(f"link add name {name} type veth peer name eth0 netns {self.init}",
                f"link set {name} master br0 up")
        self.run(f"ip link set lo up; ip address add {address_of(name)}/24 dev eth0;"
                 " ip link set eth0 up")

    def learn_names(self, subnet: int = 74, domain: str = "") -> None:
        # Debian gives a host's own name a loopback address.
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n"
                   + "".join(f"{address_of(other, subnet)} {other}{domain}\n"
                             for other in self.site.names if other != self.name or domain))

    def forget_names(self) -> None:
        self.write("/etc/hosts", "127.0.0.1 localhost\n")

    def move_to(self, subnet: int) -> None:
        self.run("ip -4 address flush dev eth0;"
                 f" ip address add {address_of(self.name, subnet)}/24 dev eth0")

    def write(self, path: str, text: str) -> None:
        if hasattr(self, "init"):
            self.site.call(self.command(f"cat >{path}"), text).check_returncode()
        else:
            (self.root / path.lstrip("/")).write_text(text)

    def command(self, script: str) -> list[str]:
        return ["nsenter", "-t", str(self.init), "-n", "-m", "-u", "-p", "sh", "-ec",
                f"cd {self.home}; {script}"]

    def run(self, script: str, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        result = self.site.call(self.command(script), stderr=subprocess.STDOUT)
        fixture.check(may_fail or result.returncode == 0, result)
        return result

    def start_unit(self, unit: str, programs: Path | None = None) -> fixture.Process:
        variables = unit_value("EnvironmentFile", unit)
        directory = programs or self.site.prefix / "bin"
        command = unit_value("ExecStart", unit).replace("/usr/bin/", f"{directory}/")
        # Unlike the shell, systemd takes the rest of a line as the value.
        return self.site.spawn(self.command(
            f"set -a; {unit_value('Environment', unit)}; ! test -e {variables} ||"
            f""" eval "$(sed -E 's/=(.*)/="\\1"/' {variables})"; exec {command}"""),
            f"{self.name}-{unit}")

    def start_service(self, programs: Path | None = None) -> None:
        self.service = self.start_unit("kv739d", programs)

    def stop_service(self) -> int:
        (main,) = fixture.children_of(self.service.pid)
        os.kill(main, signal.SIGTERM)
        return self.service.wait(fixture.TIMEOUT_S)

    def lose_power(self) -> None:
        for pid in fixture.children_of(self.service.pid):
            for process in (*fixture.children_of(pid), pid):
                os.kill(process, signal.SIGKILL)
        self.service.wait(fixture.TIMEOUT_S)
        self.run("rm -rf /run/*")


class Site(fixture.Sandbox):
    """The hosts db1 to db`count`, and the client's. Enter a private network first."""

    def __init__(self, build: Path, count: int) -> None:
        super().__init__()
        self.prefix = self.home / "usr"
        for component in ("lib739kv", "Unspecified"):
            self.call(["cmake", "--install", build, "--prefix", self.prefix, "--component",
                       component]).check_returncode()
        libraries = next(self.prefix.glob("**/lib739kv.so.1")).parent
        self.environment |= {"PATH": f"{self.prefix}/bin:{self.environment['PATH']}",
                             "LD_LIBRARY_PATH": str(libraries)}
        self.names = [*(f"db{n + 1}" for n in range(count)), CLIENT]
        self.ip("link add name br0 type bridge", "link set br0 up")
        self.callback(self.ip, "link delete br0")
        self.hosts = {name: Host(self, name) for name in self.names}
        self.app = self.hosts[CLIENT]

    def ip(self, *commands: str) -> None:
        self.call(["ip", "-batch", "-"], "\n".join(commands) + "\n").check_returncode()

    def mock(self, name: str, script: str) -> None:
        """Replaces a program on all hosts."""
        (self.prefix / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.prefix / "bin" / name).chmod(0o755)

    def host_of(self, server: str) -> Host:
        return self.hosts[server.split(":")[0]]

    def kv739(self, *arguments: str, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        return self.app.run(shlex.join(["kv739", *arguments]), may_fail)
