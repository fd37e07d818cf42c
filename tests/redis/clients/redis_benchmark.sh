#!/usr/bin/env bash
# redis-benchmark, with and without pipelines. It exits at the first error reply.
set -euo pipefail
readonly port=$1
benchmark() { redis-benchmark -p "$port" --dbnum 3 --csv "$@" 2>&1; }
expect() { [[ $1 == "$2" ]] || { printf 'line %s: got "%s", not "%s"\n' "${BASH_LINENO[0]}" "$1" "$2"; exit 1; }; }

# A warning, such as that CONFIG GET has failed, would be one more line.
expect "$(benchmark -t ping,set,get,hset,mset -n 60 -c 6 -r 100000 | cut -d, -f1 | xargs)" \
  'test PING_INLINE PING_MBULK SET GET HSET MSET (10 keys)'
benchmark -t incr -n 500 -c 50
benchmark -t incr -n 1000 -c 1 -P 100
expect "$(redis-cli -p "$port" -n 3 get counter:__rand_int__)" 1500
