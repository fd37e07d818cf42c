#!/usr/bin/env bash
# The simulator lists every probe of the sources, and counts seeds over all jobs.
# Usage, from the top directory: probes_test.sh KV739_SIM
set -euo pipefail
counts=$(mktemp)
trap 'rm -f "$counts"' EXIT
"$1" --seeds 1-3 --jobs 2 --seconds 10 --only large-values --probes "$counts" |
  grep 'not reached: .*wal_corruption_precedes_valid_records'
grep -x '3 kv_frame_shares_a_large_result' "$counts"
grep -x '3 large values read' "$counts"
grep -x '0 zones lost' "$counts"
grep -x '0 overload met a crash' "$counts"
diff <(grep -rhoP --include='*.cc' 'KV739_PROBE\(\K\w+' raft kv server client | sort -u) \
  <(grep -oP '^\d+ \K\w+_\w+$' "$counts" | sort)
