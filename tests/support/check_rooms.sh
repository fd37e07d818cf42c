#!/usr/bin/env bash
# check_rooms.sh [--graph] [ROOT]: the folders of the source stand in an order,
# and each includes only those above it. Prints every line that points down, or
# into a folder that has no place, and exits 1. With --graph it prints first
# which folder includes which, and how often.
set -euo pipefail
graph=0
if [[ ${1:-} == --graph ]]; then
  graph=1
  shift
fi
cd "${1:-.}"

# What each is for stands in docs/internals/design.md.
readonly ROOMS='
raft
kv/base
kv/net
proto
kv/cluster
kv/store
kv
server/base
server/config
server/wal
server/http
server/peer
server/membership
server/replica
server/host
server/metrics
server/rpc
server/join
client
server/forward
server
client/admin
client/api
client/command/report
server/gateway
server
client/command/base
client/command/bench
client/command/transfer
client/command
'

mapfile -t sources < <(find proto raft kv server client \
  \( -name '*.h' -o -name '*.cc' \) -not -path '*/examples/*' 2>/dev/null | sort)
((${#sources[@]})) || { printf 'no sources in %s\n' "$PWD" >&2; exit 2; }

awk -v rooms="$ROOMS" -v graph="$graph" '
  function folder(path) { sub(/\/[^\/]*$/, "", path); return path }
  BEGIN { count = split(rooms, order, " "); for (i = 1; i <= count; ++i) rank[order[i]] = i }
  FNR == 1 && !(folder(FILENAME) in rank) {
    printf "%s: %s has no place in the order of folders\n", FILENAME, folder(FILENAME)
    broken = 1
  }
  # Generated headers and those of other projects lie in no folder of ours.
  /^[ \t]*#[ \t]*include[ \t]*"(proto|raft|kv|server|client)\// && !/\.pb\.h"/ {
    split($0, quoted, "\"")
    from = folder(FILENAME)
    to = folder(quoted[2])
    if (from == to) next
    ++arrows[from, to]
    if (!(to in rank) || rank[to] > rank[from]) {
      printf "%s:%d: %s must not include %s\n", FILENAME, FNR, from, quoted[2]
      broken = 1
    }
  }
  END {
    for (i = 1; graph && i <= count; ++i) {
      line = ""
      for (j = 1; j <= count; ++j)
        if ((order[i], order[j]) in arrows)
          line = line " " order[j] " (" arrows[order[i], order[j]] ")"
      printf "%-21s%s\n", order[i], line == "" ? " -" : line
    }
    exit broken
  }' "${sources[@]}"
