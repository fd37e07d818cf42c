# shellcheck shell=bash
# Shows how much of a build is done, and estimates the rest from that. Part of ./run.
#
# A unit takes between a second and minutes to compile, so Ninja's count of steps says little.
# Here it counts by the size of its sources, and fourfold if it is optimized.

# pending_work DIRECTORY TARGET...: lines of the form OBJECT WEIGHT.
pending_work() {
  local object source factor sources headers=30000
  # Under its own name, a dry run would end at the step that checks for new sources.
  echo 'include build.ninja' >"$1/plan.ninja"
  ninja -C "$1" -f plan.ninja -n -v "${@:2}" 2>/dev/null |
    awk '$(NF - 1) == "-c" && $(NF - 2) ~ /\.o$/ { print $(NF - 2), $NF, / -O[0g] / ? 1 : 4 }' |
    while read -r object source factor; do
      mapfile -t sources < <(sed -n 's/^#include "\(.*\.cc\)"$/\1/p' "$source" 2>/dev/null)
      echo "$object $(((headers + $(cat /dev/null "${sources[@]}" 2>/dev/null | wc -c)) * factor))"
    done
}

# show_progress PENDING_WORK: replaces Ninja's status lines on standard input. A terminal has
# one line that changes; anything else gets a line for each 5 %, at most every 10 seconds.
show_progress() {
  local -A weights=()
  local line object weight total=0 finished=0 start=$SECONDS shown=0 shown_at=$SECONDS percent text erase=''
  while read -r object weight; do
    [[ -z $object ]] || { weights[$object]=$weight && total=$((total + weight)); }
  done <<<"$1"
  [[ ! -t 2 ]] || erase=$'\r\e[K'
  while IFS= read -r line || [[ $line ]]; do
    if [[ $line != '[ninja] '* ]]; then
      printf %s "$erase" >&2
      [[ $line == 'ninja: no work to do.' ]] || printf '%s\n' "$line"
      continue
    fi
    object=${line##* } weight=${weights[${object:-none}]:-}
    [[ $weight ]] || continue
    finished=$((finished + weight)) percent=$((100 * finished / total))
    text="$percent % is compiled"
    # Earlier, most of the time has gone into units that are still being compiled.
    ((percent < 10)) || text+=", about $((((SECONDS - start) * (total - finished) / finished) / 60 + 1)) min left"
    if [[ $erase ]]; then
      printf '%s==> %s' "$erase" "$text" >&2
    elif ((percent >= shown + 5 && percent < 100 && SECONDS >= shown_at + 10)); then
      say "$text"
      shown=$percent shown_at=$SECONDS
    fi
  done
  printf %s "$erase" >&2
}
