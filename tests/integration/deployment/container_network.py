"""Containers without an engine: network namespaces on a bridge, and a DNS server."""

import ctypes
import itertools
import socket
import struct
import subprocess
import threading
import time
from pathlib import Path

import fixture

GATEWAY = "10.73.0.1"  # this process, which is the containers' host
TYPE_A, TYPE_SRV = 1, 33


def encode_name(name: str) -> bytes:
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


class Dns:
    """Serves A records for `hosts`, and lists those below a name like a headless Service."""

    def __init__(self) -> None:
        self.hosts: dict[str, str] = {}
        self.silent = False
        self.cache_s = 0  # how long a response is repeated, also a negative one
        self.cache: dict[tuple[str, int], tuple[float, list[bytes] | None]] = {}
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((GATEWAY, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def records(self, name: str, kind: int) -> list[bytes] | None:
        """None if the name does not exist."""
        service = name.removeprefix("_kv739._tcp.")
        found = {host: address for host, address in dict(self.hosts).items()
                 if host == name or host.partition(".")[2] == service}
        if not found:
            return None
        if service != name:
            return [struct.pack("!HHH", 0, 1, 50051) + encode_name(host)
                    for host in found if kind == TYPE_SRV]
        return [socket.inet_aton(address) for address in found.values() if kind == TYPE_A]

    def respond(self, query: bytes) -> bytes:
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1 : at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        (kind,) = struct.unpack_from("!H", query, at + 1)
        question = ".".join(labels), kind
        if self.cache.get(question, (0, None))[0] <= time.monotonic():
            self.cache[question] = time.monotonic() + self.cache_s, self.records(*question)
        records = self.cache[question][1]
        flags = 0x8583 if records is None else 0x8580
        answers = [struct.pack("!HHHIH", 0xC00C, kind, 1, 0, len(data)) + data
                   for data in records or []]
        header = query[:2] + struct.pack("!5H", flags, 1, len(answers), 0, 0)
        return header + query[12 : at + 5] + b"".join(answers)

    def serve(self) -> None:
        while True:
            query, sender = self.socket.recvfrom(4096)
            if not self.silent:
                self.socket.sendto(self.respond(query), sender)


class Container:
    """One process with a network and an address of its own."""

    def __init__(self, cluster: fixture.Sandbox, namespace: Path, link: str, address: str) -> None:
        self.cluster = cluster
        self.enter = ["nsenter", f"--net={namespace}"]
        self.name = namespace.name
        self.link = link
        self.address = address

    def start(self, command: list[str], environment: dict[str, str]) -> None:
        self.enter += ["env", *(f"{name}={value}" for name, value in environment.items())]
        self.process = self.cluster.spawn(self.enter + command, self.name)

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        return self.cluster.call([*self.enter, *command])

    def log(self) -> str:
        return self.process.output()

    def wait(self) -> int:
        return self.process.wait(fixture.TIMEOUT_S)

    def delete(self) -> int:
        """Sends SIGTERM, and returns the exit status. The address then stops responding."""
        status = self.process.stop()
        subprocess.run(["ip", "link", "delete", self.link], check=True)
        return status


class Network:
    """Moves this process to private namespaces. Raises OSError where that is not allowed."""

    def __init__(self, cluster: fixture.Sandbox) -> None:
        fixture.enter_private_network(required=True)
        clone_newns = 0x20000
        if ctypes.CDLL(None).unshare(clone_newns) != 0:
            raise OSError("cannot create a mount namespace")
        self.cluster = cluster
        self.numbers = itertools.count(2)
        files = {"resolv.conf": f"nameserver {GATEWAY}\n", "nsswitch.conf": "hosts: files dns\n"}
        try:
            subprocess.run(["mount", "--make-rprivate", "/"], check=True)
            for name, text in files.items():
                (cluster.home / name).write_text(text)
                subprocess.run(["mount", "--bind", cluster.home / name, f"/etc/{name}"], check=True)
                cluster.callback(subprocess.run, ["umount", "--lazy", f"/etc/{name}"])
            # Otherwise the bridge's MAC address changes with its ports, and DNS is unreachable.
            self.configure([], "link add name br0 address 02:00:00:00:07:39 type bridge",
                           f"address add {GATEWAY}/24 dev br0", "link set br0 up")
        except subprocess.CalledProcessError as error:
            raise OSError(str(error)) from error
        self.dns = Dns()

    @staticmethod
    def configure(enter: list[str], *commands: str) -> None:
        subprocess.run([*enter, "ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True,
                       check=True)

    def add(self, name: str) -> Container:
        """Each container gets an address that was never used."""
        number = next(self.numbers)
        namespace = self.cluster.home / f"{name}-at-{number}"
        namespace.touch()
        subprocess.run(["unshare", f"--net={namespace}", "true"], check=True)
        self.cluster.callback(subprocess.run, ["umount", "--lazy", namespace])
        container = Container(self.cluster, namespace, f"veth{number}", f"10.73.0.{number}")
        self.configure([],
                       f"link add name {container.link} type veth peer name eth0 netns {namespace}",
                       f"link set {container.link} master br0 up")
        self.configure(container.enter, "link set lo up",
                       f"address add {container.address}/24 dev eth0", "link set eth0 up")
        return container
