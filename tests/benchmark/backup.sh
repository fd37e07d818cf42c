#!/usr/bin/env bash
# Measures what backups and restores cost, on five servers of this host. The
# method is in docs/operating/performance.md. Needs python3.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/benchmark/cluster.sh
source tests/benchmark/cluster.sh

usage() {
  cat <<'TEXT'
usage: tests/benchmark/backup.sh [OPTION...]

Loads a cluster with `kv739 bench --load`, and then runs these parts:

  create    time, memory and size of `backup create`, and of `backup verify`
  restore   the same, and the time from empty disks until five servers serve the keys
  base      the clients' rate while `backup create` copies the keys
  follow    the clients' rate under `backup follow`
  age       the largest age of the newest restore point, during 32 s of puts

  --parts A,B,...       parts to run (all)
  --keys N              number of keys (1000000)
  --value-size N        bytes of each value (256)
  --workloads A,B,...   workloads of `kv739 bench` for base and follow (put,a,b)
  --seconds S           length of a turn (3), after 1 s of warm-up
  --rounds R            turns of each kind (3); prints each and the medians
  --rate BYTES          limit the copy in the part base, so that few keys last a turn
  --etcd                also `etcdctl snapshot save` and `restore` of the same keys

With ten million keys, try --parts restore,base --workloads put.

Environment: KV739_BUILD (build/release), KV739_SETTINGS (a settings file of the
servers), PORTS (etcd's ports start above this number, 24000), TMPDIR (for
the servers' data and the backups).
TEXT
}
die() { echo "backup.sh: $*" >&2; exit 2; }

readonly ALL_PARTS=(create restore base follow age)
readonly AGE_SECONDS=32
parts=("${ALL_PARTS[@]}") workloads=(put a b)
keys=1000000 value_size=256 seconds=3 rounds=3 rate='' etcd=''
number() { [[ $2 =~ ^[1-9][0-9]*$ ]] || die "$1 takes a positive integer, not '$2'"; echo "$2"; }
while (($#)); do
  case $1 in
    -h | --help) usage; exit 0 ;;
    --etcd) etcd=1; shift; continue ;;
  esac
  (($# > 1)) || die "$1 needs a value"
  case $1 in
    --parts) IFS=, read -ra parts <<<"$2" ;;
    --workloads) IFS=, read -ra workloads <<<"$2" ;;
    --keys) keys=$(number "$1" "$2") ;;
    --value-size) value_size=$(number "$1" "$2") ;;
    --seconds) seconds=$(number "$1" "$2") ;;
    --rounds) rounds=$(number "$1" "$2") ;;
    --rate) rate=$2 ;;
    *) usage >&2; die "unknown option: $1" ;;
  esac
  shift 2
done
for part in "${parts[@]}"; do
  [[ " ${ALL_PARTS[*]} " == *" $part "* ]] || die "no such part: $part (${ALL_PARTS[*]})"
done
runs() { [[ " ${parts[*]} " == *" $1 "* ]]; }

build=${KV739_BUILD:-build/release}
ports=${PORTS:-24000}
for program in "$build"/{server/kv739d,client/command/kv739,client/command/kv739-backup}; do
  [[ -x $program ]] || die "$program is missing: ./run build"
done
[[ -z $etcd ]] || type etcd etcdctl >/dev/null || die "--etcd needs the packages etcd-server and etcd-client"

work=$(mktemp -d "${TMPDIR:-/tmp}/kv739-backup.XXXXXX")
command=("$build/client/command/kv739" -c "$work/cluster.conf")
backup=''
finish() {
  local status=$?
  [[ -z $backup ]] || kill -9 "$backup" 2>/dev/null || true
  stop_servers
  ((status == 0)) || tail -n 5 "$work/messages" >&2 || true
  rm -rf "$work"
}
trap finish EXIT
trap 'exit 130' INT TERM

kv739() { "${command[@]}" "$@" 2>>"$work/messages"; }
step() { echo "$(date +%T) $*" >&2; }
record() { echo "$*" >>"$work/results"; }
now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
# field NAME FILE: of a line of JSON with a number there.
field() { grep -oP "\"$1\": ?\K[0-9.]+" "$2" | sed -n 1p; }

# metric PATTERN: the sum of the matching series over all servers.
metric() {
  scrape_servers | awk -v pattern="^$1" '$1 ~ pattern { sum += $2 } END { printf "%.0f\n", sum }'
}

start_cluster() {
  start_servers "$build" "$work/cluster.conf"
  kv739 rebalance pause >/dev/null
}

# Waits until flushes and compactions are over, for two minutes at most.
settle() {
  local before after
  for _ in $(seq 240); do
    before=$(cpu_ticks)
    sleep 0.5
    after=$(cpu_ticks)
    ((after - before > $(getconf CLK_TCK) / 10)) || return 0
  done
}
cpu_ticks() {
  local pid
  for pid in "${pids[@]}"; do cat "/proc/$pid/stat"; done | awk '{ sum += $14 + $15 } END { print sum }'
}

# server_kib FIELD: the largest value of this field of /proc/PID/status.
server_kib() {
  local pid
  for pid in "${pids[@]}"; do cat "/proc/$pid/status"; done |
    awk -v name="$1:" '$1 == name && $2 > most { most = $2 } END { print most + 0 }'
}

# measure NAME COMMAND...: records its time and memory, and the servers' memory.
measure() {
  local name=$1 pid before figures
  step "$name"
  # Resets the peak.
  for pid in "${pids[@]}"; do echo 5 >"/proc/$pid/clear_refs"; done
  before=$(server_kib VmRSS)
  figures=$(python3 -c '
import resource, subprocess, sys, time
start = time.monotonic()
with open(sys.argv[1], "w") as output:
    status = subprocess.call(sys.argv[2:], stdout=output)
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(time.monotonic() - start, used.ru_utime + used.ru_stime, used.ru_maxrss)
sys.exit(status)' "$work/$name.out" "${@:2}" 2>>"$work/messages")
  record command "$name" "$figures" "$before" "$(server_kib VmHWM)"
}
record_size() { record size "$1" "$(du -sb "$2" | cut -f1)"; }
expect_all_keys() { [[ $(field keys "$work/$1.out") == "$keys" ]] || die "$1 did not count $keys keys"; }

# ---- The clients' rate ----

# clients WORKLOAD MILLISECONDS WARM_UP_MILLISECONDS: prints the rate.
clients() {
  kv739 bench --workload "$1" --keys "$keys" --value-size "$value_size" --seconds "$2e-3" \
    --warmup "$3e-3" --seed "$RANDOM" --timeout 30000 --json >"$work/clients.json"
  python3 -c '
import json, sys
result = json.load(open(sys.argv[1]))
if result["errors"]:
    sys.exit("backup.sh: requests failed: " + result["first_error"])
print(result["ops_per_second"])' "$work/clients.json"
}

subscriptions() { metric kv739_watch_subscriptions; }
pages() { metric 'kv739_requests_total.*op="scan'; }
is_running() { kill -0 "$backup" 2>/dev/null; }

# forget NAME: waits until no server records events.
forget() {
  # Status 1: a backup that has written no file has removed its name itself.
  kv739 backup forget "$1" || (($? == 1))
  for _ in $(seq 600); do
    (($(subscriptions) > 0)) || return 0
    sleep 0.1
  done
  die "the servers still have a subscription of the backup $1"
}

# end_backup NAME
end_backup() {
  kill "$backup" 2>/dev/null || true
  wait "$backup" || true
  backup=''
  forget "$1"
  rm -rf "${work:?}/$1"
}

# Succeeds when the servers return another page, and fails when the backup ends.
copies_another_page() {
  local before
  before=$(pages)
  while is_running; do
    (($(pages) == before)) || return 0
    sleep 0.02
  done
  return 1
}

turn_without_backup() {
  local result
  (($(subscriptions) == 0)) || die "a subscription is left"
  result=$(clients "$1" $((seconds * 1000)) 1000)
  record rate "$1" none "$round" "$result"
}

# The turn counts if one copy ran both before and after it. Otherwise it is
# repeated with half the time.
turn_during_base() {
  local ms warm_up=1000 result copies
  for ((ms = seconds * 1000; ms >= 500; ms /= 2, warm_up /= 2)); do
    "${command[@]}" backup create "$work/base" --name base ${rate:+--rate "$rate"} 2>>"$work/messages" &
    backup=$!
    copies=''
    if copies_another_page; then
      result=$(clients "$1" "$ms" "$warm_up")
      ! copies_another_page || copies=1
    fi
    [[ -n $copies ]] || wait "$backup" || die "backup create failed"
    end_backup base
    [[ -z $copies ]] || { record rate "$1" base "$round" "$result"; return; }
    step "the copy did not last $ms ms of the workload $1"
  done
  step "no figure for this turn: use more keys, or --rate"
}

# Returns after the first restore point. Each line of the file `points` begins
# with the time at which the point was reported.
start_follow() {
  : >"$work/points"
  "${command[@]}" --json backup follow "$work/follow" --name follow 2>>"$work/messages" \
    > >(while read -r line; do echo "$(now_ms) $line"; done >>"$work/points") &
  backup=$!
  until [[ -s $work/points ]]; do
    is_running || die "backup follow has exited"
    sleep 0.1
  done
}

end_follow() {
  is_running || die "backup follow has exited"
  # A second chain would mean that the turns have measured a base.
  (($(find "$work/follow" -mindepth 1 -maxdepth 1 -type d | wc -l) == 1)) || die "backup follow lost its chain"
  end_backup follow
}

measure_rates() {
  local workload result
  for round in $(seq "$rounds"); do
    step "round $round"
    for workload in "${workloads[@]}"; do
      turn_without_backup "$workload"
      ! runs base || turn_during_base "$workload"
    done
    runs follow || continue
    start_follow
    for workload in "${workloads[@]}"; do
      result=$(clients "$workload" $((seconds * 1000)) 1000)
      record rate "$workload" follow "$round" "$result"
    done
    end_follow
  done
}

# A point is at its oldest just before the next one is reported.
measure_age() {
  local result
  step "age of the newest restore point"
  start_follow
  result=$(clients put $((AGE_SECONDS * 1000)) 0)
  record age "$result" "$(awk -v end="$(now_ms)" '
    function note(now) { if (date && now - date > most) most = now - date }
    { note($1); sub(/.*"unix_ms": ?/, ""); date = $0 + 0 }
    END { note(end); print most }' "$work/points")"
  end_follow
}

# ---- etcd ----

etcd_url() { echo "http://127.0.0.1:$((ports + 30 + $1))"; }

etcd_peers() { for i in 1 2 3 4 5; do echo "m$i=$(etcd_url $((10 + i)))"; done | paste -sd,; }

# Returns when every member serves reads.
start_etcd() {
  local i endpoints=''
  for i in 1 2 3 4 5; do
    etcd --name "m$i" --data-dir "$work/data/$i" --log-level error --logger zap \
      --quota-backend-bytes $((8 << 30)) --max-txn-ops 1000 --initial-cluster "$(etcd_peers)" \
      --initial-advertise-peer-urls "$(etcd_url $((10 + i)))" --listen-peer-urls "$(etcd_url $((10 + i)))" \
      --advertise-client-urls "$(etcd_url "$i")" --listen-client-urls "$(etcd_url "$i")" >"$work/$i.log" 2>&1 &
    pids+=($!)
    endpoints+="${endpoints:+,}$(etcd_url "$i")"
  done
  for _ in $(seq 100); do
    ! ETCDCTL_API=3 etcdctl --endpoints "$endpoints" endpoint health >>"$work/messages" 2>&1 || return 0
    sleep 0.1
  done
  die "etcd did not elect a leader"
}

# In transactions, because single puts would take many minutes.
load_etcd() {
  python3 - "$((ports + 31))" "$work/keys.csv" "$((value_size < 500 ? 1000 : 1 + 500000 / value_size))" <<'PYTHON'
import csv
import http.client
import itertools
import json
import sys

csv.field_size_limit(2**21)
server = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]))
with open(sys.argv[2], encoding="ascii", newline="") as file:
    rows = itertools.islice(csv.reader(file), 1, None)
    while batch := list(itertools.islice(rows, int(sys.argv[3]))):
        puts = [{"request_put": {"key": key, "value": value}} for key, value, *_ in batch]
        server.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
        response = server.getresponse()
        body = response.read()
        if response.status != 200:
            sys.exit(f"backup.sh: etcd rejected a transaction: {body[:200]!r}")
PYTHON
}

measure_etcd() {
  etcdctl=(env ETCDCTL_API=3 etcdctl --endpoints "$(etcd_url 1)")
  step "loading etcd"
  start_etcd
  load_etcd
  settle
  measure etcd-save "${etcdctl[@]}" snapshot save "$work/snapshot"
  record_size etcd-save "$work/snapshot"
  stop_servers
  rm -rf "$work/data"
  # Each member restores its own directory, all at the same time.
  local i began restores=()
  began=$(now_ms)
  for i in 1 2 3 4 5; do
    measure etcd-restore "${etcdctl[@]}" snapshot restore "$work/snapshot" --data-dir "$work/data/$i" \
      --name "m$i" --initial-cluster "$(etcd_peers)" --initial-advertise-peer-urls "$(etcd_url $((10 + i)))" &
    restores+=($!)
  done
  for i in "${restores[@]}"; do wait "$i"; done
  start_etcd
  record serving etcd $(($(now_ms) - began))
  "${etcdctl[@]}" get --from-key '' --limit 1 --write-out json >"$work/count.json"
  [[ $(field count "$work/count.json") == "$keys" ]] || die "etcd did not restore $keys keys"
}

# ---- The run ----

start_cluster
measure load "${command[@]}" bench --load --seconds 0 --keys "$keys" --value-size "$value_size" --timeout 30000
[[ -z $etcd ]] || kv739 export --format csv --base64 >"$work/keys.csv"
settle
if runs create || runs restore; then
  measure create "${command[@]}" --json backup create "$work/idle" --name idle
  expect_all_keys create
  record_size create "$work/idle"
  forget idle
  measure verify "${command[@]}" --json backup verify "$work/idle"
fi
if runs base || runs follow; then measure_rates; fi
if runs age; then measure_age; fi
stop_servers
if runs restore; then
  began=$(now_ms)
  start_cluster
  measure restore "${command[@]}" --json restore "$work/idle"
  record serving kv739 $(($(now_ms) - began))
  expect_all_keys restore
  stop_servers
fi
[[ -z $etcd ]] || measure_etcd

echo "$keys keys with values of $value_size bytes"
python3 - "$work/results" <<'PYTHON'
import statistics
import sys
from collections import defaultdict

with open(sys.argv[1], encoding="ascii") as file:
    lines = [line.split() for line in file]


def of_kind(kind: str) -> list[list[str]]:
    return [line[1:] for line in lines if line[0] == kind]


sizes = {name: f"{int(size) / 2**20:.1f}" for name, size in of_kind("size")}
commands = {name: [float(x) for x in figures] for name, *figures in of_kind("command")}
print(f"{'':<13}{'seconds':>9}{'/ load':>8}{'CPU s':>8}{'peak MiB':>10}{'files MiB':>11}"
      "  largest server, MiB: before, peak")
for name, (seconds, cpu, peak, before, server) in commands.items():
    print(f"{name:<13}{seconds:>9.2f}{seconds / commands['load'][0]:>8.2f}{cpu:>8.2f}{peak / 1024:>10.1f}"
          f"{sizes.get(name, ''):>11}  " + (f"{before / 1024:.0f}, {server / 1024:.0f}" if server else ""))
for system, ms in of_kind("serving"):
    print(f"{system}: {int(ms) / 1000:.1f} s from the backup to five members that serve its keys")

rates: dict[tuple[str, str], dict[str, float]] = defaultdict(dict)
for workload, backup, number, rate in of_kind("rate"):
    rates[workload, backup][number] = float(rate)
if rates:
    print("clients: median (each round)")
for (workload, backup), rounds in sorted(rates.items(), key=lambda x: (x[0][0], x[0][1] != "none")):
    if backup == "none":
        label, values, digits = f"workload {workload}: requests/s", list(rounds.values()), 0
    else:
        label, digits = f"  share kept under {backup}", 2
        values = [rate / rates[workload, "none"][number] for number, rate in rounds.items()]
    each = " ".join(f"{v:.{digits}f}" for v in values)
    print(f"  {label:<30}{statistics.median(values):>10.{digits}f}  ({each})")
for rate, age in of_kind("age"):
    print(f"newest restore point under {float(rate):.0f} puts/s: at most {int(age) / 1000:.1f} s old")
PYTHON
