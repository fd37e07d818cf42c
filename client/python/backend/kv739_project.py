"""The source tree, and the version and metadata that CMake also uses."""

import re
from pathlib import Path

_PYTHON = Path(__file__).resolve().parent.parent
MODULE = _PYTHON / "kv739"
ROOT = _PYTHON.parent.parent


def version() -> str:
    top = ROOT / "CMakeLists.txt"
    text = top.read_text(encoding="utf-8") if top.is_file() else ""
    found = re.search(r"^project\(kv739 VERSION ([0-9.]+)", text, re.MULTILINE)
    if not found:
        raise SystemExit(
            f"kv739: {_PYTHON} is not inside kv739's source tree, which has the C library. "
            "Run pip in a whole checkout, or give it the git URL."
        )
    return found[1]


def metadata() -> str:
    template = (_PYTHON / "METADATA.in").read_text(encoding="utf-8")
    return template.replace("@PROJECT_VERSION@", version())
