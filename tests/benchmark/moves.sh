#!/usr/bin/env bash
# Measures how fast slots move, what that costs in CPU time, and how it affects
# puts to slots that stay. Each measurement starts two groups on five servers of
# this host. Needs python3.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/benchmark/cluster.sh
source tests/benchmark/cluster.sh

usage() {
  cat <<'TEXT'
usage: tests/benchmark/moves.sh [OPTION...]

  --with DIR        also measure the build in DIR, alternating with this one
  --rounds N        rounds per build (3); prints each and the medians
  --seconds S       how long puts are measured (5), after 1 s of warm-up
  --keys N          keys of 1000 bytes, of which half move (300000)
  --small-keys N    keys of 100 bytes, for the slowest put (1000000)
  --in-flight N     concurrent puts, for the throughput (64)
  --quick           one round of 2 s, with 60000 and 100000 keys

Environment: KV739_BUILD (build/release), KV739_SETTINGS (a settings file for
the servers, e.g. with membership.move_bytes_per_second).
TEXT
}
die() { echo "moves.sh: $*" >&2; exit 2; }

builds=("${KV739_BUILD:-build/release}")
rounds=3 seconds=5 keys=300000 small_keys=1000000 in_flight=64
while (($#)); do
  case $1 in
    -h | --help) usage; exit 0 ;;
    --quick) rounds=1 seconds=2 keys=60000 small_keys=100000; shift; continue ;;
    --with)
      [[ -x ${2:-}/server/kv739d ]] || die "--with takes a build directory, not '${2:-}'"
      builds=("${builds[0]}" "$2"); shift 2; continue ;;
    --rounds) rounds=${2:-} ;;
    --seconds) seconds=${2:-} ;;
    --keys) keys=${2:-} ;;
    --small-keys) small_keys=${2:-} ;;
    --in-flight) in_flight=${2:-} ;;
    *) usage >&2; die "unknown option: $1" ;;
  esac
  [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || die "$1 takes a number, not '${2:-}'"
  shift 2
done

readonly STAYING=100  # the first keys; the puts go to them, and their slots stay
readonly SETTLE=3     # seconds for flushes and compactions, which count as CPU time
work=$(mktemp -d "${TMPDIR:-/tmp}/kv739-moves.XXXXXX")
finish() {
  local status=$?
  touch "$work/enough"
  stop_servers
  ((status == 0)) || tail -n 5 "$work/messages" >&2 || true
  rm -rf "$work"
}
trap finish EXIT
trap 'exit 130' INT TERM

# One client for all builds, so that only the servers differ.
kv739() { "${builds[0]}/client/command/kv739" -c "$work/cluster.conf" "$@" 2>>"$work/messages"; }
field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }
record() { echo "$round $number $1 $2" >>"$work/results"; }

# Starts the servers of $build, and sets $moving to every other slot except
# those of the staying keys.
start_cluster() {
  local key
  rm -f "$work/enough"
  start_servers "$build" "$work/cluster.conf" --groups 2
  kv739 bench --load --seconds 0 --keys "$STAYING" >/dev/null
  moving=$(kv739 scan --keys-only bench | while read -r key; do kv739 --json ring "$key"; done |
    python3 -c '
import json, sys
stay = {json.loads(line)["slot"] for line in sys.stdin}
print(",".join(str(slot) for slot in range(0, 4096, 2) if slot not in stay))')
  kv739 rebalance pause >/dev/null
  move 1
}
move() { kv739 --timeout 600000 move "$moving" "$1" >/dev/null; }
load() { kv739 bench --workload set --load --seconds 0 --keys "$1" --value-size "$2" --mode async >/dev/null; }
cpu_ms() {
  local pid
  for pid in "${pids[@]}"; do cat "/proc/$pid/stat"; done |
    awk -v hz="$(getconf CLK_TCK)" '{ticks += $14 + $15} END {printf "%d\n", 1000 * ticks / hz}'
}
now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }

# puts FIELD IN_FLIGHT: prints a field of the result. A failed put is an error.
puts() {
  kv739 bench --workload put --value-size 1000 --keys "$STAYING" --in-flight "$2" \
    --seconds "$seconds" --warmup 1 --json >"$work/puts.json"
  [[ $(field errors <"$work/puts.json") == 0 ]] || die "puts failed: $(field first_error <"$work/puts.json")"
  field "$1" <"$work/puts.json"
}
# The same while the slots move back and forth, starting toward group $3.
puts_during_moves() {
  local to=$3 mover
  while [[ ! -e $work/enough ]]; do
    move "$to"
    to=$((1 - to))
  done &
  mover=$!
  puts "$1" "$2"
  touch "$work/enough"
  # A move that was starting at this moment runs to its end.
  kv739 move cancel all >/dev/null
  wait "$mover" || true
}

measure_rate() {
  local cpu begin
  start_cluster
  cpu=$(cpu_ms)
  load "$keys" 1000
  sleep "$SETTLE"
  record set_cpu_ms $(($(cpu_ms) - cpu))
  record set_bytes $((keys * 1016))
  cpu=$(cpu_ms) begin=$(now_ms)
  move 0
  record move_ms $(($(now_ms) - begin))
  sleep "$SETTLE"
  record move_cpu_ms $(($(cpu_ms) - cpu))
  record move_bytes $((keys * 1016 * $(tr ',' '\n' <<<"$moving" | wc -l) / 4096))
  puts ops_per_second "$in_flight" >"$work/value"
  record puts "$(<"$work/value")"
  puts_during_moves ops_per_second "$in_flight" 1 >"$work/value"
  record puts_moving "$(<"$work/value")"
  stop_servers
}

measure_slowest_put() {
  start_cluster
  load "$small_keys" 100
  sleep "$SETTLE"
  puts max_ms 1 >"$work/value"
  record slowest_ms "$(<"$work/value")"
  puts_during_moves max_ms 1 0 >"$work/value"
  record slowest_moving_ms "$(<"$work/value")"
  stop_servers
}

for round in $(seq "$rounds"); do
  for number in "${!builds[@]}"; do
    build=${builds[number]}
    echo "round $round: $build" >&2
    measure_rate
    measure_slowest_put
  done
done

python3 - "$work/results" "$small_keys" "${builds[@]}" <<'PYTHON'
import statistics
import sys
from collections import defaultdict
from typing import Callable

Round = dict[str, float]
MIB = 2**20
builds = sys.argv[3:]
results: list[dict[str, Round]] = [defaultdict(dict) for _ in builds]
with open(sys.argv[1], encoding="ascii") as file:
    for line in file:
        number, build, name, value = line.split()
        results[int(build)][number][name] = float(value)


def rate(r: Round) -> float:
    return r["move_bytes"] / MIB / (r["move_ms"] / 1000)


def cpu(r: Round, kind: str) -> float:
    return r[kind + "_cpu_ms"] / (r[kind + "_bytes"] / MIB)


FIGURES: list[tuple[str, Callable[[Round], float]]] = [
    ("idle cluster: MiB/s moved", rate),
    ("CPU ms per MiB moved", lambda r: cpu(r, "move")),
    ("CPU ms per MiB written by set", lambda r: cpu(r, "set")),
    ("  moved / written", lambda r: cpu(r, "move") / cpu(r, "set")),
    ("puts/s to slots that stay", lambda r: r["puts"]),
    ("  share kept during moves", lambda r: r["puts_moving"] / r["puts"]),
    (f"{sys.argv[2]} keys: slowest put, ms", lambda r: r["slowest_ms"]),
    ("  during moves", lambda r: r["slowest_moving_ms"]),
    ("  added", lambda r: r["slowest_moving_ms"] - r["slowest_ms"]),
]
for path, rounds in zip(builds, results):
    print(f"{path}: median (each round)")
    for label, figure in FIGURES:
        values = [figure(r) for r in rounds.values()]
        each = " ".join(f"{v:.2f}" for v in values)
        print(f"  {label:<34}{statistics.median(values):>10.2f}  ({each})")
if len(builds) == 2:
    ours, theirs = (statistics.median(map(rate, r.values())) for r in results)
    print(f"idle rate: {ours / theirs:.1f} times that of {builds[1]}")
PYTHON
