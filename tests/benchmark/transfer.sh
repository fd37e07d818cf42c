#!/usr/bin/env bash
# The rates and the peak memory of `kv739 export` and `kv739 import` beside those
# of `kv739 bench --load`, on five servers of this host. Needs python3.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/benchmark/cluster.sh
source tests/benchmark/cluster.sh

usage() {
  cat <<'TEXT'
usage: tests/benchmark/transfer.sh [OPTION...]

Loads one cluster, exports it, and imports the file into a new cluster. Exits
with 1 if the clusters differ, or if export or import is slower than half the
rate of the load.

  --keys N         number of keys (1000000)
  --value-size N   bytes of each value (256)
  --format F       jsonl or csv (jsonl)

Environment: KV739_BUILD (build/release), KV739_SETTINGS (a settings file of the
servers).
TEXT
}
die() { echo "transfer.sh: $*" >&2; exit 2; }

keys=1000000 value_size=256 format=jsonl
while (($#)); do
  [[ $1 == -h || $1 == --help ]] && { usage; exit 0; }
  (($# > 1)) || die "$1 needs a value"
  case $1 in
    --keys) keys=$2 ;;
    --value-size) value_size=$2 ;;
    --format) format=$2 ;;
    *) usage >&2; die "unknown option $1" ;;
  esac
  shift 2
done

build=${KV739_BUILD:-build/release}
work=$(mktemp -d "${TMPDIR:-/tmp}/kv739-transfer.XXXXXX")
kv739=("$build/client/command/kv739" -c "$work/cluster.conf")
trap 'stop_servers; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# measure NAME ARGUMENT...: runs kv739, and notes its seconds, CPU seconds and peak KiB.
measure() {
  python3 -c '
import resource, subprocess, sys, time
start = time.monotonic()
status = subprocess.call(sys.argv[3:])
used = resource.getrusage(resource.RUSAGE_CHILDREN)
with open(sys.argv[1], "a") as figures:
    print(sys.argv[2], time.monotonic() - start, used.ru_utime + used.ru_stime, used.ru_maxrss, file=figures)
sys.exit(status)' "$work/figures" "$1" "${kv739[@]}" "${@:2}"
}

# Of all keys and values, without their versions.
checksum() { "${kv739[@]}" export --format csv --base64 2>/dev/null | sha256sum; }

start_servers "$build" "$work/cluster.conf"
measure load bench --load --seconds 0 --keys "$keys" --value-size "$value_size" --timeout 30000 >/dev/null
measure export export --format "$format" >"$work/keys"
before=$(checksum)
stop_servers
start_servers "$build" "$work/cluster.conf"
measure import import "$work/keys"
[[ $(checksum) == "$before" ]] || { echo "transfer.sh: the clusters differ" >&2; exit 1; }

awk -v keys="$keys" '
  NR == 1 { load = $2; printf "%-8s %9s %10s %8s %7s %9s\n", "", "seconds", "keys/s", "of load", "CPU s", "peak MiB" }
  { printf "%-8s %9.2f %10.0f %8.2f %7.2f %9.1f\n", $1, $2, keys / $2, load / $2, $3, $4 / 1024 }
  load / $2 < 0.5 { slow = 1 }
  END { exit slow }' "$work/figures"
