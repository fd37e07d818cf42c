#!/usr/bin/python3
"""Tries every gRPC call, HTTP route and Redis command on ports of one server, without credentials.

separate_hosts.py runs it on a host of its private network. It prints as JSON, for each protocol
that a port speaks, what was not rejected.
"""

import argparse
import http.client
import json
import re
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

ROOT = Path(__file__).resolve().parents[3]
PROTO = ROOT / "proto"
TIMEOUT_S = 30
REJECTED = {grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED,
            grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.INVALID_ARGUMENT}
OTHER_REJECTIONS = re.compile("not started yet|unknown service")  # a start port; the health service


def grpc_methods():
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(["protoc", f"-I{PROTO}", f"-o{out.name}", *PROTO.rglob("*.proto")],
                       check=True)
        files = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file
    pool = descriptor_pool.DescriptorPool()
    for file in files:
        pool.Add(file)
        for service in pool.FindFileByName(file.name).services_by_name.values():
            yield from service.methods


def new_message(descriptor):
    return message_factory.MessageFactory(descriptor.file.pool).GetPrototype(descriptor)()


def requests(descriptor):
    """An empty request, one with only the texts, and one with every field."""
    def fill(message, numbers, depth=0):
        for field in message.DESCRIPTOR.fields:
            repeated = field.label == field.LABEL_REPEATED
            if field.message_type:
                if depth < 3 and not field.message_type.GetOptions().map_entry:
                    inner = getattr(message, field.name)
                    fill(inner.add() if repeated else inner, numbers, depth + 1)
                continue
            value = {field.TYPE_STRING: "greeting", field.TYPE_BYTES: b"greeting"}.get(field.type)
            if value is None and not numbers:
                continue
            if repeated:
                getattr(message, field.name).append(value or 1)
            else:
                setattr(message, field.name, value or 1)
        return message
    return [new_message(descriptor), *(fill(new_message(descriptor), n) for n in (False, True))]


def is_refusal(message):
    """It has an error, or consists of results that all have one."""
    if "error" in message.DESCRIPTOR.fields_by_name and message.HasField("error"):
        return True
    results = getattr(message, "results", [])
    return bool(results) and all(map(is_refusal, results))


def try_grpc(options, port, tls):
    target, settings = f"{options.host}:{port}", [("grpc.enable_http_proxy", 0)]
    served = set()
    with (grpc.secure_channel(target, grpc.ssl_channel_credentials(options.ca.read_bytes()),
                              settings)
          if tls else grpc.insecure_channel(target, settings)) as channel:
        for method in grpc_methods():
            name = f"{method.containing_service.full_name}/{method.name}"
            decode = new_message(method.output_type).FromString
            for request in requests(method.input_type):
                call = channel.stream_stream(f"/{name}", response_deserializer=decode)(
                    iter([request.SerializeToString()]), TIMEOUT_S)
                try:
                    response = next(call, None)
                    if response is not None and not is_refusal(response):
                        served.add(name)
                except grpc.RpcError as error:
                    if "failed to connect" in error.details():
                        return None
                    if error.code() not in REJECTED and not OTHER_REJECTIONS.match(error.details()):
                        served.add(f"{name}: {error.code().name} {error.details()}")
                call.cancel()
    return served


def connect(options, port, tls):
    connection = socket.create_connection((options.host, port), TIMEOUT_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return options.tls.wrap_socket(connection, server_hostname=options.host) if tls else connection


def try_http(options, port, tls):
    client = http.client.HTTPConnection(options.host, port)

    def status(method, path):
        client.sock = client.sock or connect(options, port, tls)
        client.request(method, path, None if method in ("GET", "HEAD") else "{}",
                       {"Content-Type": "application/json"})
        response = client.getresponse()
        response.read()
        return response.status
    try:
        status("GET", "/readyz")
    except (OSError, http.client.HTTPException):
        return None
    paths = ["/", "/metrics", *json.loads(options.openapi.read_text())["paths"]]
    return {path for path in paths for method in ("GET", "HEAD", "PUT", "POST", "PATCH", "DELETE")
            if status(method, re.sub(r"{.*?}", "greeting", path)) not in (400, 401, 403, 404, 405)}


def try_redis(options, port, tls):
    def replies(*commands):
        with connect(options, port, tls) as connection, connection.makefile("rb") as lines:
            # The empty line ends what another protocol takes for a header.
            connection.sendall("".join(f"{command}\r\n" for command in (*commands, "")).encode())
            return [lines.readline() for _ in commands]
    try:
        if not replies("PING " + "x" * 64)[0].startswith((b"-NOAUTH", b"$")):
            return None
    except OSError:
        return None
    guide = (ROOT / "docs/guides/redis.md").read_text().split("\n## Commands\n")[1]
    names = set(re.findall(r"`([A-Z_ ]+)`", guide.split("\n## ")[0]))
    return {name for name in names
            for reply in replies(*(name + " greeting" * count for count in range(4)))
            if not reply.startswith(b"-")}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("host")
    parser.add_argument("ca", type=Path)
    parser.add_argument("openapi", type=Path, help="a copy of /openapi.json")
    parser.add_argument("ports", type=int, nargs="+")
    options = parser.parse_args()
    options.tls = ssl.create_default_context(cafile=options.ca)
    results = {f"{port} {name}{' with TLS' * tls}": attempt(options, port, tls)
               for port in options.ports for tls in (False, True)
               for name, attempt in (("gRPC", try_grpc), ("HTTP", try_http), ("Redis", try_redis))}
    print(json.dumps({way: sorted(served) for way, served in results.items()
                      if served is not None}))


if __name__ == "__main__":
    main()
