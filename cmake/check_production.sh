#!/usr/bin/env bash
# check_production.sh COMPILE_COMMANDS [BINARY...]: checks that every source of the
# product is compiled optimized and hardened, that the binaries show it, and that they
# export nothing by accident. Prints each problem and exits with status 1.
set -euo pipefail
export LC_ALL=C
commands=${1:?usage: check_production.sh COMPILE_COMMANDS [BINARY...]}
shift
failed=0

# CMake writes each command on one line. Of contradicting flags the last one counts.
awk '
  function problem(text) { printf "%s: %s\n", source, text; failed = 1 }
  $1 == "\"command\":" && !/ -o tests\// {
    ++count
    level = "-O0"; protector = ""; fortify = 0; testing = ""
    source = $NF; sub(/",?$/, "", source)
    for (i = 2; i < NF; ++i) {
      if ($i ~ /^-O/) level = $i
      if ($i ~ /^-f(no-)?stack-protector/) protector = $i
      if ($i ~ /^(-Wp,)?-[DU]_FORTIFY_SOURCE/) fortify = $i ~ /=[23]$/
      if ($i ~ /^(-fsanitize=|--coverage|-DKV739_PLANTED_BUGS)/) testing = $i
    }
    if (level !~ /^-O[23]$/) problem("not optimized (" level ")")
    if (protector !~ /^-fstack-protector-(strong|all)$/) problem("no -fstack-protector-strong")
    if (!fortify) problem("no -D_FORTIFY_SOURCE=2")
    if (testing != "") problem("built for testing (" testing ")")
  }
  END {
    if (!count) { source = FILENAME; problem("no compile commands") }
    exit failed
  }' "$commands" || failed=1

for binary in "$@"; do
  elf=$(readelf --wide --file-header --program-headers --dynamic --dyn-syms "$binary")
  has() { grep -qE "$1" <<<"$elf"; }
  problem() { printf '%s: %s\n' "$binary" "$1"; failed=1; }
  has '^ *Type: +DYN ' || problem 'not position-independent'
  has '^ *GNU_RELRO ' || problem 'no RELRO'
  has '\(BIND_NOW\)|\(FLAGS(_1)?\).*[ _]NOW\b' || problem 'no BIND_NOW'
  has '^ *GNU_STACK .* RW +(0|0x[0-9a-f]+)$' || problem 'executable stack'
  has ' __stack_chk_fail\b' || problem 'no stack protector'
  # The compiler checks calls such as memcpy only where it knows the buffer's size,
  # so a fortified binary may have no checked call. It does check formatted output.
  has ' __[a-z0-9_]+_chk\b' || ! has ' UND [a-z]*printf\b' || problem 'no fortified calls'
  "$(dirname "${BASH_SOURCE[0]}")/check_exports.sh" "$binary" || failed=1
done

if ((failed)); then
  echo 'This build must not be installed. Use ./run package or ./run build production.' >&2
fi
exit "$failed"
