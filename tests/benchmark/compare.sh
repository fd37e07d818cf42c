#!/usr/bin/env bash
# Side by side with other systems: as many members each, on this host and
# this disk, in turn, with the same loop, keys and sizes (`kv739 bench`). Prints tables
# of ratios as markdown, and keeps every result as JSON for plot.py. Needs
# python3 and those systems; `./run install compare` gets etcd and Valkey.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/benchmark/cluster.sh
source tests/benchmark/cluster.sh
PATH=$PWD/.local/tools:$PATH

usage() {
  cat <<'TEXT'
usage: tests/benchmark/compare.sh [OPTION...]

  --with A,B,...   what to compare with (etcd): etcd, valkey, redis, zookeeper;
                   tls, this build with TLS; other, the build in KV739_OTHER_BUILD
  --members 3|5    of each system (5)
  --rounds N       alternating rounds (5); the table has median, lowest, highest
  --seconds S      that each row is measured (5), after --warmup S (1)
  --rows A,B,...   rows to run (all): put-unary-1 put-unary-64 put-unary-256
                   put-threads-64 put-async-1000 get-unary-64 get-threads-64
                   a-threads-64 b-threads-64 c-threads-64 e-threads-64
                   f-threads-64 p99 put-threads-1 get-threads-1 get-async-1000
                   set-threads-64 set-async-1000
  --curve          also the rows of the pictures of plot.py
  --keys N         100000, of 16 bytes; --value-size N (256)
  --out DIR        where the JSON goes (a new folder below .local/compare)

The row p99 is an open loop of puts, Poisson, at SATURATION (0.9) of what etcd
carried in the same round with 256 in flight. The other systems have the rows of
put, set and get that are not unary. Environment: KV739_BUILD
(build/release), KV739_SETTINGS (a settings file of the servers), PORTS (where
the ports of the other systems begin, 23700).
TEXT
}
die() { echo "compare.sh: $*" >&2; exit 2; }

ALL_ROWS=(put-unary-1 put-unary-64 put-unary-256 put-threads-64 put-async-1000 get-unary-64
  get-threads-64 a-threads-64 b-threads-64 c-threads-64 e-threads-64 f-threads-64 p99
  put-threads-1 get-threads-1 get-async-1000 set-threads-64 set-async-1000)
rivals=(etcd)
size=5 rounds=5 seconds=5 warmup=1 keys=100000 value_size=256 rows=("${ALL_ROWS[@]}") curve='' out=''
number() { [[ $2 =~ ^[0-9]+([.][0-9]+)?$ ]] || die "$1 takes a number, not '$2'"; echo "$2"; }
while (($#)); do
  case $1 in
    --members) size=${2:-}; [[ $size == [35] ]] || die "--members takes 3 or 5"; shift ;;
    --rounds) rounds=$(number "$1" "${2:-}"); shift ;;
    --seconds) seconds=$(number "$1" "${2:-}"); shift ;;
    --warmup) warmup=$(number "$1" "${2:-}"); shift ;;
    --keys) keys=$(number "$1" "${2:-}"); shift ;;
    --value-size) value_size=$(number "$1" "${2:-}"); shift ;;
    --rows) IFS=, read -ra rows <<<"${2:-}"; shift ;;
    --with) IFS=, read -ra rivals <<<"${2:-}"; shift ;;
    --out) out=${2:?--out takes a folder}; shift ;;
    --curve) curve=1 ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; die "what is $1?" ;;
  esac
  shift
done
for row in "${rows[@]}"; do
  [[ " ${ALL_ROWS[*]} " == *" $row "* ]] || die "no such row: $row (${ALL_ROWS[*]})"
done

build=${KV739_BUILD:-build/release}
ports=${PORTS:-23700}
saturation=${SATURATION:-0.9}
kv739=$build/client/command/kv739
for program in "$kv739" "$build/server/kv739d"; do
  [[ -x $program ]] || die "$program is missing: ./run build"
done
rival_bench=$build/tests/benchmark/rival_bench
zookeeper_jar=/usr/share/java/zookeeper.jar
# needs PROGRAM_OR_FILE WHAT_TO_DO
needs() { [[ -e $1 ]] || command -v "$1" >/dev/null || die "$1 is missing: $2"; }
needs python3 'apt-get install python3'
for system in "${rivals[@]}"; do
  case $system in
    etcd) needs etcd 'apt-get install etcd-server'; needs etcdctl 'apt-get install etcd-client' ;;
    valkey) needs valkey-server './run install compare'; needs "$rival_bench" './run build' ;;
    redis) needs redis-server 'apt-get install redis-server'; needs "$rival_bench" './run build' ;;
    zookeeper) needs "$zookeeper_jar" 'apt-get install zookeeper'; needs "$rival_bench" './run build' ;;
    other) needs "${KV739_OTHER_BUILD:-}/server/kv739d" 'KV739_OTHER_BUILD names a build' ;;
    tls) ;;
    *) die "no such system: $system (etcd valkey redis zookeeper tls other)" ;;
  esac
done
is_ours() { [[ $1 == kv739 || $1 == tls || $1 == other ]]; }
out=${out:-.local/compare/$(date +%Y%m%d-%H%M%S)}
mkdir -p "$out"
echo "$size" >"$out/members"
work=$(mktemp -d "${TMPDIR:-/tmp}/kv739-compare.XXXXXX")
trap 'stop_servers; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

etcd_endpoints=$(for i in $(seq "$size"); do printf '%slocalhost:%d' "$([[ $i == 1 ]] || echo ,)" $((ports + i)); done)

# Each start_ sets `driver`, the command that loads the system.
start_etcd() {
  local i peers='' client peer
  driver=("$kv739" bench --target etcd --endpoint "$etcd_endpoints")
  for i in $(seq "$size"); do peers+="${peers:+,}m$i=http://127.0.0.1:$((ports + 10 + i))"; done
  for i in $(seq "$size"); do
    client=http://127.0.0.1:$((ports + i)) peer=http://127.0.0.1:$((ports + 10 + i))
    etcd --name "m$i" --data-dir "$work/etcd$i" --log-level error --logger zap \
      --initial-cluster "$peers" --initial-cluster-state new \
      --initial-advertise-peer-urls "$peer" --listen-peer-urls "$peer" \
      --listen-client-urls "$client" --advertise-client-urls "$client" >"$work/etcd$i.log" 2>&1 &
    pids+=($!)
  done
  for _ in $(seq 100); do
    ETCDCTL_API=3 etcdctl --endpoints "$etcd_endpoints" endpoint status 2>/dev/null |
      grep -q ', true,' && return
    sleep 0.1
  done
  cat "$work"/etcd*.log >&2
  die "etcd did not elect a leader"
}

start_valkey() { start_redis valkey-server; }
start_redis() {
  local i primary=$((ports + 51)) follow=()
  driver=("$rival_bench" redis "127.0.0.1:$primary" --members "$size")
  for i in $(seq "$size"); do
    mkdir "$work/redis$i"
    "${1:-redis-server}" --bind 127.0.0.1 --port $((ports + 50 + i)) --dir "$work/redis$i" --save '' \
      --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 "${follow[@]}" \
      >"$work/redis$i.log" 2>&1 &
    pids+=($!)
    follow=(--replicaof 127.0.0.1 "$primary")
  done
  for _ in $(seq 200); do
    [[ $(redis-cli -p "$primary" info replication 2>/dev/null | grep -c state=online) != $((size - 1)) ]] || return 0
    sleep 0.1
  done
  cat "$work"/redis*.log >&2
  die "the replicas of Redis did not connect"
}

start_zookeeper() {
  local i members=()
  for i in $(seq "$size"); do members+=("server.$i=127.0.0.1:$((ports + 70 + i)):$((ports + 80 + i))"); done
  for i in $(seq "$size"); do
    mkdir "$work/zookeeper$i"
    echo "$i" >"$work/zookeeper$i/myid"
    printf '%s\n' tickTime=2000 initLimit=10 syncLimit=5 maxClientCnxns=0 admin.enableServer=false \
      "dataDir=$work/zookeeper$i" clientPortAddress=127.0.0.1 "clientPort=$((ports + 60 + i))" \
      "${members[@]}" >"$work/zookeeper$i.cfg"
    java -Xmx2g -cp "$zookeeper_jar" org.apache.zookeeper.server.quorum.QuorumPeerMain \
      "$work/zookeeper$i.cfg" >"$work/zookeeper$i.log" 2>&1 &
    pids+=($!)
  done
  for _ in $(seq 300); do
    for i in $(seq "$size"); do
      driver=("$rival_bench" zookeeper "127.0.0.1:$((ports + 60 + i))")
      [[ $(ask $((ports + 60 + i)) srvr 2>/dev/null) != *'Mode: leader'* ]] || return 0
    done
    sleep 0.2
  done
  cat "$work"/zookeeper*.log >&2
  die "ZooKeeper did not elect a leader"
}

start_kv739() { start_ours "$build"; }
start_other() { start_ours "$KV739_OTHER_BUILD"; }
start_tls() {
  local dir=$work/certs
  {
    "$kv739" cert ca --dir "$dir"
    "$kv739" cert server localhost 127.0.0.1 --dir "$dir"
    "$kv739" cert user bench --role admin --dir "$dir"
  } >"$work/certs.log" 2>&1
  cat ${KV739_SETTINGS:+"$KV739_SETTINGS"} - >"$dir/settings.yaml" <<YAML

tls: {mode: require, ca: $dir/ca.crt, certificate: $dir/localhost.crt, key: $dir/localhost.key}
YAML
  KV739_SETTINGS=$dir/settings.yaml \
    start_ours "$build" --ca "$dir/ca.crt" --cert "$dir/bench.crt" --key "$dir/bench.key"
}

# start_ours BUILD OPTION_OF_THE_COMMAND...
start_ours() {
  driver=("$1/client/command/kv739" -c "$work/cluster.conf" "${@:2}" bench)
  start_servers "$1" "$work/cluster.conf" --servers "$size" -- "${@:2}"
}

# Those that answer are ours: where a port was taken, somebody else would be
# measured, and loaded.
check_alive() {
  local pid
  for pid in "${pids[@]}"; do
    kill -0 "$pid" 2>/dev/null && continue
    tail -n 3 "$work"/*.log >&2
    die "a server has ended; are the ports from $ports on free? (PORTS=...)"
  done
}

# The sum of some metrics over our servers, a line each.
metrics() {
  scrape_servers | awk '
    { name = $1; sub(/[{].*/, "", name) }
    name ~ /^kv739_(wal_entries|wal_syncs|raft_messages_sent)_total$/ { sum[name] += $2 }
    END { for (name in sum) print name, sum[name] }'
}

bench() { "${driver[@]}" --keys "$keys" --value-size "$value_size" "$@"; }

# measure SYSTEM ROW ARGUMENTS...: one result, out/ROW.SYSTEM.ROUND.json.
measure() {
  local system=$1 row=$2 file=$out/$2.$1.$round.json before=''
  shift 2
  [[ $system != kv739 ]] || before=$(metrics)
  bench --seconds "$seconds" --warmup "$warmup" --seed "$round" \
    --pid "$(IFS=,; echo "${pids[*]}")" --json "$file" "$@" >"$work/table"
  [[ $system != kv739 ]] || { echo "$before"; echo ---; metrics; } >"$out/$row.$system.$round.metrics"
  printf '%s: round %s, %-16s %-6s %s ops/s, p99 %s ms\n' "$(date +%T)" "$round" "$row" "$system" \
    "$(field "$file" ops_per_second)" "$(field "$file" p99_ms)" >&2
}
field() { python3 -c 'import json, sys; print("%.4g" % json.load(open(sys.argv[1]))[sys.argv[2]])' "$1" "$2"; }

# row SYSTEM ROW: other systems have one mode, that of all rows.
row() {
  local system=$1 name=$2 rate workload mode in_flight
  if [[ $system =~ ^(valkey|redis|zookeeper)$ ]]; then
    [[ $name =~ ^(put|set|get)-(threads|async) ]] || return 0
  fi
  if [[ $name == p99 ]]; then
    if [[ $system == etcd ]]; then
      [[ -f $out/put-unary-256.etcd.$round.json ]] || row etcd put-unary-256
    fi
    [[ -f $out/put-unary-256.etcd.$round.json ]] || return 0
    rate=$(python3 -c 'import json, sys; print(json.load(open(sys.argv[1]))["ops_per_second"] * float(sys.argv[2]))' \
      "$out/put-unary-256.etcd.$round.json" "$saturation")
    workload=put mode=unary in_flight=1000
  else
    IFS=- read -r workload mode in_flight <<<"$name"
  fi
  local arguments=(--workload "$workload" --in-flight "$in_flight")
  [[ -z ${rate:-} ]] || arguments+=(--rate "$rate")
  ! is_ours "$system" || arguments+=(--mode "$mode")
  measure "$system" "$name" "${arguments[@]}"
  # The index that workload E has created would slow the writes of later rows.
  if [[ $workload == e ]] && is_ours "$system"; then
    "${driver[@]:0:${#driver[@]}-1}" namespace remove bench >&2 || true
  fi
}

# The rows of the pictures: puts in closed loops of many sizes, then open loops
# at parts of the most that was reached.
curves() {
  local system=$1 modes=(unary) mode n part best rate arguments
  [[ $system == etcd ]] || modes=(unary threads async)
  for mode in "${modes[@]}"; do
    best=0
    arguments=(--workload put)
    [[ $system == etcd ]] || arguments+=(--mode "$mode")
    for n in 1 4 16 64 256 1000; do
      measure "$system" "curve-$mode-$n" "${arguments[@]}" --in-flight "$n"
      best=$(python3 -c 'import json, sys; print(max(float(sys.argv[2]), json.load(open(sys.argv[1]))["ops_per_second"]))' \
        "$out/curve-$mode-$n.$system.$round.json" "$best")
    done
    for part in 0.1 0.3 0.5 0.7 0.8 0.9; do
      rate=$(python3 -c 'import sys; print(float(sys.argv[1]) * float(sys.argv[2]))' "$best" "$part")
      measure "$system" "open-$mode-$part" "${arguments[@]}" --in-flight 1000 --rate "$rate"
    done
  done
}

for round in $(seq "$rounds"); do
  for system in "${rivals[@]}" kv739; do
    "start_$system"
    check_alive
    bench --load --seconds 0 2>&1 | sed "s/^/$system: /" >&2
    for name in "${rows[@]}"; do row "$system" "$name"; done
    [[ -z $curve || ! $system =~ ^(etcd|kv739)$ ]] || curves "$system"
    stop_servers
    rm -rf "${work:?}"/*
  done
done
python3 tests/benchmark/compare_table.py "$out" | tee "$out/table.md"
echo "results: $out" >&2
