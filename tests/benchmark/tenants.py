#!/usr/bin/python3
"""Measures a tenant that offers ten times its rate limit, with three servers on 127.0.0.1.

It sends small puts, large transactions and slow ranges to the leader, through each front end.
Meanwhile, another tenant reads one key. The first one's client has the lowest priority, because it
would usually have a host of its own.

Prints a Markdown table. A figure is bold if the first tenant does not offer ten times its limit or
get 90 to 110 % of it, or if the other one's median latency doubles. The exit status is then 1.
"""

import argparse
import asyncio
import collections
import contextlib
import json
import os
import sys
import time
import urllib.request
from pathlib import Path

sys.dont_write_bytecode = True

import fixture  # noqa: E402

FRONT_ENDS = {"library": "lib739kv", "grpc": "gRPC", "http": "HTTP", "redis": "Redis"}
# The requests per second that the limit allows, and what it limits.
LOADS = {"put": (100, "keys"), "transaction": (20, "bytes"), "range": (20, "keys")}
MULTIPLE = 10
TIMEOUT_S = 2
CONNECTIONS = 8  # of HTTP and Redis
WRITES = {f"batch/large/{n}": "v" * 1000 for n in range(50)}  # of a transaction
RANGE = "batch/range/"
# Without the index, a range searches each slot that has a key.
SETTINGS = "storage.key_index: false\n"
FILLER_KEYS = 500


# ---- the busy tenant, in a process of its own; each sender returns whether it has succeeded ----

async def library_sender(load, _ports):
    import kv739
    client = kv739.connect_async(timeout=TIMEOUT_S)
    operations = [kv739.Operation.set(key, value) for key, value in WRITES.items()]

    async def list_range():
        return [entry async for entry in client.range(prefix=RANGE)]
    call = {"put": lambda: client.set("batch/small", "v"), "range": list_range,
            "transaction": lambda: client.transaction(then=operations)}[load]

    async def send():
        with contextlib.suppress(kv739.Error):
            await call()
            return True
        return False
    return send


async def grpc_sender(load, ports):
    import grpc
    puts = " ".join(f'then_operations {{action: PUT blind: true key: "{key}" value: "{value}"}}'
                    for key, value in WRITES.items())
    method, text = {"put": ("Put", 'key: "batch/small" value: "v" blind: true'),
                    "transaction": ("Txn", puts), "range": ("Range", f'prefix: "{RANGE}"')}[load]
    protoc = await asyncio.create_subprocess_exec(
        "protoc", f"--encode=kv739.v1.{method}Request", "-I", fixture.ROOT / "proto",
        "kv739/v1/kv.proto", stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE)
    request = (await protoc.communicate(text.encode()))[0]
    channel = grpc.aio.insecure_channel(f"127.0.0.1:{ports['grpc']}")

    async def send():
        with contextlib.suppress(grpc.RpcError):
            await channel.unary_unary(f"/kv739.v1.KeyValue/{method}")(request, timeout=TIMEOUT_S)
            return True
        return False
    return send


async def pipelined_sender(port, request, read_response):
    """Sends the bytes on each connection in turn, without waiting for earlier responses."""
    connections = collections.deque([(*await asyncio.open_connection("127.0.0.1", port),
                                      asyncio.Lock()) for _ in range(CONNECTIONS)])

    async def send():
        connections.rotate()
        reader, writer, in_order = connections[0]
        writer.write(request)
        async with in_order:
            return await read_response(reader)
    return send


async def http_sender(load, ports):
    then = [{"op": "set", "key": key, "value": value} for key, value in WRITES.items()]
    line, body = {"put": ("PUT /v1/kv/batch/small", "v"),
                  "transaction": ("POST /v1/txn", json.dumps({"then": then})),
                  "range": (f"GET /v1/range?prefix={RANGE}", "")}[load]

    async def read_response(reader):
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        length = head.partition(b"content-length:")[2].split()
        await reader.readexactly(int(length[0]) if length else 0)
        return head.startswith(b"http/1.1 2")
    request = f"{line} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    return await pipelined_sender(ports["http"], request.encode(), read_response)


async def redis_sender(load, ports):
    words = {"put": ["SET", "batch/small", "v"], "range": ["KEYS", RANGE + "*"],
             "transaction": ["MSET", *(word for pair in WRITES.items() for word in pair)]}[load]

    async def read_response(reader):
        line = await reader.readline()
        for _ in range(2 * int(line[1:]) if line.startswith(b"*") else 0):
            await reader.readline()
        return line.startswith((b"+", b"*"))
    request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    return await pipelined_sender(ports["redis"], request.encode(), read_response)


def used(ports, unit):
    """What the namespace has cost the leader so far."""
    with urllib.request.urlopen(f"http://127.0.0.1:{ports['metrics']}/metrics") as page:
        series = f'kv739_namespace_used_{unit}_total{{name="batch"}} '
        return float(page.read().decode().partition(series)[2].partition("\n")[0] or 0)


async def drive(front_end, load, ports, warmup, seconds):
    """Sets the limit from the cost of one request, and then counts its own successes."""
    make = {"library": library_sender, "grpc": grpc_sender, "http": http_sender,
            "redis": redis_sender}[front_end]
    send = await make(load, ports)
    allowed, unit = LOADS[load]
    fixture.check(await send(), "the first request has failed")  # it may open a session
    before = used(ports, unit)
    fixture.check(await send(), "the second request has failed")
    cost = round(used(ports, unit) - before)
    setter = await asyncio.create_subprocess_exec(
        "kv739", "namespace", "set", "batch", f"--max-{unit}-per-second", str(allowed * cost))
    fixture.check(await setter.wait() == 0, "cannot set the limit")
    print("limited", flush=True)
    counts = collections.Counter()
    began = time.monotonic()

    def count(name):
        counts[name] += warmup <= time.monotonic() - began < warmup + seconds

    async def send_one():
        count("offered")
        if await send():
            count("done")
    tasks = []
    while (elapsed := time.monotonic() - began) < warmup + seconds:
        while len(tasks) < elapsed * allowed * MULTIPLE:
            tasks.append(asyncio.create_task(send_one()))
        await asyncio.sleep(0.002)
    shares = {name: counts[name] / seconds / allowed for name in ("offered", "done")}
    print(json.dumps({"limit": f"{allowed * cost:,} {unit}", **shares}), flush=True)
    os._exit(0)  # without waiting for the backlog


# ---- the operator and the other tenant ----

def median_ms(cluster, seconds):
    result = json.loads(cluster.kv739(
        "--namespace", "shop", "bench", "--workload", "get", "--keys", "1", "--rate", "200",
        "--in-flight", "4", "--warmup", "0.5", "--seconds", str(seconds), "--json").stdout)
    fixture.check(result["errors"] == 0 and result["p50_ms"] > 0, result)
    return result["p50_ms"]


def prepare(cluster):
    """Returns the leader's ports."""
    for name in ("batch", "shop"):
        cluster.kv739("namespace", "add", name, "--prefix", f"{name}/")
    for n in range(10):
        cluster.kv739("put", f"{RANGE}{n}", "v")
    cluster.kv739("bench", "--load", "--seconds", "0", "--keys", str(FILLER_KEYS))
    cluster.kv739("--namespace", "shop", "bench", "--load", "--seconds", "0", "--keys", "1")
    address, *others = cluster.config.read_text().splitlines()[cluster.leaders()[0]].split()
    ports = dict(word.split("=") for word in others)
    return ports | {"grpc": address.split(":")[1], "redis": ports["resp"]}


def measure(cluster, ports, front_end, load, seconds):
    cluster.kv739("namespace", "set", "batch", "--max-keys-per-second", "off",
                  "--max-bytes-per-second", "off")
    task = json.dumps([front_end, load, ports, 1, seconds])
    driver = cluster.spawn(["nice", "-n", "19", sys.executable, Path(__file__).resolve(),
                            "--drive", task], "driver").says("limited")
    median = median_ms(cluster, seconds)
    fixture.check(driver.wait(fixture.TIMEOUT_S) == 0, driver.output())
    return json.loads(driver.output().splitlines()[-1]) | {"median": median}


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--front-ends", nargs="+", choices=FRONT_ENDS, default=list(FRONT_ENDS))
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--seconds", type=float, default=5, help="of each row (%(default)s)")
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    parser.add_argument("--drive", type=json.loads, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.drive:
        return asyncio.run(drive(*options.drive))
    missed = []

    def cell(text, met):
        missed.append(not met)
        return text if met else f"**{text}**"
    with fixture.running(options.build, servers=3, settings=SETTINGS, redis=True) as cluster:
        ports = prepare(cluster)
        idle = median_ms(cluster, options.seconds)
        print(f"The other tenant's median on the idle cluster is {idle:.2f} ms.\n")
        print("| front end | load | limit per s | offered | done | other's median, ms | ratio |")
        print("|---|---|--:|--:|--:|--:|--:|")
        for front_end in options.front_ends:
            for load in options.loads:
                row = measure(cluster, ports, front_end, load, options.seconds)
                cells = [FRONT_ENDS[front_end], load, row["limit"],
                         cell(f"{row['offered']:.1f} ×", row["offered"] >= 0.95 * MULTIPLE),
                         cell(f"{100 * row['done']:.0f} %", 0.9 <= row["done"] <= 1.1),
                         f"{row['median']:.2f}",
                         cell(f"{row['median'] / idle:.2f}", row["median"] <= 2 * idle)]
                print(f"| {' | '.join(cells)} |", flush=True)
    return 1 if any(missed) else 0


if __name__ == "__main__":
    sys.exit(main())
