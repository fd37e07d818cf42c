"""The servers of the Redis tests: redis-server, and a kv739 cluster with Redis listeners."""

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path

import fixture

VALKEY = shutil.which("valkey-server") or fixture.ROOT / ".local/tools/valkey-server"
SMALL_STORAGE = "storage: {wal_segment_bytes: 8MiB, write_buffer_bytes: 8MiB}\n"
# On a busy machine, an election or a script can take longer than the defaults allow.
PATIENT = "redis: {timeout_ms: 30000, script_timeout_ms: 10000, allow_flush: true}\n"


@contextlib.contextmanager
def redis(*flags: str, program: str | Path = "redis-server") -> Iterator[int]:
    """Runs a redis-server without persistence, and yields its port."""
    with fixture.Sandbox() as sandbox:
        (port,) = sandbox.reserve_ports(1)
        sandbox.spawn([program, "--bind", "127.0.0.1", "--port", str(port), "--save", "",
                       *flags]).wait_for_redis(port)
        yield port


def kv739(build: Path, groups: int) -> contextlib.AbstractContextManager[fixture.Cluster]:
    return fixture.running(build, 5, groups, SMALL_STORAGE + PATIENT, redis=True)
