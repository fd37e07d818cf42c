#!/usr/bin/python3
"""Checks the source files of the Python module. It needs no library and no cluster."""

import ast
import graphlib
import subprocess
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
MODULES = {path.stem: path for path in (ROOT / "client/python/kv739").glob("*.py")}


def imports_of(path):
    """Yields the modules of kv739 that a file imports, also in functions and conditions."""
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            for alias in node.names:
                package = "kv739" if getattr(node, "level", 0) else None
                parts = (package, getattr(node, "module", None), alias.name, "__init__")
                top, module, *_ = ".".join(filter(None, parts)).split(".")
                if top == "kv739":
                    yield module if module in MODULES else "__init__"


class SourcesTest(unittest.TestCase):
    def test_there_is_no_import_cycle(self):
        graph = {name: set(imports_of(path)) for name, path in MODULES.items()}
        self.assertIn("_library", graph["_client"])
        graphlib.TopologicalSorter(graph).prepare()  # raises CycleError

    def test_the_generated_methods_are_current(self):
        subprocess.run([sys.executable, ROOT / "cmake/generate_asyncio.py", "--check"], check=True)


if __name__ == "__main__":
    unittest.main()
