#!/usr/bin/python3
"""Checks what the Helm chart renders. chart_cluster.py runs it."""

import base64
import http.server
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Any

import yaml

from fixture import ROOT, SKIPPED

CHART = ROOT / "config/helm/kv739"
RELEASES = {"0.7.0": "ed7c7a64"}


def run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True)


def helm(values: str, *options: str, release: str = "shop",
         chart: Path = CHART) -> subprocess.CompletedProcess[str]:
    return run("helm", "template", release, chart, "--namespace=prod", "--set=image=kv739:1",
               f"--set={values}", *options)


def downward_files(metadata: dict[str, Any], volume: dict[str, Any]) -> dict[str, str]:
    """The files that a pod's volume takes from its annotations."""
    return {item["path"]: metadata["annotations"][item["fieldRef"]["fieldPath"].split("'")[1]]
            for item in volume.get("downwardAPI", {}).get("items", [])}


def pod_settings(objects: dict[str, Any]) -> str:
    pod = objects["StatefulSet"]["spec"]["template"]
    (volume,) = (volume for volume in pod["spec"]["volumes"] if volume["name"] == "settings")
    return downward_files(pod["metadata"], volume)["kv739d.yaml"]


class Api(http.server.BaseHTTPRequestHandler):
    """As much of Kubernetes as Helm's dry run needs. `secrets` has the entries by name."""

    KINDS = {"": ("Secret", "Pod", "Service", "PersistentVolumeClaim"),
             "apps": ("StatefulSet", "Deployment"), "policy": ("PodDisruptionBudget",),
             "monitoring.coreos.com": ("ServiceMonitor",)}
    secrets: dict[str, dict[str, str]] = {}

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        objects: dict[str, Any] = {"/version": {"gitVersion": "v1.34.0"},
                                   "/api": {"versions": ["v1"]}, "/apis": {"groups": []}}
        for group, kinds in self.KINDS.items():
            version = {"groupVersion": f"{group}/v1".lstrip("/"), "version": "v1"}
            objects[f"/apis/{group}/v1" if group else "/api/v1"] = version | {"resources": [
                {"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in kinds]}
            if group:
                objects["/apis"]["groups"].append({"name": group, "versions": [version]})
        objects["/api/v1/namespaces/prod/secrets"] = {"kind": "SecretList", "items": []}
        for name, data in self.secrets.items():
            objects[f"/api/v1/namespaces/prod/secrets/{name}"] = {"kind": "Secret", "data": data}
        self.send_response_only(200 if path in objects else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        if path in objects:
            self.wfile.write(json.dumps(objects[path] | {"apiVersion": "v1"}).encode())


class Chart(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def output(self, result: subprocess.CompletedProcess[str]) -> str:
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout

    def render(self, values: str, *options: str) -> dict[str, Any]:
        text = self.output(helm(values, *options))
        return {item["kind"]: item for item in yaml.safe_load_all(text)}

    def test_only_the_first_installation_creates_credentials(self) -> None:
        api = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Api))
        threading.Thread(target=api.serve_forever).start()
        self.addCleanup(api.shutdown)
        live = ("--dry-run=server", "--disable-openapi-validation", "--kubeconfig=/dev/null",
                f"--kube-apiserver=http://127.0.0.1:{api.server_port}")
        monitored = "monitoring.serviceMonitor=true"
        self.assertNotIn("Secret", self.render(monitored))
        first = self.render(monitored, *live)
        secret = first.pop("Secret")
        self.assertEqual(secret["metadata"]["annotations"], {"helm.sh/hook": "pre-install"})
        pem, ca = (base64.b64decode(secret["data"][name]) for name in ("cluster.pem", "ca.crt"))
        self.assertIn(b"PRIVATE KEY", pem.removeprefix(ca))
        self.assertNotIn(b"PRIVATE KEY", ca)
        self.assertIn("tls.ca: /etc/kv739/tls/cluster.pem", pod_settings(first))
        self.assertNotIn("scheme", first["ServiceMonitor"]["spec"]["endpoints"][0])
        self.assertIn("does not exist", helm("", *live, "--is-upgrade").stderr)
        self.assertIn("does not exist", helm("tlsSecret=mistyped", *live).stderr)
        for data, expected in ((secret["data"], first), ({"tls.crt": "x"}, self.render(monitored))):
            Api.secrets[secret["metadata"]["name"]] = data
            self.assertEqual(self.render(monitored, *live), expected)
            self.assertEqual(self.render(monitored, *live, "--is-upgrade"), expected)

    def test_plain_manifests_are_current(self) -> None:
        self.output(run(ROOT / "cmake/manifests.sh", self.home))
        diff = run("diff", "-u", "--exclude=kustomization.yaml", ROOT / "config/kubernetes",
                   self.home)
        self.assertEqual(diff.returncode, 0, f"run ./run manifests:\n{diff.stdout}")

    def test_wrong_values_are_rejected(self) -> None:
        for values, reason in {
            "image=": "image is not set",
            "replicas=2": "replicas",
            "groupSize=4": "groupSize",
            "replicas=2000": "replicas",
            "restore.claim= ": "claim",
            "restore.claim=c,restore.args={--dry-run}": "stay closed",
            "backup.args={--key-file=/etc/kv739/backup/key}": "set the secret",
            "hashtags=false": "hashtags",
            "backup.url=/tmp/lost-with-the-pod": "url",
            "restore.url=s3://a/b,restore.claim=c": "only one",
            "restore.url=s3://a/b,backup.url=s3://a/b": "its own backup",
            "restore.url=s3://a/b,backup.url=s3://a/b/": "its own backup",
            "backup.url=s3://a/b": "--s3-endpoint",
            "settings.http.name=x": "hostNames",
            "hostNames={*.example.com}": "hostNames",
            "hostNames={}": "hostNames",
            "settings.tls.mode=false": "the chart sets",
            "restore.claim=,restore.args={--with-tokens}": "need a backup",
            "restore.claim=c,restore.args={--replace}": "newer data",
            "backup.args={}": "args",
            "standby.url=s3://a/b": "--s3-endpoint",
            "standby.url=s3://a/b,restore.claim=c": "remove the restore values",
            "standby.secret=s": "need a backup",
            "replicas=null": "replicas",
            "storage.size=0Gi": "size",
            "settings.http.port=8443": "default ports",
            "settings.server.stop_delay_ms=2m": "stop_delay_ms",
            "restore.claim=shop-kv739-backup": "its own backup",
            "monitoring.alerts=true": "serviceMonitor",
            "userId=0": "userId",
            "encryption.secret=s": "--plaintext",
            "encryption.oldKey=a": "needs encryption.secret",
            "encryption.secret=s,encryption.key=": "needs encryption.key",
            "encryption.secret=s,encryption.key=a/b": "key",
            "encryption.secret=s,settings.encryption.key_file=/k": "the chart sets",
            **{f"resources.limits.memory={limit}": "at least 256Mi"
               for limit in ("255Mi", "256M", "0.2Gi", "2e8", "2048", "512m")},
        }.items():
            with self.subTest(values):
                result = helm(values)
                self.assertNotEqual(result.returncode, 0)
                self.assertIn(reason, result.stderr)

    def test_values_at_their_limits_are_accepted(self) -> None:
        for limit in ("256Mi", "0.25Gi", "268435456", "3e8", "1Ti", "null"):
            self.output(helm(f"resources.limits.memory={limit}"))

    def test_groups_of_three(self) -> None:
        for size, founders in (("3", 3), ("5", 5), ("null", 5)):
            text = self.output(helm(f"groupSize={size},replicas=9"))
            self.assertEqual("group_size=" in text, size == "3")
            self.assertIn(f"--expect={founders}\n", text)
        budget = self.render("groupSize=3,replicas=9")["PodDisruptionBudget"]
        self.assertEqual(budget["spec"]["maxUnavailable"], 1)

    def test_names_fit_into_labels(self) -> None:
        self.output(helm("", release="x" * 46))
        self.assertIn("shorter release name", helm("", release="x" * 47).stderr)

    def test_old_kubernetes_is_accepted_with_a_note(self) -> None:
        # `helm template` prints no notes, so this copy renders them as an object.
        copy = Path(shutil.copytree(CHART, self.home / "chart"))
        notes = (CHART / "templates/NOTES.txt").read_text()
        (copy / "templates/notes.yaml").write_text(
            '{{ define "notes" }}' + notes + '{{ end }}notes: {{ include "notes" . | quote }}')
        for version, pauses in {"1.27.0": False, "1.33.5-eks-113cf36": False,
                                "1.34.0-gke.1": True, "1.35.0": True}.items():
            text = self.output(helm("", f"--kube-version={version}", chart=copy))
            self.assertEqual("does not pause" not in text, pauses, version)

    def released(self, release: str, file: str = "kv739d.yaml") -> str:
        result = run("git", "-C", ROOT, "show", f"{RELEASES[release]}:config/{file}")
        if result.returncode:
            self.skipTest("this checkout lacks the history")
        return result.stdout

    def test_the_values_of_each_release_can_be_reused(self) -> None:
        # `helm upgrade --reuse-values` replaces the chart's defaults with the installed ones.
        copy = Path(shutil.copytree(CHART, self.home / "chart"))
        for release in RELEASES:
            (copy / "values.yaml").write_text(self.released(release, "helm/kv739/values.yaml"))
            for values in ("", "restore.claim=c",
                           "encryption.secret=s,encryption.key=k,backup.args={--plaintext}",
                           "standby.url=s3://a/b,standby.args={--s3-endpoint=http://s3}",
                           "groupSize=3", "monitoring.serviceMonitor=true,monitoring.alerts=true"):
                with self.subTest(release=release, values=values):
                    # A value that is missing has its default.
                    options = (values, "--is-upgrade")
                    self.assertEqual(self.output(helm(*options, chart=copy)),
                                     self.output(helm(*options)))

    def test_helm_waits_for_a_restore_only_on_request(self) -> None:
        text = self.output(helm("restore.claim=c"))
        self.assertIn("kind: Job", text)
        self.assertNotIn("helm.sh/hook", text)
        job = self.render("restore.claim=c,restore.wait=true")["Job"]
        self.assertEqual(job["metadata"]["annotations"], {"helm.sh/hook": "post-install"})
        self.assertNotIn("kind: Job", self.output(helm("restore.claim=c", "--is-upgrade")))

    def test_a_standby_awaits_its_keys_and_idles_after_its_promotion(self) -> None:
        objects = self.render("standby.url=s3://a/b,standby.args={--s3-endpoint=http://s3}")
        self.assertIn("--await-restore", str(objects["StatefulSet"]))
        self.assertNotIn("PersistentVolumeClaim", objects)  # of a backup
        (container,) = objects["Deployment"]["spec"]["template"]["spec"]["containers"]
        *shell, script, name = container["command"]
        for status, printed in ((0, "idle\n"), (1, "")):
            mocks = f'kv739() {{ echo "$@"; return {status}; }}; sleep() {{ echo idle; }}; '
            result = run(*shell, mocks + script, name, *container["args"])
            self.assertEqual(result.returncode, status)
            self.assertEqual(result.stdout,
                             f"standby follow s3://a/b --s3-endpoint=http://s3\n{printed}")

    def test_all_pods_have_the_chosen_user(self) -> None:
        for value, user in (("null", 10739), ("1000620000", 1000620000), ("auto", None)):
            objects = self.render(f"userId={value},restore.claim=c")
            for kind in ("StatefulSet", "Deployment", "Job"):
                context = objects[kind]["spec"]["template"]["spec"]["securityContext"]
                self.assertEqual({context.get(field) for field in
                                  ("runAsUser", "runAsGroup", "fsGroup")}, {user})

    def test_changed_settings_restart_the_servers(self) -> None:
        first, second = (self.render(f"settings.log.level={level}")["StatefulSet"]["spec"]
                         for level in ("info", "warn"))
        self.assertNotEqual(first["template"], second["template"])

    def test_values_reach_the_servers_as_given(self) -> None:
        objects = self.render("hostNames={kv.example.com},settings.server.stop_delay_ms=90000")
        settings = yaml.safe_load(pod_settings(objects))
        self.assertEqual(settings["http.name"][-1], "kv.example.com")
        pod = objects["StatefulSet"]["spec"]["template"]["spec"]
        self.assertEqual(pod["terminationGracePeriodSeconds"], 140)

    def test_master_keys_come_from_a_secret(self) -> None:
        directory = "/etc/kv739/encryption"
        for values, files in {
            "": {"key_file": "key"},
            ",encryption.key=b,encryption.oldKey=a": {"key_file": "b", "old_key_file": "a"},
            ",encryption.key=,encryption.oldKey=a": {"old_key_file": "a"},
        }.items():
            items = self.render("encryption.secret=keys,backup.args={--plaintext}" + values)
            self.assertEqual(
                {name: path for name, path in yaml.safe_load(pod_settings(items)).items()
                 if name.startswith("encryption")},
                {f"encryption.{name}": f"{directory}/{file}" for name, file in files.items()})
            pod = items["StatefulSet"]["spec"]["template"]["spec"]
            self.assertIn({"name": "encryption",
                           "secret": {"secretName": "keys", "defaultMode": 0o440}}, pod["volumes"])
            self.assertIn({"name": "encryption", "mountPath": directory, "readOnly": True},
                          pod["containers"][0]["volumeMounts"])

    def test_s3_needs_no_volume(self) -> None:
        objects = self.render("backup.url=s3://a/new,backup.secret=keys,"
                              "backup.args={--s3-endpoint=http://s3},"
                              "restore.args={--s3-endpoint=http://s3},"
                              "restore.url=s3://a/old,restore.secret=keys")
        self.assertNotIn("PersistentVolumeClaim", objects)
        for kind, url in (("Deployment", "s3://a/new"), ("Job", "s3://a/old")):
            pod = objects[kind]["spec"]["template"]["spec"]
            self.assertEqual(pod["containers"][0]["args"][0], url)
            for volumes in (pod["volumes"], pod["containers"][0]["volumeMounts"]):
                self.assertEqual([volume["name"] for volume in volumes], ["tls", "tmp", "secret"])

    def test_alerts_are_those_of_the_rule_file_for_one_job(self) -> None:
        objects = self.render("monitoring.serviceMonitor=true,monitoring.alerts=true")
        job = objects["ServiceMonitor"]["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
        rules, matcher = objects["PrometheusRule"]["spec"], f'job="{job}"'
        (self.home / "rules.yml").write_text(yaml.dump(rules))
        self.output(run("promtool", "check", "rules", self.home / "rules.yml"))
        self.assertNotRegex(str(rules), rf"\b(up|raft_\w+|kv739_\w+)\b(?!{{{matcher})")
        for rule in rules["groups"][0]["rules"]:
            self.assertEqual(rule["labels"].pop("namespace"), "prod")
        original = yaml.safe_load((ROOT / "config/alerts.yml").read_text())
        self.assertEqual(str(rules).replace(f"{{{matcher}}}", "").replace(f"{matcher}, ", ""),
                         str(original).replace('{job="kv739"}', ""))


def require(*tools: str) -> None:
    os.environ["PATH"] = f"{ROOT}/.local/tools:{os.environ['PATH']}"
    if missing := ", ".join(tool for tool in tools if not shutil.which(tool)):
        print(f"skipped: no {missing}; install micromamba, and run ./run install test kubernetes")
        sys.exit(SKIPPED)


if __name__ == "__main__":
    require("helm", "promtool")
    unittest.main()
