#!/usr/bin/python3
"""Runs the tests of client/go, with the race detector, in a private network.

It uses the Go that `./run install test` unpacks. Further arguments go to `go test`.
"""

import argparse
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support"))
sys.dont_write_bytecode = True

import fixture  # noqa: E402

MODULE = fixture.ROOT / "client/go"
STATE = fixture.ROOT / ".local"


def go_environment(environment: dict[str, str], flags: str = "") -> dict[str, str]:
    """Adds the unpacked Go and its libraries. Go then downloads nothing."""
    if not (STATE / "go/go.work").exists():
        print("skipped: Go is missing; on Debian, `./run install test` unpacks it")
        sys.exit(fixture.SKIPPED)
    return environment | {
        "PATH": f"{STATE}/tools:{environment['PATH']}", "GOWORK": f"{STATE}/go/go.work",
        "GOCACHE": f"{STATE}/go/cache", "GOPROXY": "off", "GOTOOLCHAIN": "local", "GOFLAGS": flags,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--build", type=Path, default=fixture.DEFAULT_BUILD)
    options, arguments = parser.parse_known_args()
    fixture.enter_private_network(required=True)
    with fixture.Cluster(options.build) as sandbox:
        # The tests' rules for partitions must come before the one for local addresses.
        rules = "rule add pref 2 lookup local\nrule del pref 0\n"
        if sandbox.call(["ip", "-batch", "-"], rules).returncode == 0:
            sandbox.environment["TEST_MAY_CHANGE_ROUTES"] = "1"
        else:
            print("WARNING: `ip rule` failed, so no test makes a partition", flush=True)
        environment = go_environment(sandbox.environment, "-race -gcflags=all=-dwarf=false")
        environment |= {"GOGC": "400", "TMPDIR": str(sandbox.home)}
        sys.exit(subprocess.run(["go", "test", "-count=1", "-parallel=8", *arguments, "."],
                                cwd=MODULE, env=environment).returncode)


if __name__ == "__main__":
    main()
