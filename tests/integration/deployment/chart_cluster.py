#!/usr/bin/python3
"""Runs the commands of docs/operating/kubernetes.md against a real control plane, under load.

    tests/integration/deployment/chart_cluster.py [--build DIR] CASE

It needs the programs of `./run install test kubernetes`, and is skipped without them.
"""

import contextlib
import ctypes
import http.client
import itertools
import json
import os
import random
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import containers
import fixture
from chart import require
from container_network import Network
from containers import PEERS, commands
from fixture import check, wait_for
from kubelet import Kubernetes, repeating

PATIENCE_S = 900
PREVIOUS_RELEASE = "ed7c7a64"  # 0.7.0
# Only waits and sizes differ from the chart's defaults.
VALUES = {"settings": {"membership": {"calm_s": 5, "retire_after_s": 20},
                       "storage": {"wal_segment_bytes": "8MiB"}}}


class Site(Kubernetes):
    """The operator's shell, and the clients of the release `name`."""

    def __init__(self, network: Network) -> None:
        super().__init__(network)
        self.name = "kv739"
        self.acknowledged: list[str] = []
        self.numbers = itertools.count()
        self.token = ""
        self.own_certificates = False
        Path("values.json").write_text(json.dumps(VALUES))
        Path("config").symlink_to(fixture.ROOT / "config")

    def run(self, *lines: str) -> str:
        for line in lines:
            print("$", line, flush=True)
            line = re.sub(r"kubectl -n kv739 exec (\S+) --",
                          lambda match: shlex.join(self.pods[match[1]].container.enter), line)
            line = re.sub(r"^(helm -n kv739 install .*)", r"\1 --values values.json", line)

            def attempt() -> subprocess.CompletedProcess[str] | None:
                # On a busy host, kv739 can find the servers unreachable (3) or degraded (4).
                result = self.network.cluster.call(["bash", "-c", line], timeout_s=PATIENCE_S)
                return None if "nsenter" in line and result.returncode in (3, 4) else result

            result = self.until(line, attempt)
            check(result.returncode == 0, result)
        return result.stdout

    def try_helm(self, *arguments: str, release: str = "kv739") -> str:
        """Changes nothing. Returns the error, if the chart rejects the command."""
        result = self.network.cluster.call(
            ["helm", "-n", "kv739", *arguments, "--dry-run=server", release, "config/helm/kv739"])
        return result.stderr if result.returncode else ""

    def kv739(self, arguments: str) -> str:
        return self.run(f"kubectl -n kv739 exec {self.name}-0 -- kv739 {arguments}")

    def has_hash_tags(self) -> bool:
        first, second = (json.loads(self.kv739(f"-c localhost --json ring {key}"))["slot"]
                         for key in ("{a}1", "{a}2"))
        return bool(first == second)

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        """Polls slowly, because a condition may cost a TLS handshake with every server."""
        return wait_for(what, lambda: condition() or time.sleep(3), PATIENCE_S)

    def connect(self, port: int, address: str = "", tls: bool = True) -> socket.socket:
        """By default, through the Service."""
        address = address or random.choice(self.endpoints.get(self.name, [""]))
        if not address:
            raise ConnectionRefusedError("the Service has no endpoint")
        connection = socket.create_connection((address, port), 30)
        if not tls:
            return connection
        return ssl.create_default_context(cafile="ca.crt").wrap_socket(
            connection, server_hostname=self.name)

    def http(self, method: str, path: str, body: str | None = None, port: int = 8080,
             address: str = "", tls: bool = True) -> tuple[int, str]:
        with contextlib.closing(http.client.HTTPConnection(self.name, port)) as connection:
            connection.sock = self.connect(port, address, tls)
            connection.request(method, path, body,
                               {"Authorization": f"Bearer {self.token}"} if tls else {})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def metric(self, name: str, *addresses: str) -> list[float]:
        """By default, of all servers that respond."""
        text = ""
        for address in addresses or self.endpoints[f"{self.name}-peers"]:
            with contextlib.suppress(OSError):
                text += self.http("GET", "/metrics", None, 9090, address, self.own_certificates)[1]
        return [float(value) for value in re.findall(rf"^{name}\b.* (\S+)$", text, re.MULTILINE)]

    @contextlib.contextmanager
    def load(self, may_fail: bool = False) -> Iterator[None]:
        """Three clients write new keys, whose values are the keys. None retries a request."""
        failures = []
        library = ctypes.CDLL(os.environ["LIB739KV"])
        config = f"dns://{PEERS}?ca=ca.crt&token={self.token}"
        check(library.kv739_init(config.encode()) == 0, config)

        # Each returns an error, or nothing.
        def native(key: str) -> object:
            old = ctypes.create_string_buffer(4096)
            return min(0, library.kv739_put(key.encode(), key.encode(), old))

        def https(key: str) -> object:
            response = self.http("PUT", f"/v1/kv/{key}", key)
            return response[0] >= 300 and response

        def redis(key: str) -> object:
            with self.connect(6379) as connection:
                for command in (f"AUTH {self.token}", f"SET {key} {key}"):
                    connection.sendall(f"{command}\r\n".encode())
                    if (reply := connection.recv(4096)) != b"+OK\r\n":
                        return repr(reply)
                return None

        def write(client: Callable[[str], object]) -> None:
            key = f"{client.__name__}-{next(self.numbers)}"
            try:
                error = client(key)
            except (OSError, http.client.HTTPException) as exception:
                error = repr(exception)
            if error:
                failures.append(f"{time.strftime('%T', time.gmtime())} {key}: {error}")
            else:
                self.acknowledged.append(key)

        def wait_for_writes() -> None:
            start = len(self.acknowledged)
            wait_for("a write of each client",
                     lambda: len({key.split("-")[0] for key in self.acknowledged[start:]}) == 3)

        with contextlib.ExitStack() as clients:
            for client in (native, https, redis):
                clients.enter_context(repeating(lambda client=client: write(client), 0.5))
            wait_for_writes()
            yield
            wait_for_writes()
        library.kv739_shutdown()
        print(f"{len(self.acknowledged)} acknowledged, {len(failures)} failed", *failures[:10],
              sep="\n")
        check(may_fail or not failures, "requests have failed")

    def check_keys(self) -> None:
        self.kv739("status")
        lines = self.kv739("export").splitlines()
        stored = {record["key"]: record["value"] for record in map(json.loads, lines)}
        lost = [key for key in self.acknowledged if stored.get(key) != key]
        check(self.acknowledged and not lost, f"lost writes: {lost}")


@contextlib.contextmanager
def installed(network: Network, *install: str, own_certificates: bool = False) -> Iterator[Site]:
    """At the end, the cluster must be healthy and have every acknowledged write.

    `install` has the commands for an earlier release.
    """
    site = Site(network)
    site.own_certificates = own_certificates
    with repeating(site.sync, 1):
        site.run(*(commands("Certificates") if own_certificates
                   else ["kubectl create namespace kv739"]),
                 "kubectl label namespace kv739 pod-security.kubernetes.io/enforce=restricted",
                 *(install or commands("Install")))
        site.token = site.run(*commands("Connect")).strip()
        yield site
        site.check_keys()


def rollout(site: Site) -> None:
    with site.load():
        site.run(*commands("Update"))
        check(all(pod.spec["image"].endswith(":v2") for pod in site.pods.values()), "new pods")
    starts = sorted(pod.started_at for pod in site.pods.values() if pod.is_server)
    check("does not pause" in site.run("helm -n kv739 get notes kv739")
          or all(second - first > 35 for first, second in itertools.pairwise(starts)),
          f"an update must outlast the DNS caches after each pod: {starts}")


def server_down(site: Site) -> None:
    def upgrade(*values: str) -> str:
        return site.try_helm("upgrade", "--reset-then-reuse-values",
                             *(f"--set={value}" for value in values))

    site.run("kubectl taint nodes --all closed:NoSchedule", "kubectl -n kv739 delete pod kv739-4")
    check(not upgrade("image=other"), "an upgrade may begin with the server that is down")
    site.run("kubectl -n kv739 delete pod kv739-0")
    for change in ("image=other", "settings.log.level=warn", "resources.limits.memory=4Gi"):
        check("while kv739-0 is not ready" in upgrade(change), change)
    check(not upgrade("replicas=6"), "more servers stop none")
    force = upgrade("image=other").split()[-1]
    check(not upgrade("image=other", force), force)
    site.run("helm -n kv739 upgrade kv739 config/helm/kv739 --reuse-values --set " + force)
    check(force not in upgrade("image=other") != "", "the next upgrade is checked again")
    site.run("kubectl taint nodes --all closed-")
    site.until("five endpoints", lambda: len(site.endpoints.get("kv739", [])) == 5)


def volumes(site: Site) -> None:
    with site.load(may_fail=True):
        pods = dict(site.pods)
        site.run(*commands("Enlarge the volumes"),
                 "kubectl -n kv739 rollout status statefulset/kv739")
        check(site.pods == pods, "larger volumes need no restart")
        for ordinal in range(5):
            name, old = f"kv739-{ordinal}", site.volumes[f"data-kv739-{ordinal}"]
            committed = max(site.metric("raft_committed_index"))
            site.run(*(line.replace("kv739-2", name) for line in commands("Replace a volume")))
            wait_for(f"{name} is ready", lambda: name in site.pods and site.pods[name].ready,
                     PATIENCE_S)
            new = site.volumes[f"data-{name}"]
            check(new != old and shutil.disk_usage(new).total == 20 << 30, "a new, larger volume")
            # The copy is too fast to be overtaken by the next deletion, so check it directly.
            applied = site.metric("kv739_applied_index", site.pods[name].container.address)
            check(applied >= [committed], f"{name} is ready without its data: {applied}")


def scaling(site: Site) -> None:
    with site.load():
        site.run(*commands("Scale up"))
        site.until("two groups with about half of the slots",
                   lambda: sum(slots > 1900 for slots in site.metric("kv739_slots")) == 10)
        site.run(*commands("Scale down"))
        check(len(json.loads(site.kv739("--json status"))["servers"]) == 5, "five servers")
        # Kv739ServerDown must not report the removed servers.
        site.until("only five peers", lambda: site.metric("kv739_peer_connected") == [1] * 20)


def full_volumes(site: Site) -> None:
    with site.load(may_fail=True):
        directories = [site.volumes[f"data-kv739-{ordinal}"] for ordinal in range(5)]
        site.run(*(f"mount -o remount,size=200M {directory}" for directory in directories))
        site.until("full disks", lambda: site.metric("kv739_writes_refused") == [1] * 5)
        old = site.pods["kv739-4"]
        site.run("kubectl -n kv739 delete pod kv739-4")
        site.until("a new pod", lambda: site.pods.get("kv739-4", old) is not old)
        site.until("five endpoints", lambda: len(site.endpoints.get("kv739", [])) == 5)
        key = site.acknowledged.pop(0)
        check(site.http("PUT", "/v1/kv/new", "value")[0] >= 500, "a write")
        check(site.http("GET", f"/v1/kv/{key}") == (200, key), "a read")
        check(site.http("DELETE", f"/v1/kv/{key}")[0] == 204, "a delete")
        site.run(*(f"mount -o remount,size=10G {directory}" for directory in directories))


def maintenance(network: Network) -> None:
    with installed(network) as site:
        for step in (volumes, server_down, full_volumes, rollout, scaling):
            step(site)
            site.check_keys()


def restore(network: Network) -> None:
    with installed(network) as site:
        with site.load():
            check(site.has_hash_tags(), "hash tags")
            site.until("zones", lambda: site.metric("kv739_groups_at_zone_risk") == [0] * 5)
            site.until("a backup", lambda: site.metric("kv739_backup_age_seconds"))
        stopped = time.monotonic()
        site.until("a newer restore point", lambda: time.monotonic() - stopped - 1 > min(
            site.metric("kv739_backup_age_seconds"), default=PATIENCE_S))
        uninstall, *install, wait = commands("Restore a lost cluster")
        # Helm returns although the restore cannot even start.
        site.run(uninstall, "kubectl -n kv739 delete pvc data-kv739-{0..4}",
                 "kubectl taint nodes --all closed:NoSchedule", *install)
        site.until("a rejected upgrade", lambda: "would stop the restore" in site.try_helm(
            "upgrade", "--reuse-values", release="kv739-b"))
        site.run("kubectl taint nodes --all closed-", wait)
        site.name = "kv739-b"
        site.run("kubectl -n kv739 rollout status statefulset/kv739-b")
        key = site.acknowledged[-1]
        check(site.http("GET", f"/v1/kv/{key}") == (200, key), "a read through the new Service")
        site.until("the new backup", lambda: "restore point" in "".join(
            pod.container.log() for name, pod in dict(site.pods).items() if "-b-backup" in name))
        # A second restore would fail, because the cluster has keys.
        site.run("helm -n kv739 upgrade kv739-b config/helm/kv739 --reuse-values",
                 "helm -n kv739 rollback kv739-b", wait)
        check("does not restore" in "".join(
            log.read_text() for log in Path().glob("*-b-restore-*.log")), "only one restore")


def extract(commit: str) -> str:
    """A command that puts the files of an earlier release into old/config."""
    archive = f"git -C {shlex.quote(str(fixture.ROOT))} archive {commit} config"
    return f"mkdir old && {archive} | tar -xC old"


def released_chart(network: Network) -> None:
    install, *wait = commands("Install")
    install = install.replace("config/", "old/config/")
    with installed(network, extract(PREVIOUS_RELEASE), install, *wait) as site:
        rollout(site)
        site.run("helm -n kv739 upgrade kv739 config/helm/kv739 --reuse-values "
                 "--set settings.redis.transaction_bytes=64MiB")
        site.run("helm -n kv739 rollback kv739 2", *wait)


def released_manifests(network: Network) -> None:
    apply, wait = commands("Without Helm")
    with (installed(network, extract(PREVIOUS_RELEASE),
                    "sed -i s/hash_tags=on/hash_tags=off/ old/config/kubernetes/cluster.conf",
                    apply.replace("config/", "old/config/"), wait, own_certificates=True) as site,
          site.load(may_fail=True)):
        old = list(site.pods.values())
        site.run(apply, wait)
        check(not any(pod in old for pod in site.pods.values() if pod.is_server), "new pods")
        site.run(*commands("Replace a volume"), wait)
        check(not site.has_hash_tags(), "the cluster keeps its slot function")


if __name__ == "__main__":
    require("etcd", "helm", "kubectl", "kube-apiserver", "kube-controller-manager",
            "kube-scheduler")
    sys.exit(containers.main(maintenance, restore, released_chart, released_manifests))
