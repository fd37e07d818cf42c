"""Provides lib739kv for a wheel. The first of these that is possible applies:

1. the file that KV739_LIBRARY names,
2. a client-only build of this source tree,
3. the installed library.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import List, Optional

from kv739_project import MODULE, ROOT, version

NAME = "lib739kv.so.1"

_PACKAGES = """make pkg-config libgrpc++-dev protobuf-compiler-grpc libprotobuf-dev
    libssl-dev libxxhash-dev""".split()
# Each compiler process needs about 1 GiB.
_MOST_JOBS = 4
# Importing the module looks up every function that it needs.
_PROBE = """
import ctypes, sys
library = ctypes.CDLL(sys.argv[1])
sys.path.insert(0, sys.argv[2])
import kv739
library.kv739_version.restype = ctypes.c_char_p
found = library.kv739_version().decode().split()[0]
if found != sys.argv[3]:
    sys.exit(f"its version is {found}, not {sys.argv[3]}")
with open("/proc/self/maps") as maps:
    files = [line.split(maxsplit=5)[5] for line in maps if "/lib739kv.so" in line]
print(sys.argv[1] if "/" in sys.argv[1] else files[0], end="")
"""


class _Unusable(Exception):
    """One way to get the library does not work here."""


def find_library(scratch: Path) -> Path:
    """Ends the process with an explanation if there is none. May build in `scratch`."""
    if not sys.platform.startswith("linux"):
        raise SystemExit("kv739: the client library runs only on Linux. Use HTTP or gRPC.")
    named = os.environ.get("KV739_LIBRARY")
    if named:
        return _named(named)
    try:
        return _compile(scratch / "build")
    except _Unusable as error:
        not_compiled = error
    try:
        return _checked(NAME)
    except _Unusable as not_installed:
        raise SystemExit(
            f"kv739: cannot compile the client library: {not_compiled}\n\n"
            f"No installed library can be used either: {not_installed}\n\n"
            f"{_advice()}\nOr install a wheel, which needs no compiler (./run wheel builds one)."
        )


def _named(path: str) -> Path:
    try:
        if not os.path.isabs(path):
            raise _Unusable("it must be an absolute path, because pip changes the directory")
        return _checked(path)
    except _Unusable as error:
        raise SystemExit(f"kv739: cannot use KV739_LIBRARY={path}: {error}")


def _checked(library: str) -> Path:
    """Returns the file of a library that fits this module."""
    probe = subprocess.run(
        [sys.executable, "-I", "-B", "-c", _PROBE, library, str(MODULE.parent), version()],
        capture_output=True,
        text=True,
    )
    if probe.returncode != 0:
        raise _Unusable(probe.stderr.strip().rpartition("\n")[2] or "loading it crashed")
    return Path(probe.stdout.rstrip("\n"))


def _compile(build: Path) -> Path:
    if not shutil.which("cmake"):
        raise _Unusable("cmake is not on PATH; the build needs CMake 4.4 and GCC 16, or later")
    options = ["-DKV739_CLIENT_ONLY=ON", "-DCMAKE_CXX_FLAGS_RELWITHDEBINFO=-O2"]
    options.append("-DCMAKE_BUILD_TYPE=RelWithDebInfo")
    # The wheel must also run on hosts whose libstdc++ is older than the compiler's.
    options.append("-DKV739_STATIC_RUNTIME=ON")
    if shutil.which("ninja"):
        options.append("-GNinja")
    configured = subprocess.run(
        ["cmake", "-S", str(ROOT), "-B", str(build), *options], capture_output=True, text=True
    )
    if configured.returncode != 0:
        raise _Unusable("\n" + configured.stderr.strip())
    print("kv739: compiling the client library, which takes a few minutes", flush=True)
    jobs = os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL") or str(
        min(len(os.sched_getaffinity(0)), _MOST_JOBS)
    )
    if subprocess.call(["cmake", "--build", str(build), "--target", "739kv", "-j", jobs]) != 0:
        raise SystemExit("kv739: compiling the client library failed; see above")
    return build / "client" / NAME


def _missing_packages() -> Optional[List[str]]:
    """None on a system without dpkg."""
    if not shutil.which("dpkg-query"):
        return None
    states = subprocess.run(
        ["dpkg-query", "-W", "-f", "${Package} ${db:Status-Status}\n", *_PACKAGES],
        capture_output=True,
        text=True,
    ).stdout.splitlines()
    return [package for package in _PACKAGES if f"{package} installed" not in states]


def _advice() -> str:
    missing = _missing_packages()
    if missing:
        return "Install the missing packages, and try again:\n  apt install " + " ".join(missing)
    return "The build needs these packages of Debian, or equivalents: " + " ".join(_PACKAGES)
