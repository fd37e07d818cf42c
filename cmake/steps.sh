# shellcheck shell=bash
# Timed steps and their table, for .ci/run and ./run deep. STEPS names a file with one line
# for each attempt: row, piece, result, wall seconds, CPU seconds, remark.

# timed ROW PIECE REMARK COMMAND...: runs a program, records it, and returns its status.
timed() {
  local LC_ALL=C.UTF-8 TIMEFORMAT='%0R %0U %0S' result=passed status=0 times wall user system
  { times=$({ time "${@:4}" >&3 2>&4 3>&- 4>&-; } 2>&1) || status=$?; } 3>&1 4>&2
  read -r wall user system <<<"${times##*$'\n'}"
  ((status == 0)) || result=FAILED
  printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$1" "$2" "$result" "$wall" $((user + system)) "$3" >>"$STEPS"
  return "$status"
}

# start_job NICENESS COMMAND...: runs it in the background. At 19 it uses only idle CPU.
job_ids=()
start_job() {
  set -m   # a process group of its own, for stop_jobs
  (
    set +m
    (($1 == 0)) || renice -n "$1" -p "$BASHPID" >/dev/null
    "${@:2}"
  ) &
  job_ids+=($!)
  set +m
}

# Unlike a command in the foreground, this does not delay traps.
wait_for_jobs() {
  while ((${#job_ids[@]})); do
    wait "${job_ids[-1]}"
    unset 'job_ids[-1]'
  done
}

stop_jobs() { kill -- "${job_ids[@]/#/-}" 2>/dev/null || true; }

# print_steps FILE...: one line for each row. Only the last attempt of a piece counts.
print_steps() {
  awk -F'\t' '
    !($1 in pieces) { rows[++count] = $1; pieces[$1] = 0 }
    { last[$1, $2] = $0 }
    END {
      for (piece in last) {
        $0 = last[piece]
        ++pieces[$1]; ++results[$1, $3]; wall[$1] += $4; cpu[$1] += $5; all_cpu += $5
        if (!seen[$1, $6]++ && $6 != "") remarks[$1] = remarks[$1] "  " $6
      }
      format = "%-18s %-26s %7s %7s%s\n"
      printf "\n" format, "step", "result", "wall s", "CPU s", ""
      for (i = 1; i <= count; ++i) {
        row = rows[i]; passed = results[row, "passed"] + 0
        result = results[row, "FAILED"] ? "FAILED" : passed == pieces[row] ? "passed" : passed ? "incomplete" : "not run"
        if (pieces[row] > 1) result = result ", " passed " of " pieces[row]
        printf format, row, result, wall[row], cpu[row], remarks[row]
      }
      printf format, "total", "", "", all_cpu, ""
    }' "$@"
}
