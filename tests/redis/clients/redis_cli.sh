#!/usr/bin/env bash
# redis-cli: single commands, a session on standard input, --pipe, --scan and --bigkeys.
set -euo pipefail
readonly port=$1
cli() { redis-cli -p "$port" "$@"; }
expect() { [[ $1 == "$2" ]] || { printf 'line %s: got "%s", not "%s"\n' "${BASH_LINENO[0]}" "$1" "$2"; exit 1; }; }

expect "$(cli set cli:greeting 'hello world' ex 1000)" OK
expect "$(cli get cli:greeting)" 'hello world'
expect "$(printf 'a\0b\r\n' | cli -x set cli:binary)" OK
expect "$(cli --no-raw get cli:binary)" '"a\x00b\r\n"'
expect "$(cli hset cli:hash field value)" 1
expect "$(cli -3 --no-raw hgetall cli:hash)" '1# "field" => "value"'
expect "$(cli get cli:hash | cut -d' ' -f1)" WRONGTYPE
expect "$(printf '%s\n' multi 'incr cli:a' 'incrby cli:b 5' exec | cli | xargs)" 'OK QUEUED QUEUED 1 5'
expect "$(cli --eval <(echo 'return redis.call("incrby", KEYS[1], ARGV[1])') cli:b , 2)" 7

# A database of its own, so that its keys can be counted.
expect "$(seq -f 'SET piped:%g x' 300 | cli -n 2 --pipe | tail -n 1)" 'errors: 0, replies: 300'
expect "$(cli -n 2 dbsize)" 300
expect "$(cli -n 2 --scan --pattern 'piped:1?' | sort -u | xargs)" "$(seq -f 'piped:%g' 10 19 | xargs)"
expect "$(cli -n 2 flushdb)" OK

expect "$(cli -n 2 mset small x large 0123456789)" OK
expect "$(cli -n 2 hset fields a 1 b 2)" 2
report=$(cli -n 2 --bigkeys | tr -d "'")  # redis-cli 7.0 quotes names twice
expect "$(grep '^Biggest string' <<<"$report")" "Biggest string found \"large\" has 10 bytes"
expect "$(grep '^Biggest  *hash' <<<"$report")" "Biggest   hash found \"fields\" has 2 fields"
