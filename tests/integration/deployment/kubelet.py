"""A real Kubernetes control plane, with imitated nodes, volumes and Services."""

import base64
import contextlib
import http.client
import json
import os
import signal
import ssl
import subprocess
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from chart import downward_files
from container_network import GATEWAY, Network
from containers import NAMESPACE, invocation, mounted, probe
from fixture import check, wait_for

CORE = f"/api/v1/namespaces/{NAMESPACE}"
SLICES = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
CONTROLLERS = ("statefulset,deployment,replicaset,job,endpointslice,disruption,serviceaccount,"
               "pvc-protection,persistentvolume-binder,garbagecollector")
ZONE = "topology.kubernetes.io/zone"
# The zone of each node. No placement of five pods is even over both the zones and the workers.
NODES = {"a1": "a", "a2": "a", "a3": "a", "b1": "b", "c1": "c", "control-plane": "d"}


@contextlib.contextmanager
def repeating(step: Callable[[], None], pause_s: float) -> Iterator[None]:
    """Calls `step` in a thread. An exception interrupts the test."""
    stop = threading.Event()

    def loop() -> None:
        try:
            while not stop.wait(pause_s):
                step()
        except Exception:
            traceback.print_exc()
            os.kill(os.getpid(), signal.SIGTERM)

    thread = threading.Thread(target=loop)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


class Pod:
    """Runs the only container of `item`, and its probes."""

    def __init__(self, network: Network, item: dict[str, Any], directories: dict[str, str]) -> None:
        self.name = item["metadata"]["name"]
        self.restarts = item["spec"]["restartPolicy"] == "Always"
        (self.spec,) = item["spec"]["containers"]
        self.is_server = "readinessProbe" in self.spec
        self.invocation = invocation(self.spec, item["metadata"], directories,
                                     item["spec"]["nodeName"])
        self.container = network.add(self.name)
        self.container.start(*self.invocation)
        self.started_at = time.monotonic()
        self.started = self.stopping = False
        self.ready = not self.is_server
        self.results: dict[str, list[bool]] = {"startup": [], "liveness": [], "readiness": []}
        self.probe_at = dict.fromkeys(self.results, 0.0)

    def run_probes(self) -> None:
        for kind in ("liveness", "readiness") if self.started else ("startup",):
            settings, results = self.spec[f"{kind}Probe"], self.results[kind]
            if time.monotonic() < self.probe_at[kind]:
                continue
            self.probe_at[kind] = time.monotonic() + settings["periodSeconds"]
            results.append(probe(self.container, kind, self.spec)[0] == 200)
            passes = any(results[-settings["failureThreshold"] :])
            if kind == "readiness":
                self.ready = passes
            else:
                self.started |= passes
                check(passes or len(results) < settings["failureThreshold"],
                      f"the {kind} probe would restart {self.name}")

    def phase(self, deleted: bool) -> str:
        process = self.container.process
        if deleted and not self.stopping:
            self.stopping = True
            process.terminate()
        if process.poll() is None:
            if self.is_server:
                self.run_probes()
            return "Running"
        check(not self.is_server or (deleted and process.returncode == 0),
              f"{self.name} exited with status {process.returncode}")
        if deleted or not self.restarts:
            self.ready = False
            return "Failed" if process.returncode else "Succeeded"
        if time.monotonic() > self.started_at + 10:  # the kubelet's first back-off
            self.started_at = time.monotonic()
            self.container.start(*self.invocation)
        return "Running"


class Kubernetes:
    """The ports are private, like the whole network. Only `sync` may use the API connection."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.pods: dict[str, Pod] = {}
        self.volumes: dict[str, str] = {}  # the newest directory of each claim
        self.endpoints: dict[str, list[str]] = {}  # the ready addresses of each Service
        network.dns.cache_s = 30
        cluster = network.cluster
        Path("tokens.csv").write_text("secret,admin,admin,system:masters\n")
        Path("kubeconfig").write_text(json.dumps({
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443",
                                                      "insecure-skip-tls-verify": True}}],
            "users": [{"name": "test", "user": {"token": "secret"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test"}))
        cluster.environment["KUBECONFIG"] = str(cluster.home / "kubeconfig")
        cluster.call(["openssl", "genrsa", "-out", "accounts.key"]).check_returncode()
        cluster.spawn(["etcd", "--listen-client-urls=http://127.0.0.1:2379",
                       "--advertise-client-urls=http://127.0.0.1:2379"])
        server = cluster.spawn([
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
            f"--advertise-address={GATEWAY}", "--cert-dir=api", "--token-auth-file=tokens.csv",
            "--service-account-issuer=test", "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
            "--disable-admission-plugins=TaintNodesByCondition",
            "--service-cluster-ip-range=10.74.0.0/24"], GOGC="400")
        self.connection = http.client.HTTPSConnection(
            "127.0.0.1", 6443, timeout=60, context=ssl._create_unverified_context())

        def serves() -> bool:
            server.check_running()
            time.sleep(0.5)  # its start needs the CPU
            with contextlib.closing(self.connection), contextlib.suppress(OSError, AssertionError):
                return self.api("GET", "/readyz") is None
            return False

        wait_for("the API server", serves)
        options = ["--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false"]
        cluster.spawn(["kube-controller-manager", *options, f"--controllers={CONTROLLERS}"],
                      GOGC="400")
        cluster.spawn(["kube-scheduler", *options], GOGC="400")
        for node, zone in NODES.items():
            taint = {"key": f"node-role.kubernetes.io/{node}", "effect": "NoSchedule"}
            self.api("POST", "/api/v1/nodes", {
                "metadata": {"name": node, "labels": {"kubernetes.io/hostname": node, ZONE: zone}},
                "spec": {"taints": [taint] if node == "control-plane" else []},
                "status": {"capacity": {"cpu": "16", "memory": "64Gi", "pods": "110"}}})
        self.api("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "zonal",
                         "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "example.com/tmpfs", "volumeBindingMode": "WaitForFirstConsumer",
            "allowVolumeExpansion": True})

    def api(self, method: str, path: str, body: object = None) -> Any:
        kind = "strategic-merge-patch+json" if method == "PATCH" else "json"
        self.connection.request(method, path, body and json.dumps(body), {
            "Authorization": "Bearer secret", "Content-Type": f"application/{kind}"})
        response = self.connection.getresponse()
        text = response.read()
        check(response.status < 300 or response.status == 404, (method, path, text))
        return json.loads(text) if response.status < 300 and text.startswith(b"{") else None

    def provision(self, claim: dict[str, Any]) -> None:
        """Creates a volume in the zone that the scheduler has chosen."""
        name, directory = claim["metadata"]["name"], claim["metadata"]["uid"]
        node = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
        if not node or Path(directory).exists():
            return
        self.volumes[name] = directory
        Path(directory).mkdir()
        capacity = claim["spec"]["resources"]["requests"]
        subprocess.run(["mount", "-t", "tmpfs", f"-osize={capacity['storage'].removesuffix('i')}",
                        "tmpfs", directory], check=True)
        self.network.cluster.callback(subprocess.run, ["umount", "--lazy", directory])
        self.api("POST", "/api/v1/persistentvolumes", {"metadata": {"name": directory}, "spec": {
            "storageClassName": "zonal", "accessModes": ["ReadWriteOnce"], "capacity": capacity,
            "claimRef": {"namespace": NAMESPACE, "name": name, "uid": directory},
            "local": {"path": f"/{directory}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [
                {"key": ZONE, "operator": "In", "values": [NODES[node]]}]}]}}}})

    def start(self, item: dict[str, Any]) -> Pod:
        # From 1.35 on, the API server copies this label from the node.
        item["metadata"]["labels"][ZONE] = NODES[item["spec"]["nodeName"]]
        (container,) = item["spec"]["containers"]
        for source in container.get("envFrom", []):
            if found := self.api("GET", f"{CORE}/configmaps/{source['configMapRef']['name']}"):
                container["env"] += [{"name": name, "value": value}
                                     for name, value in found["data"].items()]
        volumes = item["spec"]["volumes"]
        directories = {
            volume["name"]: self.volumes[volume["persistentVolumeClaim"]["claimName"]]
            if "persistentVolumeClaim" in volume else f"{item['metadata']['uid']}-{volume['name']}"
            for volume in volumes}
        for volume in volumes:
            directory = Path(directories[volume["name"]])
            directory.mkdir(exist_ok=True)
            files = downward_files(item["metadata"], volume)
            if source := volume.get("configMap"):
                files = self.api("GET", f"{CORE}/configmaps/{source['name']}")["data"]
            for name, text in files.items():
                (directory / name).write_text(mounted(text, container, directories))
            if source := volume.get("secret"):
                files = self.api("GET", f"{CORE}/secrets/{source['secretName']}")["data"]
                for name, text in files.items():
                    (directory / name).write_bytes(base64.b64decode(text))
                    (directory / name).chmod(source["defaultMode"])
        return Pod(self.network, item, directories)

    def sync_pod(self, item: dict[str, Any]) -> None:
        name, deleted = item["metadata"]["name"], "deletionTimestamp" in item["metadata"]
        if item["status"]["phase"] in ("Succeeded", "Failed"):
            if deleted:
                self.api("DELETE", f"{CORE}/pods/{name}", {"gracePeriodSeconds": 0})
            return
        if name not in self.pods:
            self.pods[name] = self.start(item)
        pod = self.pods[name]
        was_ready, phase = pod.ready, pod.phase(deleted)
        if (phase, pod.ready) != (item["status"]["phase"], was_ready):
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            print(now, name, phase, "ready" if pod.ready else "not ready", flush=True)
            self.api("PATCH", f"{CORE}/pods/{name}/status", {"status": {
                "phase": phase, "podIP": pod.container.address, "conditions": [
                    {"type": "Ready", "status": str(pod.ready), "lastTransitionTime": now}]}})
        if phase != "Running":
            self.pods.pop(name).container.delete()

    def sync(self) -> None:
        """Does the work of a volume driver, the kubelets, kube-proxy and the cluster's DNS."""
        for claim in self.api("GET", f"{CORE}/persistentvolumeclaims")["items"]:
            self.provision(claim)
        for item in self.api("GET", f"{CORE}/pods")["items"]:
            if "nodeName" in item["spec"]:
                self.sync_pod(item)
        endpoints: dict[str, list[str]] = {}
        hosts = {}
        for item in self.api("GET", SLICES)["items"]:
            service = item["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in item["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    (address,) = endpoint["addresses"]
                    endpoints.setdefault(service, []).append(address)
                    if host := endpoint.get("hostname"):
                        hosts[f"{host}.{service}.{NAMESPACE}.svc.cluster.local"] = address
        self.endpoints, self.network.dns.hosts = endpoints, hosts
