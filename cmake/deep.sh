# shellcheck shell=bash
# deep: the checks that are too slow for CI. Part of ./run. Each part consists of pieces,
# and a piece that has passed on the same sources is not run again.

readonly DEEP=$STATE/deep
readonly DEEP_PARTS=(planted seeds probes asan tsan fuzz production coverage lint no-unity long systems)
# These have no timeouts, so they run beside the other parts, on the CPU that those leave idle.
readonly DEEP_BACKGROUND='^(seeds|probes|lint|no-unity) '
# These have tests that need both cores. Even a job of the lowest priority slows them too much.
readonly DEEP_ALONE='^(production|long|systems) '
readonly DEEP_SEEDS=10000 DEEP_PROBE_SEEDS=3000 DEEP_SEEDS_PER_PIECE=250 DEEP_FUZZ_SECONDS=60

# A hash of the working tree, with uncommitted and new files.
source_id() (
  export GIT_INDEX_FILE=$DEEP/index.$BASHPID
  trap 'rm -f "$GIT_INDEX_FILE"' EXIT
  git read-tree HEAD && git add --all && git write-tree | cut -c1-8
)

# deep_seeds COUNT: other sources get other seeds, but a failed piece keeps its own until they pass.
deep_seeds() {
  local offset first failed
  for ((offset = 0; offset < $1; offset += DEEP_SEEDS_PER_PIECE)); do
    failed=$(awk -F'\t' -v key="seeds $offset" '$1 " " $2 == key {
      if ($3 == "passed") id = ""; else if (id == "") id = $6 } END { print id }' "$STEPS")
    first=$((16#${failed:-$sources} * DEEP_SEEDS + offset + 1))
    echo "seeds $offset ./run simulate --keep-going --seeds $first-$((first + DEEP_SEEDS_PER_PIECE - 1))" \
      "--probes .local/deep/probes.$offset"
  done
}

# deep_pieces PART: lines of the form PART PIECE COMMAND...
deep_pieces() {
  local name
  case $1 in
    planted) for name in {0..9}; do echo "planted $name ./run planted --tenth $name"; done ;;
    seeds) deep_seeds "$DEEP_SEEDS" ;;
    probes)
      deep_seeds "$DEEP_PROBE_SEEDS"
      echo "probes all awk -f tests/support/check_probes.awk" \
        "$(deep_seeds "$DEEP_PROBE_SEEDS" | awk '{ printf "%s ", $NF }')"
      ;;
    asan)
      echo 'asan unit ./run sanitize asan'
      echo 'asan simulation ./run sanitize --label simulation asan'
      ;;
    tsan) echo 'tsan all ./run sanitize tsan' ;;
    fuzz) for name in $(fuzz_targets); do echo "fuzz $name ./run fuzz --seconds $DEEP_FUZZ_SECONDS $name"; done ;;
    production) echo 'production all ./run test-production' ;;
    coverage) echo 'coverage all ./run coverage' ;;
    lint) echo 'lint all ./run lint --all' ;;
    no-unity) echo 'no-unity all ./run build no-unity' ;;
    systems) for name in "${SYSTEM_STEPS[@]}"; do echo "systems $name ./run try-system $name"; done ;;
    long) # --verbose keeps the figures of a test that passes
      ctest --preset release --show-only --label-regex '^long$' |
        sed -nE 's|^ *Test +#[0-9]+: (.*)|long \1 ./run test --verbose --tests-regex ^\1$|p'
      ;;
  esac
}

# The recorded attempts that count for these sources.
deep_results() { awk -F'\t' -v id="$sources" -v keep="$keep" 'keep || $6 == id' "$STEPS"; }

# deep_passed PART PIECE
deep_passed() {
  [[ $1 != seeds || -e $DEEP/probes.$2 ]] || return 1
  deep_results | awk -F'\t' -v key="$1 $2" '$1 " " $2 == key { last = $3 } END { exit last != "passed" }'
}

# deep_run PART PIECE COMMAND...: false if the sources have changed.
deep_run() {
  local log=$DEEP/$1.$2.log attempt=$DEEP/$1.attempt changed
  say "deep: ${*:3}"
  : >"$attempt"
  STEPS=$attempt timed "$1" "$2" "$sources" "${@:3}" </dev/null >"$log" 2>&1 9>&- ||
    { tail -n 20 "$log" >&2; say "deep: FAILED; the whole output is in $log"; }
  # ctest exits with 0 if it has skipped a test.
  if [[ $1 == long ]] && grep -q '(Skipped)$' "$log"; then
    sed -i 's/\tpassed\t/\tskipped\t/' "$attempt"
    say "deep: $2 was skipped; it needs a program or a privilege that is missing here"
  fi
  changed=$(source_id)
  if [[ $changed != "$sources" ]]; then
    changed=$(git diff-tree -r --name-only "$sources" "$changed" | sed -n 1,3p | paste -sd ' ')
    say "deep: the sources have changed ($changed), so that result does not count. To work" \
      "meanwhile, run ./run deep in another checkout (git worktree add)"
    return 1
  fi
  cat "$attempt" >>"$STEPS"
}

# deep_run_all GREP_ARGUMENT...: the matching pieces of the plan that have not passed.
deep_run_all() {
  local words
  while read -ra words; do
    deep_passed "${words[@]}" || deep_run "${words[@]}" || break
  done < <(grep -E "$@" <<<"$plan")
}

deep_table() {
  local part
  print_steps <(for part in "${DEEP_PARTS[@]}"; do deep_pieces "$part"; done | awk '{ print $1 "\t" $2 }') \
    <(deep_results)
}

command_deep() {
  local parts=() plan part words keep=0 table=0 missing=0 sources STEPS=$DEEP/results
  for part in "$@"; do
    case $part in
      -h | --help) usage; return ;;
      --keep) keep=1 ;;
      --table) table=1 ;;
      *)
        [[ $part != *' '* && " ${DEEP_PARTS[*]} " == *" $part "* ]] ||
          usage_error "no such part: $part (${DEEP_PARTS[*]})"
        parts+=("$part")
        ;;
    esac
  done
  ((${#parts[@]})) || parts=("${DEEP_PARTS[@]}")
  mkdir -p "$DEEP"
  touch "$STEPS"
  if ((!table)); then
    exec 9>"$DEEP/lock"
    flock --nonblock 9 || die "./run deep is already running in this checkout; see ./run deep --table"
    # A background job cannot ask for a password.
    for part in "${parts[@]}"; do
      case $part in
        asan | tsan | coverage) install_packages sanitize ;;
        fuzz | production) install_packages "$part" ;;
        lint) install_packages lint tidy ;;
        systems) install_packages try_package ;;
        long) install_packages redis_clients kubernetes image systemd; conda_tool seaweedfs weed ;;
      esac
    done
  fi
  if ((!table)) || [[ ! -f $BUILD/CTestTestfile.cmake ]]; then
    install_packages build test
    configure release
  fi
  sources=$(source_id)
  plan=$(for part in "${parts[@]}"; do deep_pieces "$part"; done | awk '!seen[$0]++')
  if ((!table)); then
    trap stop_jobs EXIT
    trap 'stop_jobs; deep_table; say "deep: interrupted; the same command resumes"; exit 130' INT TERM
    start_job 19 deep_run_all "$DEEP_BACKGROUND"
    start_job 0 deep_run_all --invert-match "$DEEP_BACKGROUND|$DEEP_ALONE"
    wait_for_jobs
    if [[ $(source_id) == "$sources" ]]; then start_job 0 deep_run_all "$DEEP_ALONE"; fi
    wait_for_jobs
  fi
  while read -ra words; do deep_passed "${words[@]}" || ((++missing)); done <<<"$plan"
  deep_table
  ((missing == 0)) || die "deep: $missing of $(wc -l <<<"$plan") pieces have not passed on the sources $sources"
  say "deep: passed: ${parts[*]}"
}
