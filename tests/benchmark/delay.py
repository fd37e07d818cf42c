"""A network with latency, for kernels without netem. It needs a private network namespace.

A server listens on LOCAL, and everybody reaches it at REMOTE. Packets to REMOTE go to a child
process, which holds them, swaps their two addresses and hands them back. That keeps the checksums.
"""

import collections
import contextlib
import fcntl
import multiprocessing
import os
import select
import struct
import subprocess
import time

LOCAL, REMOTE = "10.73.9.1", "10.73.9.2"
DEVICE = "delay0"


def _relay(device, delay_s):
    held = collections.deque()
    while True:
        timeout = max(held[0][0] - time.monotonic(), 0) if held else None
        if select.select([device], [], [], timeout)[0]:
            packet = os.read(device, 1 << 16)
            if packet[0] >> 4 == 4:
                swapped = packet[:12] + packet[16:20] + packet[12:16] + packet[20:]
                held.append((time.monotonic() + delay_s, swapped))
        while held and held[0][0] <= time.monotonic():
            os.write(device, held.popleft()[1])


@contextlib.contextmanager
def network(round_trip_ms):
    tunsetiff, tun_without_header = 0x400454CA, 0x1001
    with open("/dev/net/tun", "r+b", buffering=0) as device:
        fcntl.ioctl(device, tunsetiff, struct.pack("16sH", DEVICE.encode(), tun_without_header))
        for command in (f"address add {LOCAL} peer {REMOTE} dev {DEVICE}",
                        f"link set {DEVICE} mtu 65000 txqueuelen 10000 up"):
            subprocess.run(["ip", *command.split()], check=True)
        relay = multiprocessing.get_context("fork").Process(
            target=_relay, args=(device.fileno(), round_trip_ms / 2000), daemon=True)
        relay.start()
        try:
            yield
        finally:
            relay.kill()
            relay.join()
