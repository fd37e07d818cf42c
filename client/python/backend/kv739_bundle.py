"""Collects lib739kv and the shared libraries that it needs, for kv739/.libs of a wheel.

The copies are not patched. Instead, kv739/_library.py loads them in the order of the
file `load_order`, so that the loader never has to search for one.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Dict

from kv739_library import NAME

# Python or the base system has these, and a process must have only one copy of each.
_SYSTEM = re.compile(r"lib(c|m|dl|rt|resolv|pthread|gcc_s|stdc\+\+|z|ssl|crypto)\.so\.")


def bundle(library: Path, scratch: Path) -> Dict[str, bytes]:
    """Returns the files by name."""
    needed = _dependencies(library)
    # A library has more dependencies than any library that it depends on.
    order = sorted(needed, key=lambda name: (len(_dependencies(needed[name])), name))
    files = {name: path.read_bytes() for name, path in needed.items()}
    files["load_order"] = "".join(f"{name}\n" for name in order).encode()
    files["built_with"] = (os.confstr("CS_GNU_LIBC_VERSION") or "").encode()
    files[NAME] = _stripped(library, scratch / NAME).read_bytes()
    return files


def licenses(library: Path) -> Dict[str, bytes]:
    """Returns the copyright notices of the Debian packages that bundle() copies from."""
    patterns = [f"*/{path.resolve().name}" for path in _dependencies(library).values()]
    if not patterns or not shutil.which("dpkg-query"):
        return {}
    owners = subprocess.run(["dpkg-query", "-S", *patterns], capture_output=True, text=True)
    packages = {line.partition(":")[0] for line in owners.stdout.splitlines()}
    notices = {package: Path("/usr/share/doc", package, "copyright") for package in packages}
    files = {package: path.read_bytes() for package, path in notices.items() if path.is_file()}
    # The notices only refer to the texts of the common licenses.
    named = re.findall(rb"/usr/share/common-licenses/[\w.-]*\w", b"\n".join(files.values()))
    texts = [Path(name.decode()) for name in named]
    files.update({path.name: path.read_bytes() for path in texts if path.is_file()})
    return files


def _dependencies(library: Path) -> Dict[str, Path]:
    """The direct and indirect ones that are not the system's, by soname."""
    listed = subprocess.run(["ldd", str(library)], check=True, stdout=subprocess.PIPE, text=True)
    found = re.findall(r"^\s*([^/\s]+) => (/.*) \(0x", listed.stdout, re.MULTILINE)
    return {name: Path(path) for name, path in found if not _SYSTEM.match(name)}


def _stripped(library: Path, output: Path) -> Path:
    if not shutil.which("strip"):
        return library
    subprocess.run(["strip", "--strip-unneeded", "-o", str(output), str(library)], check=True)
    return output
