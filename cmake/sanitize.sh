# shellcheck shell=bash
# sanitize: the unit tests under the sanitizers. Part of ./run.

# CI runs one piece. Each names a preset and labels, and takes the tests that have one of these
# labels, but none of an earlier piece of that preset. So the last piece of a preset takes the rest.
readonly SANITIZER_PIECES=('asan raft|kv' 'asan host' 'asan rpc' 'asan client' 'asan command|files|storages'
  'asan .*' 'tsan kv' 'tsan .*')
declare -Ar SANITIZED_LABEL=([asan]=asan [tsan]=threads)

# sanitize_tests PRESET CTEST...: builds and runs the tests that these options of ctest select.
sanitize_tests() {
  local preset=$1 programs
  configure "$preset"
  mapfile -t programs < <(ctest --preset "$preset" --show-only "${@:2}" 2>/dev/null |
    awk 'NR == FNR { program[$1] = $2; next } $1 == "Test" && $3 in program { print program[$3] }' \
      "build/$preset/test_programs.txt" - | sort -u)
  ((${#programs[@]})) || usage_error "no test matches: ${*:2}"
  build "$preset" "${programs[@]}"
  say "testing $preset: ${*:2}"
  KV739_TEST_JOBS=${KV739_TEST_JOBS:-$(($(nproc) + 1))} run_tests "${@:2}"
}

# sanitize_piece NUMBER
sanitize_piece() {
  [[ $1 =~ ^[0-9]+$ ]] || usage_error "--piece needs a number"
  local number=$((10#$1 % ${#SANITIZER_PIECES[@]})) preset labels earlier excluded=long
  read -r preset labels <<<"${SANITIZER_PIECES[number]}"
  for earlier in "${SANITIZER_PIECES[@]:0:number}"; do
    [[ $earlier != "$preset "* ]] || excluded+="|${earlier#* }"
  done
  sanitize_tests "$preset" -L "^${SANITIZED_LABEL[$preset]}\$" -L "^($labels)\$" -LE "^($excluded)\$" ||
    die "failed under $preset"
}

command_sanitize() {
  local preset label='' failed=()
  install_packages build test sanitize
  if [[ ${1:-} == --piece ]]; then
    sanitize_piece "${2:-}"
    return
  fi
  if [[ ${1:-} == --label ]]; then
    [[ ${2:-} ]] || usage_error "--label needs a label"
    label=$2
    shift 2
  fi
  (($#)) || set -- asan tsan
  for preset in "$@"; do
    [[ $preset && ${SANITIZED_LABEL[$preset]:-} ]] || usage_error "no such sanitizer preset: $preset"
    # Some tests of the simulator are scripts, which start its programs.
    [[ -z $label ]] || build "$preset" "tests_${label//\//_}"
    sanitize_tests "$preset" -L "^${label:-${SANITIZED_LABEL[$preset]}}\$" -LE '^long$' || failed+=("$preset")
  done
  if ((${#failed[@]})); then die "failed under ${failed[*]}"; fi
}
