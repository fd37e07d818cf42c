#!/usr/bin/env bash
# Tests ./run deep, ./run install and .ci/run in a scratch repository, with mocks of the
# programs that they start.
set -euo pipefail
root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
git init -q
git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -q --allow-empty -m empty
(cd "$root" && cp --parents .gitignore .ci/run cmake/*.sh tests/fuzz/CMakeLists.txt \
  tests/support/check_probes.awk "$dir")
cp "$root/run" real-run
mkdir -p .local/tools .local/redis-clients tests/redis/clients
touch tests/redis/clients/package.json .local/redis-clients/installed.json
unset KV739_NO_INSTALL
export KV739_OS_RELEASE=$dir/.local/os-release
echo VERSION_CODENAME=trixie >"$KV739_OS_RELEASE"

# mock FILE <SCRIPT
mock() { { echo '#!/bin/bash' && cat; } >"$1" && chmod +x "$1"; }
# At the lowest priority, this test would starve beside others.
for tool in renice promtool nginx haproxy etcd redis-server; do mock ".local/tools/$tool" </dev/null; done
for tool in g++:16 cmake:'cmake version 4.10.1' node:v26.1.0; do
  mock ".local/tools/${tool%:*}" <<<"echo ${tool#*:}"
done
mock .local/tools/ctest <<<'echo "  Test #1: slow_test"'
mock .local/tools/dpkg-query <<<'[[ $* == *clang-format ]] || printf installed'
mock .local/tools/sudo <<<'exec "$@"'
mock .local/tools/apt-get <<'END'
echo "$*" >>.local/calls
[[ $(wc -l <.local/calls) != 1 ]] || { echo "E: $APT_ERROR"; exit 100; }
END
mock run <<'END'
echo "$*" >>.local/calls
[[ $* != *--probes* ]] || printf '3 common path\n%s rare path\n' "${RARE:-0}" >"${!#}"
[[ $* != "${EDITS:-}" ]] || echo more >>source
[[ $* != "${INTERRUPTS:-}" ]] || exec flock .local/piece sh -c "kill $(<.local/pid); sleep 600"
[[ -z ${SKIPS:-} ]] || echo '  1 - slow_test (Skipped)'
[[ $* != "${FAILS:-}" ]]
END

# check STATUS CALLS PATTERN ARGUMENT...
check() {
  local output status=0
  : >.local/calls
  output=$(echo "$BASHPID" >.local/pid && exec ./real-run "${@:4}" 2>&1) || status=$?
  [[ $status == "$1" && $(wc -l <.local/calls) == "$2" && $output =~ $3 ]] && return
  printf '%s\n' "line ${BASH_LINENO[0]}: status $status" "$(<.local/calls)" "$output" >&2
  exit 1
}

check 1 0 'planted +not run, 0 of 10' deep --table
FAILS='planted --tenth 3' check 1 11 'planted +FAILED, 9 of 10.*tsan +passed' deep planted tsan
check 0 1 'planted +passed, 10 of 10' deep planted tsan
check 1 0 'long +not run' deep --table
KV739_NO_INSTALL=1 SKIPS=1 check 1 1 'slow_test was skipped.*long +not run' deep long
check 1 12 'never reached: rare path' deep probes

echo changed >source
check 0 0 'tsan +passed' deep --keep tsan
check 0 1 'planted +not run.*tsan +passed' deep tsan
RARE=1 check 0 12 'seeds +incomplete, 12 of 40.*probes +passed' deep probes
EDITS='planted --tenth 1' check 1 2 'sources have changed \(source\).*incomplete, 1 of 10' deep planted
echo again >source
FAILS='build no-unity' check 1 3 'tsan +passed.*lint +passed.*no-unity +FAILED' deep no-unity lint tsan
INTERRUPTS='planted --tenth 2' check 130 3 'incomplete, 2 of 10.*interrupted' deep planted
flock .local/piece true  # waits until the piece has been stopped
touch nohup.out deep.log
check 0 8 'planted +passed' deep planted
check 2 0 'no such part' deep ''

APT_ERROR='Could not get lock /var/lib/apt/lists/lock' check 0 3 'waiting .*lists/lock' install format
APT_ERROR='No space left' check 1 1 'No space left' install format

mock .local/tools/g++ <<<'echo 14'
KV739_NO_INSTALL=1 check 1 0 'needs GCC 16 or later.*micromamba' install build
mock .local/tools/g++ <<<'echo 16'

printf 'VERSION_CODENAME=xia\nUBUNTU_CODENAME=noble\n' >"$KV739_OS_RELEASE"
APT_ERROR='No space left' check 1 1 'No space left' install format
echo VERSION_CODENAME=jammy >"$KV739_OS_RELEASE"
mock .local/tools/pkg-config <<<'[[ $* != *rocksdb && $* != *lua5.1-cjson ]]'
mkdir config && touch config/local.conf
check 1 0 'Debian calls: librocksdb-dev lua-cjson-dev.*docker build' up
check 0 0 'continuing without installing.*clang-format' install format
OSTYPE=darwin23 check 1 0 'needs Linux.*docker build' up

ci() { PATH=$dir/.local/tools:$PATH TMPDIR=$dir/.local .ci/run >.local/output 2>&1; }
ci || { cat .local/output && exit 1; }
if FAILS=lint ci; then echo 'CI ignores a failure in the background' >&2 && exit 1; fi
grep -E '^lint +FAILED .* in the background$' .local/output
grep -E '^new seeds +passed' .local/output
echo ok
