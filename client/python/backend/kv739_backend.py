"""The build backend (PEP 517) of the Python module. It downloads nothing.

As a program: kv739_backend.py DIRECTORY builds a wheel there.
"""

import base64
import hashlib
import io
import sys
import sysconfig
import tarfile
import tempfile
import zipfile
from pathlib import Path
from typing import Dict

from kv739_bundle import bundle, licenses
from kv739_library import find_library
from kv739_project import MODULE, ROOT, metadata, version

# What a source distribution needs to build the module and its library.
_SOURCES = "pyproject.toml CMakeLists.txt LICENSE client cmake kv proto raft".split()


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    files = {f"kv739/{path.name}": path.read_bytes() for path in MODULE.glob("*.py")}
    files["kv739/py.typed"] = b""
    with tempfile.TemporaryDirectory(prefix="kv739-") as scratch:
        library = find_library(Path(scratch))
        files.update(_below("kv739/.libs", bundle(library, Path(scratch))))
        files.update(_below(f"{_dist_info()}/licenses", licenses(library)))
    files.update(_below(_dist_info(), _description()))
    name = f"kv739-{version()}-{_tag()}.whl"
    _write_wheel(Path(wheel_directory, name), files)
    return name


def prepare_metadata_for_build_wheel(
    metadata_directory: str, config_settings: object = None
) -> str:
    """Lets pip read the name and version without compiling."""
    directory = Path(metadata_directory, _dist_info())
    directory.mkdir(parents=True, exist_ok=True)
    for name, content in _description().items():
        (directory / name).write_bytes(content)
    return directory.name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    top = f"kv739-{version()}"
    path = Path(sdist_directory, f"{top}.tar.gz")
    path.parent.mkdir(parents=True, exist_ok=True)
    sources = [file for name in _SOURCES for file in (ROOT / name, *(ROOT / name).rglob("*"))]
    with tarfile.open(path, "w:gz", format=tarfile.PAX_FORMAT) as archive:
        for file in sorted(sources):
            relative = file.relative_to(ROOT)
            if file.is_file() and not {"__pycache__", "dist"} & set(relative.parts):
                archive.add(file, f"{top}/{relative}")
        content = metadata().encode()
        entry = tarfile.TarInfo(f"{top}/PKG-INFO")
        entry.size = len(content)
        archive.addfile(entry, io.BytesIO(content))
    return path.name


def _dist_info() -> str:
    return f"kv739-{version()}.dist-info"


def _tag() -> str:
    """With ctypes, one wheel serves every version of Python."""
    return "py3-none-" + sysconfig.get_platform().replace("-", "_").replace(".", "_")


def _description() -> Dict[str, bytes]:
    wheel = f"Wheel-Version: 1.0\nGenerator: kv739\nRoot-Is-Purelib: false\nTag: {_tag()}\n"
    return {
        "METADATA": metadata().encode(),
        "WHEEL": wheel.encode(),
        "LICENSE": (ROOT / "LICENSE").read_bytes(),
    }


def _below(directory: str, files: Dict[str, bytes]) -> Dict[str, bytes]:
    return {f"{directory}/{name}": content for name, content in files.items()}


def _record_line(name: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=")
    return f"{name},sha256={digest.decode()},{len(content)}\n"


def _write_wheel(path: Path, files: Dict[str, bytes]) -> None:
    entries = sorted(files.items(), key=lambda entry: (entry[0].startswith(_dist_info()), entry))
    record = f"{_dist_info()}/RECORD"
    lines = [_record_line(*entry) for entry in entries] + [f"{record},,\n"]
    entries.append((record, "".join(lines).encode()))
    path.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in entries:
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    print(Path(sys.argv[1], build_wheel(sys.argv[1])))
