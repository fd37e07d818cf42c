#!/usr/bin/env bash
# What moving slots costs those that stay, and how fast they move. Two groups on
# five servers of this host; puts to keys of slots that stay, with and without
# moves of the others meanwhile, in turn. Needs python3.
set -euo pipefail
cd "$(dirname "$0")/../.."

usage() {
  cat <<'TEXT'
usage: tests/benchmark/moves.sh [OPTION...]

  --rounds N       alternating rounds (5); prints each and the medians
  --seconds S      that puts are measured (5), after 1 s
  --keys N         that can move, of 1000 bytes (300000)
  --in-flight N    puts at a time (64)

Environment: KV739_BUILD (build/release), KV739_SETTINGS (a settings file of the
servers; membership.move_bytes_per_second is in it), PORTS (where the ports of
the servers begin, 23800).
TEXT
}
die() { echo "moves.sh: $*" >&2; exit 2; }

rounds=5 seconds=5 keys=300000 in_flight=64
while (($#)); do
  [[ $1 == -h || $1 == --help ]] && { usage; exit 0; }
  [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || die "$1 takes a number, not '${2:-}'"
  case $1 in
    --rounds) rounds=$2 ;;
    --seconds) seconds=$2 ;;
    --keys) keys=$2 ;;
    --in-flight) in_flight=$2 ;;
    *) usage >&2; die "what is $1?" ;;
  esac
  shift 2
done

build=${KV739_BUILD:-build/release}
ports=${PORTS:-23800}
work=$(mktemp -d "${TMPDIR:-/tmp}/kv739-moves.XXXXXX")
pids=()
stop() {
  ((${#pids[@]})) && kill -9 "${pids[@]}" 2>/dev/null
  wait 2>/dev/null
  rm -rf "$work"
}
trap stop EXIT
trap 'exit 130' INT TERM
kv739() { "$build/client/command/kv739" -c "$work/cluster.conf" "$@" 2>>"$work/said"; }
bench() { kv739 bench --workload put --value-size 1000 "$@"; }

{
  echo 'groups_per_five=2'
  for i in 1 2 3 4 5; do
    echo "localhost:$((ports + i)) metrics=$((ports + 10 + i)) http=$((ports + 20 + i))"
  done
} >"$work/cluster.conf"
for i in 1 2 3 4 5; do
  "$build/server/kv739d" --cluster "$work/cluster.conf" --listen "localhost:$((ports + i))" \
    --data "$work/$i" ${KV739_SETTINGS:+--settings "$KV739_SETTINGS"} >"$work/$i.log" 2>&1 &
  pids+=($!)
done
kv739 status --wait --timeout 20000 >/dev/null
kv739 rebalance pause >/dev/null

# The first keys of the bench are those that are written; their slots stay.
readonly STAYING=100
bench --load --seconds 0 --keys "$STAYING" >/dev/null
mapfile -t written < <(kv739 scan --keys-only bench)
for key in "${written[@]}"; do kv739 --json ring "$key"; done >"$work/staying"
bench --load --seconds 0 --keys "$keys" --mode async --in-flight 1000 >/dev/null
# Half of the slots, without these.
moving=$(python3 - "$work/staying" <<'PYTHON'
import json, sys
stay = {json.loads(line)["slot"] for line in open(sys.argv[1])}
print(",".join(str(slot) for slot in range(0, 4096, 2) if slot not in stay))
PYTHON
)
slots=$(tr ',' '\n' <<<"$moving" | wc -l)

rate() { python3 -c 'import json, sys; print(round(json.load(sys.stdin)["ops_per_second"]))'; }
puts() { bench --keys "$STAYING" --in-flight "$in_flight" --seconds "$seconds" --warmup 1 --json | rate; }

# timed_move GROUP: prints the seconds that it took.
timed_move() {
  local begin=$EPOCHREALTIME
  kv739 --timeout 600000 move "$moving" "$1" >/dev/null
  python3 -c 'import sys; print(round(float(sys.argv[2]) - float(sys.argv[1]), 2))' \
    "$begin" "$EPOCHREALTIME"
}
# They go to and fro until somebody says that it is enough.
move_on() {
  local to=0
  while [[ ! -e $work/enough ]]; do
    timed_move "$to" >>"$work/times"
    to=$((1 - to))
  done
}
kv739 --timeout 600000 move "$moving" 1 >/dev/null
for round in $(seq "$rounds"); do
  sleep 5  # the stores merge what has come and gone
  without=$(puts)
  rm -f "$work/enough"
  move_on &
  mover=$!
  with=$(puts)
  touch "$work/enough"
  wait "$mover"
  # Back, for the next round.
  kv739 --timeout 600000 move "$moving" 1 >/dev/null
  echo "$without $with" >>"$work/rounds"
  echo "round $round: $without puts/s, $with while slots move"
done
timed_move 0 >"$work/times.idle"
python3 - "$work/rounds" "$work/times" "$slots" "$keys" <<'PYTHON'
import os, socket, statistics, sys, threading, time
rows = [tuple(map(float, line.split())) for line in open(sys.argv[1])]
times = [float(line) for line in open(sys.argv[2])]
slots, keys = int(sys.argv[3]), int(sys.argv[4])
mib = keys * slots / 4096 * 1016 / 2**20
print("puts that stay keep %.2f of their rate (%.2f to %.2f)" % (
    statistics.median(b / a for a, b in rows), min(b / a for a, b in rows), max(b / a for a, b in rows)))
print("%d slots with %.0f MiB move in %.1f s: %.1f MiB/s" % (
    slots, mib, statistics.median(times), mib / statistics.median(times)))
idle = float(open(sys.argv[2] + ".idle").read())
print("on an idle cluster in %.1f s: %.1f MiB/s" % (idle, mib / idle))

# As many bytes over loopback into one file, which is synced.
listener = socket.create_server(("127.0.0.1", 0))
def send() -> None:
    with socket.create_connection(listener.getsockname()) as out:
        piece = os.urandom(2**20)
        for _ in range(round(mib)):
            out.sendall(piece)
begin = time.monotonic()
threading.Thread(target=send).start()
with listener.accept()[0] as source, open(sys.argv[2] + ".copy", "wb", 0) as file:
    while piece := source.recv(2**20):
        file.write(piece)
    os.fsync(file.fileno())
print("a plain copy: %.0f MiB/s" % (round(mib) / (time.monotonic() - begin)))
PYTHON
