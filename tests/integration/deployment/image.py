#!/usr/bin/python3
"""Builds config/containers/Dockerfile with podman, and runs the image in namespaces.

The images and the compiler cache stay in .local/image, so only the first run compiles everything.
The exit status is 77 without root or the programs of `./run install test image`.
"""

import ctypes
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import fixture
from container_network import Container, Network
from containers import request, succeeds
from fixture import check, wait_for

STATE = fixture.ROOT / ".local/image"
# STATE is mounted here, because podman limits the length of its paths and records them.
STORE = "/var/lib/containers"
FILES = fixture.ROOT / "config/containers"
DATA, CONFIG = "/var/lib/kv739", "/etc/kv739"
CLUSTER_FILE, SETTINGS = f"{CONFIG}/cluster.conf", f"{CONFIG}/kv739d.yaml"
CURL = {"Host": "localhost:8080"}
CONSOLE = CURL | {"Origin": "http://localhost:8080", "Sec-Fetch-Site": "same-origin"}
OTHER_SITE = CURL | {"Origin": "http://example.com", "Sec-Fetch-Site": "cross-site"}


def podman(*arguments: str | Path, capture: bool = False) -> str:
    return subprocess.run(
        ["podman", f"--root={STORE}/storage", f"--runroot={STORE}/run", f"--tmpdir={STORE}/libpod",
         "--events-backend=none", *arguments], env=os.environ | {"TMPDIR": f"{STORE}/tmp"},
        check=True, text=True, stdout=subprocess.PIPE if capture else None).stdout


def import_debian(scratch: Path) -> None:
    """Stands in for the Dockerfile's base images, so that no registry is needed."""
    tree, archive = scratch / "debian", scratch / "debian.tar"
    subprocess.run(["debootstrap", "--variant=minbase", "bookworm", tree], check=True)
    # Debian's own image has the security updates too, and only those have clang-22.
    sources = tree / "etc/apt/sources.list"
    line = sources.read_text()
    sources.write_text(line + line.replace(" bookworm", "-security bookworm-security"))
    shutil.copy(shutil.which("micromamba"), tree / "usr/bin")
    # It downloads through the host's network, so it trusts the same authorities.
    authorities = "usr/local/share/ca-certificates"
    shutil.copytree(f"/{authorities}", tree / authorities, dirs_exist_ok=True)
    subprocess.run(["tar", "-cf", archive, "-C", tree, "."], check=True)
    podman("import", "--change=ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin", archive,
           "localhost/debian:12")
    podman("tag", "debian:12", "localhost/debian:12-slim", "localhost/mambaorg/micromamba:2")


class Image:
    def __init__(self, name: str, *options: str) -> None:
        # podman's own format has no health check.
        podman("build", "--isolation=chroot", "--pull=never", "--layers", "--format=docker",
               "--build-arg=KV739_JOBS", "--file", FILES / "Dockerfile", "--tag", name, *options,
               fixture.ROOT)
        self.name = name
        (self.details,) = json.loads(podman("image", "inspect", name, capture=True))
        self.root = podman("image", "mount", name, capture=True).strip()


class Running:
    """Does what `docker run` does. A volume's source is a name, or a Path to mount read-only."""

    def __init__(self, network: Network, image: Image, hostname: str, volumes: dict[str, Any],
                 *command: str) -> None:
        self.details, config = image.details, image.details["Config"]
        self.container = container = network.add(hostname)
        network.dns.hosts[hostname] = container.address
        home = network.cluster.home
        top = home / f"{container.name}-root"
        top.mkdir()
        root = top / "merged"
        steps = [["hostname", hostname], ["mount", "-t", "tmpfs", "tmpfs", top],
                 ["mkdir", top / "upper", top / "work", root],
                 ["mount", "-t", "overlay", "overlay", root, "-o",
                  f"lowerdir={image.root},upperdir={top}/upper,workdir={top}/work"],
                 ["mount", "-t", "proc", "proc", root / "proc"],
                 ["mount", "--rbind", "/dev", root / "dev"]]
        hosts = home / f"{container.name}-hosts"
        hosts.write_text(f"127.0.0.1 localhost\n::1 localhost\n{container.address} {hostname}\n")
        anonymous = {path: f"anonymous-{container.name}" for path in config["Volumes"]}
        files = {"/etc/hosts": hosts, "/etc/resolv.conf": Path("/etc/resolv.conf")}
        for target, source in (anonymous | files | volumes).items():
            inside = f"{root}{target}"
            if isinstance(source, Path):
                steps += [["touch", inside], ["mount", "--bind", "-r", source, inside]]
                continue
            if not (home / source).exists():
                steps += [["cp", "-a", inside, home / source]]
            steps += [["mount", "--bind", home / source, inside]]
        user, _, group = config["User"].partition(":")
        self.as_user = ["setpriv", f"--reuid={user}", f"--regid={group or user}", "--clear-groups",
                        "--pdeathsig=keep", "env", "-i", *config["Env"]]
        steps += [["exec", "chroot", root, *self.as_user, *config.get("Entrypoint", []),
                   *(command or config["Cmd"])]]
        container.start(["unshare", "--mount", "--uts", "--pid", "--kill-child", "sh", "-ec",
                         "\n".join(shlex.join(map(str, step)) for step in steps)], {})

    def pid(self) -> int:
        process = self.container.process
        return wait_for("process 1", lambda: process.check_running()
                        or fixture.children_of(process.pid))[0]

    def entered(self) -> Container:
        """Its commands run as with `docker exec`."""
        self.container.enter = ["nsenter", f"--target={self.pid()}", "--all", "--root", "--wd",
                                *self.as_user]
        return self.container

    def run(self, command: str) -> str:
        return succeeds(self.entered(), command).strip()

    def is_healthy(self) -> bool:
        kind, command = self.details["Healthcheck"]["Test"]
        check(kind == "CMD-SHELL", kind)
        return self.entered().run("sh", "-c", command).returncode == 0

    def healthy(self) -> "Running":
        wait_for(f"{self.container.name} is healthy", self.is_healthy)
        return self

    def add_token(self) -> None:
        self.token = self.run("kv739 token add me --role admin")
        (self.container.cluster.home / "ca.crt").write_text(self.run(f"cat {CONFIG}/ca.crt"))

    def request(self, path: str, headers: dict[str, str], **more: str) -> tuple[int, str]:
        return request(self.container, path, tls=True,
                       headers=headers | {"Authorization": f"Bearer {self.token}"}, **more)

    def redis(self, *command: str) -> str:
        """From the bridge's address, like a request through a published port."""
        return self.container.cluster.call(
            ["redis-cli", "--tls", "--cacert", "ca.crt", "--pass", self.token,
             "-h", self.container.address, *command]).stdout.strip()

    def kill(self) -> None:
        os.kill(self.pid(), signal.SIGKILL)
        self.container.wait()

    def stop(self) -> None:
        os.kill(self.pid(), signal.Signals[self.details["Config"]["StopSignal"]])
        check(self.container.wait() == 0, self.container.log())


def rejects(network: Network, image: Image, volumes: dict[str, Any], reason: str,
            status: int = 3) -> None:
    def contents() -> dict[Path, bytes | bool]:
        return {path: path.is_file() and path.read_bytes()
                for path in (network.cluster.home / volumes[DATA]).rglob("*")}

    before = contents()
    container = Running(network, image, "kv1", volumes).container
    check(container.wait() == status and reason in container.log(), container.log())
    check(contents() == before, "the volume has changed")


def writes_through_published_ports(server: Running) -> None:
    server.add_token()
    check(request(server.container, "/v1/scan", tls=True, headers=CURL)[0] == 401, "no token")
    for headers, allowed in ((CURL, True), (CONSOLE, True), (OTHER_SITE, False)):
        status, body = server.request("/v1/kv/greeting", headers, method="PUT", body="hello")
        check(200 <= status < 300 if allowed else status == 403, (headers, status, body))
    check(server.request("/v1/check", CONSOLE)[0] == 200, "the console's check")
    check(server.redis("eval", "return redis.call('incr', KEYS[1])", "1", "count") == "1", "incr")


def has_the_writes(server: Running) -> None:
    server.add_token()
    check(server.request("/v1/kv/greeting", CURL) == (200, "hello"), "get")
    check(server.redis("get", "count") == "1", "the counter")


def single_server(network: Network, image: Image) -> None:
    config = {CONFIG: f"{image.name}-config"}
    volumes = {DATA: f"{image.name}-single"} | config
    (create,) = re.findall(r"(?m)^docker run --rm -v config:/etc/kv739 kv739 (.*)",
                           (fixture.ROOT / "docs/start/install.md").read_text())
    check(Running(network, image, "once", config, *create.split()).container.wait() == 0, create)
    server = Running(network, image, "first", volumes).healthy()
    check(Path(f"/proc/{server.pid()}").stat().st_uid != 0, "the server runs as root")
    check("OK: single server" in server.run("kv739 status"), "status")
    writes_through_published_ports(server)
    server.kill()

    rejects(network, image, volumes | {CLUSTER_FILE: FILES / "cluster.conf"}, "a single server")
    # As with Docker, the mount point stays in the volume. It could be a half-written file.
    rejects(network, image, volumes, "0 servers", status=2)
    (network.cluster.home / config[CONFIG] / "cluster.conf").unlink()
    rejects(network, image, {DATA: volumes[DATA]}, "kv739 cert cluster", status=2)

    server = Running(network, image, "second", volumes).healthy()
    has_the_writes(server)
    client = Running(network, image, "app", config,
                     *"kv739 -c second:50051 get greeting".split())
    check(client.container.wait() == 0 and client.container.log() == "hello\n", "another container")
    server.stop()

    server = Running(network, image, "third", {DATA: volumes[DATA]}, "kv739-start", "--insecure")
    check(request(server.healthy().container, "/v1/kv/greeting", headers=CURL) == (200, "hello"),
          "get")
    server.stop()

    # Another command, as in the Helm chart.
    server = Running(network, image, "fourth", volumes, "kv739d", "--single",
                     f"--data={DATA}/data", f"--settings={SETTINGS}").healthy()
    check(server.run("kv739 get greeting") == "hello", "get")
    server.stop()


def compose(network: Network, image: Image) -> None:
    printed = subprocess.check_output(["docker-compose", "config", "--format=json"], cwd=FILES)
    services = json.loads(printed)["services"]
    for service in services.values():
        check(all(port["host_ip"] == "127.0.0.1" for port in service.get("ports", [])), service)
    (build,) = (service["build"] for service in services.values() if "build" in service)
    check(Path(build["context"], build["dockerfile"]) == FILES / "Dockerfile", build)

    def start(name: str) -> Running:
        service = services[name]
        volumes = {volume["target"]: (Path if volume["type"] == "bind" else str)(volume["source"])
                   for volume in service["volumes"]}
        return Running(network, image, service.get("hostname", name), volumes,
                       *service["command"] or [])

    names = [name for name in services if "credentials" in services[name].get("depends_on", {})]
    check(start("credentials").container.wait() == 0, "cluster.pem")
    first = start(names[0])
    wait_for("the first server waits", lambda: request(first.container, "/readyz", True)[0] == 503)
    check(not first.is_healthy(), "healthy without a majority")
    servers = {names[0]: first} | {name: start(name) for name in names[1:]}
    for server in servers.values():
        server.healthy()
    first.run("kv739 status --wait")
    writes_through_published_ports(first)

    first.kill()
    servers["kv2"].run("kv739 --timeout 60000 put missed yes")
    secret = {f"{CONFIG}/cluster.pem": network.cluster.home / "config/cluster.pem"}
    rejects(network, image, {DATA: "kv1"} | secret, "a member of cluster")
    # As at every `docker compose up`. The servers must still accept each other.
    check(start("credentials").container.wait() == 0, "cluster.pem")
    servers["kv1"] = start("kv1").healthy()
    servers["kv1"].run("kv739 status --wait")
    has_the_writes(servers["kv1"])
    check(servers["kv1"].redis("get", "missed") == "yes", "the write that kv1 missed")
    for name in ("kv1", "kv6"):  # the spare is never the leader
        servers[name].run("kv739 check")
    for server in servers.values():
        server.stop()


def main() -> int:
    programs = ("podman", "debootstrap", "docker-compose", "redis-cli", "micromamba")
    missing = [program for program in programs if not shutil.which(program)]
    clone_newns = 0x20000
    if missing or os.geteuid() != 0 or ctypes.CDLL(None).unshare(clone_newns) != 0:
        print(f"skipped: needs {', '.join(missing) or 'root'}; as root: ./run install test image")
        return fixture.SKIPPED
    (STATE / "tmp").mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "--bind", "--mkdir", STATE, STORE], check=True)
    with fixture.Sandbox() as sandbox:
        if not podman("images", "--quiet", "debian:12-slim", capture=True):
            import_debian(sandbox.home)
        Image("builder", "--target=build")  # with a name, its layers are not pruned
        image, numeric = Image("kv739"), Image("numeric", "--build-arg=RUN_AS=10739:10739")
        podman("image", "prune", "--force")
        check(numeric.details["Config"]["User"] == "10739:10739", numeric.details)
        network = Network(sandbox)
        single_server(network, image)
        single_server(network, numeric)
        compose(network, image)
    return 0


if __name__ == "__main__":
    sys.exit(main())
