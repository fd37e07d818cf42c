"""Installs the module with pip, without a package index, and uses it on the cluster in CLUSTER.

LD_LIBRARY_PATH is the directory of the built library. The programs under test get neither
that variable nor PYTHONPATH.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Union

ROOT = Path(__file__).resolve().parents[3]
BACKEND = ROOT / "client/python/backend"
LIBRARY_DIR = os.environ["LD_LIBRARY_PATH"]
LIBRARY = os.path.join(LIBRARY_DIR, "lib739kv.so.1")
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if name not in ("LD_LIBRARY_PATH", "PYTHONPATH", "KV739_LIBRARY")
    and not name.startswith(("PIP_", "GIT_"))
}
ENVIRONMENT.update(PIP_NO_INDEX="1", PIP_NO_CACHE_DIR="1", PIP_DISABLE_PIP_VERSION_CHECK="1")

PUT_AND_GET = """
import importlib.metadata, os, sys, kv739
with kv739.connect(os.environ["CLUSTER"], timeout=20, connect_timeout=20) as client:
    client.put("pip", sys.prefix)
    assert client.get("pip").decode() == sys.prefix
assert kv739.__path__[0] + "/.libs/lib739kv.so.1" in open("/proc/self/maps").read()
built = kv739._library.quick.kv739_version
built.restype = kv739._library.c_char_p
assert built().decode().split()[0] == importlib.metadata.version("kv739")
"""

# On a system without gRPC, loading by name fails, so the wheel must have everything.
WITHOUT_GRPC = """
import ctypes
class ByPath(ctypes.CDLL):
    def __init__(self, name):
        if "/" not in name:
            raise OSError(name)
        super().__init__(name)
ctypes.CDLL = ByPath
"""
ON_ANOTHER_RELEASE = "import os; os.confstr = lambda name: 'glibc 99'"
ONLY_BUNDLED = """
import re
import kv739
pattern = r"/.*/lib(?:grpc|gpr|absl|protobuf|upb|re2|cares|xxhash|address_sorting).*"
loaded = set(re.findall(pattern, open("/proc/self/maps").read()))
assert len(loaded) > 10 and all("/kv739/.libs/" in path for path in loaded), loaded
"""

Argument = Union[str, Path]


class PipTest(unittest.TestCase):
    scratch: Path
    python: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.scratch = Path(tempfile.mkdtemp(prefix="kv739 pip "))
        cls.addClassCleanup(shutil.rmtree, cls.scratch)
        cls.python = cls.scratch / "venv/bin/python"
        cls.call(sys.executable, "-m", "venv", "venv")

    @classmethod
    def attempt(cls, *command: Argument, **variables: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            command,
            cwd=cls.scratch,
            env={**ENVIRONMENT, **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    @classmethod
    def call(cls, *command: Argument, **variables: str) -> str:
        done = cls.attempt(*command, **variables)
        if done.returncode != 0:
            raise AssertionError(f"{command} exited with {done.returncode}:\n{done.stdout}")
        return done.stdout.strip()

    def install_and_use(self, what: Argument, **variables: str) -> None:
        self.call(self.python, "-m", "pip", "install", "--force-reinstall", what, **variables)
        self.call(self.python, "-c", PUT_AND_GET)

    def git_url(self) -> str:
        """A repository of the source distribution, which has uncommitted changes too."""
        program = "import kv739_backend as backend; print(backend.build_sdist('.'))"
        name = self.call(self.python, "-c", program, PYTHONPATH=str(BACKEND))
        self.call("tar", "-xf", name)
        tree = self.scratch / name[: -len(".tar.gz")]
        git = ["git", "-C", str(tree), "-c", "user.name=test", "-c", "user.email=test@localhost"]
        for step in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "test"]):
            self.call(*git, *step)
        return f"git+{tree.as_uri()}#subdirectory=client/python"


class BuiltLibraryTest(PipTest):
    def test_a_wheel_has_everything_and_works_beside_generated_code(self) -> None:
        # Without cmake on PATH, the backend takes the installed library.
        variables = {"PATH": self.path_with("ldd", "strip"), "LD_LIBRARY_PATH": LIBRARY_DIR}
        source = ROOT / "client/python"
        self.call(self.python, "-m", "pip", "wheel", "-w", "wheels", source, **variables)
        self.install_and_use(next(self.scratch.glob("wheels/kv739-*.whl")))
        for system in (WITHOUT_GRPC, ON_ANOTHER_RELEASE):
            self.call(self.python, "-c", system + ONLY_BUNDLED)
        packages = self.call(self.python, "-c", "import site; print(site.getsitepackages()[0])")
        server = os.environ["SERVERS"].split()[0]
        script = ROOT / "tests/integration/languages.sh"
        self.call(script, "Python, gRPC", server, "unused", PYTHONPATH=packages)

    @unittest.skipUnless(os.path.isfile("/usr/share/doc/libgrpc-dev/copyright"), "not Debian")
    def test_the_notices_include_the_licenses_that_they_name(self) -> None:
        program = ("import kv739_bundle, sys; "
                   "print(kv739_bundle.licenses(sys.argv[1])['Apache-2.0'].decode())")
        library = Path(LIBRARY_DIR, "lib739kv.so.1")
        text = self.call(self.python, "-c", program, library, PYTHONPATH=str(BACKEND))
        self.assertIn("TERMS AND CONDITIONS", text)

    def test_the_error_names_the_missing_packages(self) -> None:
        load = "import ctypes; ctypes.CDLL('lib739kv.so.1')"
        if self.attempt(self.python, "-c", load).returncode == 0:
            self.skipTest("lib739kv is installed")
        path = self.path_with()
        dpkg = Path(path, "dpkg-query")
        dpkg.write_text("#!/bin/sh\nprintf '%s installed\\n' make pkg-config libssl-dev\n")
        dpkg.chmod(0o755)
        self.assertIn(
            "apt install libgrpc++-dev protobuf-compiler-grpc libprotobuf-dev libxxhash-dev",
            self.failed_build(PATH=path),
        )

    def test_a_wrong_library_is_rejected(self) -> None:
        for library in ("lib739kv.so.1", "/missing/lib739kv.so.1", str(ROOT / "LICENSE")):
            self.assertIn("cannot use KV739_LIBRARY", self.failed_build(KV739_LIBRARY=library))

    def failed_build(self, **variables: str) -> str:
        done = self.attempt(self.python, BACKEND / "kv739_backend.py", "failed", **variables)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertNotIn("Traceback", done.stdout)
        return done.stdout

    def path_with(self, *programs: str) -> str:
        directory = tempfile.mkdtemp(dir=self.scratch)
        for program in programs:
            Path(directory, program).symlink_to(shutil.which(program) or program)
        return directory


class SourceTest(PipTest):
    def test_pip_compiles_the_library(self) -> None:
        self.install_and_use(self.git_url())

    def test_the_top_directory_with_a_named_library(self) -> None:
        self.install_and_use(ROOT, KV739_LIBRARY=LIBRARY)


if __name__ == "__main__":
    unittest.main()
