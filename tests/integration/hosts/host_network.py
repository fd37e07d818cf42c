"""Hosts that share only a network. Each has its own name, processes, /etc, /run and /var/lib.

They have the installed programs, and run the service with the command line of its unit.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import fixture

UNIT = (fixture.ROOT / "config/kv739d.service").read_text()
CLIENT = "app"


def unit_value(name: str) -> str:
    return re.findall(rf"^{name}=-?(.*)$", UNIT, re.MULTILINE)[0]


def address_of(name: str) -> str:
    return "10.74.0.200" if name == CLIENT else f"10.74.0.{name.removeprefix('db')}"


class Host:
    def __init__(self, site: "Site", name: str) -> None:
        self.site, self.name, self.root = site, name, site.home / name
        for directory in ("etc/kv739", "run", "lib/kv739"):
            (self.root / directory).mkdir(parents=True)
        # Debian gives a host's own name a loopback address.
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {name}\n" + "".join(
            f"{address_of(other)} {other}\n" for other in site.names if other != name))
        self.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        self.write("/etc/kv739/kv739d.yaml",
                   (fixture.ROOT / "cmake/package/kv739d.yaml").read_text())
        (self.root / "etc").rename(self.root / "upper")
        (self.root / "work").mkdir()
        holder = site.spawn(
            ["unshare", "-nmupf", "--kill-child", "--mount-proc", "sh", "-ec",
             f"cd {self.root}; hostname {name};"
             " mount -t overlay -o lowerdir=/etc,upperdir=upper,workdir=work overlay /etc;"
             " mount --bind run /run; mount --bind lib /var/lib; echo booted;"
             " while :; do sleep 3600; done"], name)
        fixture.wait_for("a host", lambda: holder.poll() is not None or holder.output())
        if "booted" not in holder.output():
            print(f"skipped: this machine cannot make the namespaces of a host: {holder.output()}")
            sys.exit(fixture.SKIPPED)
        (self.init,) = fixture.children_of(holder.pid)
        site.ip(f"link add name {name} type veth peer name eth0 netns {self.init}",
                f"link set {name} master br0 up")
        self.run(f"ip link set lo up; ip address add {address_of(name)}/24 dev eth0;"
                 " ip link set eth0 up")

    def write(self, path: str, text: str) -> None:
        if hasattr(self, "init"):
            self.site.call(self.command(f"cat >{path}"), text).check_returncode()
        else:
            (self.root / path.lstrip("/")).write_text(text)

    def command(self, script: str) -> list[str]:
        return ["nsenter", "-t", str(self.init), "-n", "-m", "-u", "-p", "sh", "-ec",
                f"cd {self.site.home}; {script}"]

    def run(self, script: str, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        result = self.site.call(self.command(script), stderr=subprocess.STDOUT)
        fixture.check(may_fail or result.returncode == 0, result)
        return result

    def start_service(self) -> None:
        variables = unit_value("EnvironmentFile")
        command = unit_value("ExecStart").replace("/usr/", f"{self.site.prefix}/")
        self.service = self.site.spawn(self.command(
            f"set -a; {unit_value('Environment')}; ! test -e {variables} || . {variables};"
            f" exec {command}"), f"{self.name}-service")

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

    def host_of(self, server: str) -> Host:
        return self.hosts[server.split(":")[0]]

    def kv739(self, *arguments: str, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        return self.app.run(shlex.join(["kv739", *arguments]), may_fail)
