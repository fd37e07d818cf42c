#!/usr/bin/python3
"""Runs servers as config/kubernetes describes them, in network namespaces.

    tests/integration/deployment/containers.py [--build DIR] CASE

The exit status is 0 if the case passes, 1 if it fails, and 77 if there is no private network.
"""

import argparse
import contextlib
import ctypes
import http.client
import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

import fixture
from container_network import Container, Network
from fixture import check, wait_for

MANIFESTS = fixture.ROOT / "config/kubernetes"
PAGE = (fixture.ROOT / "docs/operating/kubernetes.md").read_text()
KUSTOMIZATION = yaml.safe_load((MANIFESTS / "kustomization.yaml").read_text())
OBJECTS = {(item["kind"], item["metadata"]["name"]): item for name in KUSTOMIZATION["resources"]
           for item in yaml.safe_load_all((MANIFESTS / name).read_text())}
SET = OBJECTS["StatefulSet", "kv739"]["spec"]
POD = SET["template"]["spec"]
(SERVER,) = POD["containers"]
PORTS = {port["name"]: port["containerPort"] for port in SERVER["ports"]}
VOLUMES = {volume["name"]: volume for volume in POD["volumes"]}
NAMESPACE = KUSTOMIZATION["namespace"]
PEERS = f"{SET['serviceName']}.{NAMESPACE}.svc.cluster.local"
SERVICE_NAMES = [f"kv739{rest}" for rest in
                 ("", f".{NAMESPACE}", f".{NAMESPACE}.svc", f".{NAMESPACE}.svc.cluster.local")]


def succeeds(container: Container, command: str) -> str:
    result = container.run(*shlex.split(command))
    check(result.returncode == 0, result)
    return result.stdout


def request(container: Container, path: str, tls: bool = False, port: int = 8080,
            method: str = "GET", **more: Any) -> tuple[int, str]:
    """From the host, like a kubelet or a published port. The status is 0 without a response."""
    connection = http.client.HTTPConnection(container.address, port, timeout=10)
    if tls:
        connection = http.client.HTTPSConnection(container.address, port, timeout=10,
                                                 context=ssl._create_unverified_context())
    with contextlib.closing(connection):
        try:
            connection.request(method, path, **more)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""


def commands(heading: str) -> list[str]:
    """The shell commands in one section of the manual's page."""
    section = PAGE.split(f"# {heading}\n")[1].split("\n#")[0].replace("\\\n", "")
    return [line.strip() for block in re.findall(r"```sh\n(.*?)\n *```", section, re.DOTALL)
            for line in block.splitlines()]


def mounted(text: str, container: dict[str, Any], directories: dict[str, str]) -> str:
    """Replaces the paths in a container's volumes, each of which has a directory of the test."""
    for mount in container["volumeMounts"]:
        text = text.replace(mount["mountPath"] + "/", directories[mount["name"]] + "/")
    return text


def invocation(container: dict[str, Any], metadata: dict[str, Any],
               directories: dict[str, str], node: str = "") -> tuple[list[str], dict[str, str]]:
    """The command and the variables of a pod's container."""
    fields = {f"metadata.{name}": value for name, value in metadata.items()} | {
        f"metadata.labels['{name}']": value for name, value in metadata.get("labels", {}).items()}
    fields["spec.nodeName"] = node or f"node-of-{metadata['name']}"
    variables: dict[str, str] = {}

    def expand(text: str) -> str:
        return mounted(re.sub(r"\$\((\w+)\)", lambda m: variables[m[1]], text), container,
                       directories)

    for entry in container["env"]:
        variables[entry["name"]] = (expand(entry["value"]) if "value" in entry else
                                    fields.get(entry["valueFrom"]["fieldRef"]["fieldPath"], ""))
    return [expand(word) for word in container["command"] + container["args"]], variables


def probe(pod: Container, kind: str, container: dict[str, Any] = SERVER) -> tuple[int, str]:
    get = container[f"{kind}Probe"]["httpGet"]
    (port,) = (port["containerPort"] for port in container["ports"] if port["name"] == get["port"])
    return request(pod, get["path"], get["scheme"] == "HTTPS", port)


def wait_for_reason(pod: Container, reason: str) -> None:
    wait_for(reason, lambda: reason in probe(pod, "readiness")[1])
    for kind, status in (("startup", 200), ("liveness", 200), ("readiness", 503)):
        check(probe(pod, kind)[0] == status, kind)


class StatefulSet:
    """Does the work of the controller and the kubelet. Volumes are directories of the test."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.pods: dict[int, Container] = {}
        self.directories = {name: name for name in VOLUMES}
        Path("tls").mkdir()
        for command in commands("Certificates"):
            if command.startswith("kv739 "):
                subprocess.run(shlex.split(command), check=True, capture_output=True)
            if VOLUMES["tls"]["secret"]["secretName"] not in command:
                continue
            for key, file in re.findall(r"--from-file=(\S+)=(\S+)", command):
                shutil.copy(file, f"tls/{key}")
                Path("tls", key).chmod(VOLUMES["tls"]["secret"]["defaultMode"])
        subprocess.run("kv739 cert user app --role writer --dir certs".split(), check=True)
        Path("settings").mkdir()
        for file in KUSTOMIZATION["configMapGenerator"][0]["files"]:
            # No Service needs the delay here.
            text = re.sub(r"(stop_delay_ms:) \d+", r"\1 0", (MANIFESTS / file).read_text())
            Path("settings", file).write_text(
                mounted(text, SERVER, self.directories | {"data": "unused"}))

    def start(self, ordinal: int, *more: str, publish: bool = True) -> Container:
        name = f"kv739-{ordinal}"
        command, variables = invocation(SERVER, {"name": name, "namespace": NAMESPACE},
                                        self.directories | {"data": f"data-{name}"})
        replaced = {flag.partition("=")[0] for flag in more}
        Path(f"data-{name}").mkdir(exist_ok=True)
        pod = self.pods[ordinal] = self.network.add(name)
        pod.start([word for word in command if word.partition("=")[0] not in replaced] + list(more),
                  variables)
        if publish:
            self.publish(ordinal)
        return pod

    def publish(self, ordinal: int) -> None:
        self.network.dns.hosts[f"kv739-{ordinal}.{PEERS}"] = self.pods[ordinal].address

    def delete(self, ordinal: int) -> None:
        check(self.pods.pop(ordinal).delete() == 0, f"exit status of pod {ordinal}")
        self.network.dns.hosts.pop(f"kv739-{ordinal}.{PEERS}", None)

    def wait_until_healthy(self) -> None:
        """All pods are ready, and are the servers of one healthy cluster."""
        for ordinal, pod in self.pods.items():
            wait_for(f"pod {ordinal} is ready", lambda: probe(pod, "readiness")[0] == 200)
        names = sorted(f"kv739-{ordinal}.{PEERS}:50051" for ordinal in self.pods)

        def healthy() -> bool:
            status = self.pods[0].run("kv739", "--json", "status")
            return status.returncode == 0 and names == sorted(
                server["server"] for server in json.loads(status.stdout)["servers"])

        wait_for("the cluster is healthy", healthy)


def manifests(_: Network) -> None:
    labels = SET["template"]["metadata"]["labels"]
    for (kind, name), item in OBJECTS.items():
        selector = item["spec"]["selector"]
        check(selector.get("matchLabels", selector) == labels, f"selector of {kind} {name}")
        for port in item["spec"].get("ports", []):
            check(PORTS[port["targetPort"]] == port["port"], port)
    peers = OBJECTS["Service", SET["serviceName"]]["spec"]
    check(peers["clusterIP"] == "None" and peers["publishNotReadyAddresses"], peers)
    check(SET["podManagementPolicy"] == "Parallel", "no pod is ready alone")
    check(f"--expect={SET['replicas']}" in SERVER["args"], "all founders must start")
    claims = {claim["metadata"]["name"] for claim in SET["volumeClaimTemplates"]}
    check({mount["name"] for mount in SERVER["volumeMounts"]} == claims | set(VOLUMES), VOLUMES)
    check(VOLUMES["settings"]["configMap"]["name"]
          == KUSTOMIZATION["configMapGenerator"][0]["name"], "the ConfigMap's name")
    check(f"secret generic {VOLUMES['tls']['secret']['secretName']} " in PAGE, "the Secret's name")
    check(VOLUMES["tls"]["secret"]["defaultMode"] & 0o040 and "fsGroup" in POD["securityContext"],
          "root owns the key, so the server reads it through its group")


def pods_in_order(network: Network) -> None:
    cluster = StatefulSet(network)
    # A client that starts before its servers and outlives all their addresses.
    library = ctypes.CDLL(os.environ["LIB739KV"])
    value = ctypes.create_string_buffer(4096)
    config = f"dns://{PEERS}?ca=certs/ca.crt&cert=certs/app.crt&key=certs/app.key"
    check(library.kv739_init(config.encode()) == 0, config)

    wait_for_reason(cluster.start(0, publish=False), "own name")
    cluster.publish(0)
    for ordinal in range(1, 5):
        wait_for_reason(cluster.pods[ordinal - 1], f"found {ordinal} of 5 founding servers")
        pod = cluster.start(ordinal, publish=False)
        wait_for("the pod is alive", lambda: probe(pod, "startup")[0] == 200)
        cluster.publish(ordinal)
    cluster.wait_until_healthy()
    wait_for("a put", lambda: library.kv739_put(b"k", b"v", value) >= 0)
    srv = f"dns+srv://_kv739._tcp.{PEERS}"
    check(succeeds(cluster.pods[1], f"kv739 -c {srv} get k") == "v\n", srv)
    for name in SERVICE_NAMES:
        check(succeeds(cluster.pods[0],
                       "curl -fsS --noproxy * --cacert certs/ca.crt --cert certs/app.crt "
                       f"--key certs/app.key --resolve {name}:8080:{cluster.pods[1].address} "
                       f"https://{name}:8080/v1/kv/k") == "v", name)

    cluster.delete(1)
    cluster.start(1)
    cluster.wait_until_healthy()
    cluster.start(5)
    cluster.wait_until_healthy()

    for ordinal in range(6):
        cluster.delete(ordinal)
    for ordinal in range(6):
        cluster.start(ordinal)
    wait_for("a get at new addresses", lambda: library.kv739_get(b"k", value) == 0)
    check(value.value == b"v", value.value)
    library.kv739_shutdown()


def scaling(network: Network) -> None:
    cluster = StatefulSet(network)
    for ordinal in range(6):
        cluster.start(ordinal)
    cluster.wait_until_healthy()
    succeeds(cluster.pods[0], "kv739 put k v")

    succeeds(cluster.pods[0], f"kv739 member remove kv739-5.{PEERS}:50051")
    wait_for("a removed server is not ready", lambda: probe(cluster.pods[5], "readiness")[0] == 503)
    cluster.delete(5)
    wait_for_reason(cluster.start(5), "PersistentVolumeClaim")
    cluster.delete(5)
    shutil.rmtree("data-kv739-5")
    cluster.start(5)
    cluster.wait_until_healthy()

    # A founder loses its volume while the others are gone, even from DNS.
    for ordinal in range(6):
        cluster.delete(ordinal)
    shutil.rmtree("data-kv739-0")
    wait_for_reason(cluster.start(0), "found 1 of 5")
    # A server with data does not need DNS.
    unlisted = cluster.start(1, publish=False)
    wait_for("pod 1 resumes", lambda: "listening on" in unlisted.log())
    cluster.publish(1)
    for ordinal in range(2, 6):
        cluster.start(ordinal)
    cluster.wait_until_healthy()
    check(succeeds(cluster.pods[0], "kv739 get k") == "v\n", "the data survives")


def pods_at_once(network: Network) -> None:
    cluster = StatefulSet(network)
    srv = f"--discover=_kv739._tcp.{PEERS}"
    for ordinal in range(5, 10):
        cluster.start(ordinal, srv)
    for pod in cluster.pods.values():
        wait_for_reason(pod, "only the servers numbered 0 to 4")
    for ordinal in range(5):
        cluster.start(ordinal, srv)
    cluster.wait_until_healthy()


def own_name(network: Network) -> None:
    Path("cluster.conf").write_text("db1:50051, db2:50051, db3:50051\n")

    def start(name: str, source: str, reason: str) -> Container:
        server = network.add(name)
        server.start(["kv739d", source, f"--listen={name}:50051", f"--data={name}", "--insecure"],
                     {})
        wait_for(reason, lambda: reason in request(server, "/readyz")[1])
        check(request(server, "/livez")[0] == 200, server.log())
        return server

    first, second = (start(name, "--cluster=cluster.conf", "own name") for name in ("db1", "db2"))
    check(second.delete() == 0, second.log())
    network.dns.hosts["db1"] = first.address
    wait_for("db1 goes on", lambda: "waiting for db2" in request(first, "/readyz")[1])
    check(first.log().count("own name") == 1, first.log())

    network.dns.silent = True
    for source in ("--cluster=cluster.conf", "--discover=db"):
        server = start("db3", source, "looking up")
        check(server.delete() == 0, server.log())


def main(*functions: Callable[[Network], None]) -> int:
    cases = {case.__name__: case for case in functions}
    parser = argparse.ArgumentParser(description=sys.modules["__main__"].__doc__)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("case", choices=cases)
    arguments = parser.parse_args()
    build = arguments.build.resolve()
    with fixture.Cluster(build) as cluster:
        os.environ.clear()
        os.environ.update(cluster.environment, LIB739KV=str(build / "client/lib739kv.so"))
        os.chdir(cluster.home)
        try:
            network = Network(cluster)
        except OSError as error:
            print(f"skipped: {error}")
            return fixture.SKIPPED
        cases[arguments.case](network)
    return 0


if __name__ == "__main__":
    sys.exit(main(manifests, own_name, pods_in_order, scaling, pods_at_once))
