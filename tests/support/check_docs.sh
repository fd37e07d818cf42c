#!/usr/bin/env bash
# Pages name what is there: tests (Suite.Name; with `program: Suite.Name`, of
# that program; or `Suite.*`), tests of ctest that are `fault_...`, files of the
# tree, functions Class::Name, and pages and headings that they link to. Every
# alert has a runbook. An argument is the tree to look at, instead of the one
# that this is in.
set -euo pipefail
export LC_ALL=C.UTF-8
cd "${1:-$(dirname "$0")/../..}"
failed=0
complain() { echo "$1"; failed=1; }

shopt -s nullglob
pages=(./*.md config/README.md docs/*.md docs/*/*.md tests/*.md tests/simulation/*.md)
# The name of a test may stand on the next line.
sources=$(find tests/ -name '*.cc' -exec awk '
  /^TEST(_F|_P)?\(/ { test = ""; begun = 1 }
  begun {
    test = test $0
    if (test !~ /, *[A-Za-z0-9_]/) next
    begun = 0
    sub(/^TEST(_F|_P)?\(/, "", test); sub(/, */, ".", test); sub(/[^A-Za-z0-9_.].*/, "", test)
    print FILENAME, test
  }' {} +)
tests=$(sed 's/.* //' <<<"$sources" | sort -u)
suites=$(sed 's/\..*//' <<<"$tests" | sort -u)
programs=$(cat $(find tests/ -name CMakeLists.txt))

# Suite.Name, wherever it stands but in programs whose own names look so.
# StackExchange.Redis is a client library.
names=$(awk '/^```/ { inside = !inside; program = inside && /^```(go|java)$/ } !program' "${pages[@]}" |
  grep -oE '\b[A-Z][A-Za-z0-9]+\.[A-Z][A-Za-z0-9]+\b' | grep -vxF StackExchange.Redis |
  sort -u || true)
while read -r name; do
  [ -z "$name" ] || complain "pages name a test that is not there: $name"
done < <(comm -23 <(echo "$names") <(echo "$tests"))
while read -r suite; do
  grep -qxF "${suite%.\*}" <<<"$suites" || complain "pages name tests that are not there: $suite"
done < <(grep -hoE '`[A-Z][A-Za-z0-9]+\.\*`' "${pages[@]}" | tr -d '`' | sort -u || true)

# Of the test of ctest that is named: in a file of its name, or one that it is
# given. Those of kv739_tests() are named like the file, behind a prefix.
given=$(find tests/ -name CMakeLists.txt -exec awk -v RS=')' '
  FNR == 1 { folder = FILENAME; sub(/[^\/]*$/, "", folder); split("", list) }
  match($0, /(set|kv739_tests?|kv739_add_test)\([^(]*$/) {
    $0 = substr($0, RSTART); sub(/\(/, " ")
    files = ""
    prefix = $3 == "PREFIX" ? $4 : ""
    registered = $1 == "set"
    for (i = 3; i <= NF; ++i) {
      if ($i ~ /^[A-Z_]+$/) registered = $i ~ /^(TESTS|SOURCES|ARGS)$/
      found = $i in list ? list[$i] : $i ~ /^[a-z0-9_\/]+\.cc$/ ? $i : ""
      count = split(found, file, " ")
      for (j = 1; j <= count; ++j) {
        name = file[j]; sub(/.*\//, "", name)
        if ($1 ~ /^kv739_tests?$/) path[folder name] = folder file[j]
        test = $2
        if ($1 == "kv739_tests") { test = prefix name; sub(/\.cc$/, "", test) }
        if (registered && $1 != "set") print test, path[folder name]
      }
      files = files " " found
    }
    if ($1 == "set") list["${" $2 "}"] = files
  }' {} +)
while read -r name; do
  complain "pages name a test that this program does not have: $name"
done < <(comm -23 \
  <(grep -hoE '`[a-z0-9_]+: [A-Z][A-Za-z0-9]+\.[A-Z][A-Za-z0-9]+`' "${pages[@]}" | tr -d '`:' | sort -u) \
  <(awk 'NR == FNR { programs[$2] = programs[$2] " " $1; next }
         { own = $1; sub(/.*\//, "", own); sub(/\.cc$/, "", own)
           count = split(own programs[$1], of, " ")
           for (i = 1; i <= count; ++i) print of[i], $2 }' \
    <(echo "$given") <(echo "$sources") | sort -u))

while read -r test; do
  grep -qw "$test" <<<"$programs" || complain "pages name a test that is not there: $test"
done < <(grep -hoE '`fault_[a-z]+`' "${pages[@]}" | tr -d '`' | sort -u || true)

# Files, and functions of tests.
while read -r file; do
  [ -e "$file" ] || complain "pages name a file that is not there: $file"
done < <(grep -hoE '`(raft|kv|server|client|proto|tests)/[A-Za-z0-9_/.]+`' "${pages[@]}" |
  tr -d '`' | sort -u || true)
# Class::Name: both are words of the code.
functions=$(grep -hoE '`[A-Z][A-Za-z0-9]+::[A-Z][A-Za-z0-9]+`' "${pages[@]}" | tr -d '`' | sort -u || true)
if [ -n "$functions" ]; then
  words=$(grep -rhowF -e "$(sed 's/::.*//' <<<"$functions")" raft kv server client tests | sort -u || true)
  calls=$(grep -rhoF -e "$(sed 's/.*:://; s/$/(/' <<<"$functions")" raft kv server client tests | sort -u || true)
  while read -r function; do
    [[ $'\n'$words$'\n' == *$'\n'"${function%::*}"$'\n'* &&
      $'\n'$calls$'\n' == *$'\n'"${function#*::}("$'\n'* ]] ||
      complain "pages name a function that is not there: $function"
  done <<<"$functions"
fi

# Links: the page, and the heading in it by the anchor that GitHub makes of it
# (lower case, punctuation gone, blanks as hyphens, repetitions numbered).
anchors() {
  awk '/^ *```/ { code = !code } !code && /^#+ /' "$1" |
    sed -E 's/^#+ +//; s/ +#+ *$//; s/\]\([^)]*\)//g; s/.*/\L&/; s/[^[:alnum:] _-]//g; s/ /-/g' |
    awk '{ print (seen[$0]++ ? $0 "-" seen[$0] - 1 : $0) }'
}
declare -A headings
for page in "${pages[@]}"; do
  folder=.
  [[ $page != */* ]] || folder=${page%/*}
  while read -r link; do
    file=$page
    [[ $link == '#'* ]] || file=$folder/${link%%#*}
    if [ ! -e "$file" ]; then
      complain "$page links to $link, which is not there"
    elif [[ $link == *'#'* && $file == *.md ]]; then
      [[ ${headings[$file]:-} ]] || headings[$file]=$'\n'$(anchors "$file")$'\n'
      [[ ${headings[$file]} == *$'\n'"${link#*#}"$'\n'* ]] ||
        complain "$page links to $link, and there is no such heading"
    fi
  done < <(grep -oE '\]\([^) ]+' "$page" | sed 's/^](//' | grep -vE '^https?:' || true)
done

# Each alert has a heading in the runbooks, and an annotation that points to it.
runbooks=docs/operating/runbooks.md
if [ -e config/alerts.yml ]; then
  sections=$([ ! -e $runbooks ] || anchors $runbooks)
  while read -r alert annotation; do
    grep -qxF "${alert,,}" <<<"$sections" || complain "$runbooks has no heading for the alert $alert"
    [ "$annotation" = "$runbooks#${alert,,}" ] ||
      complain "the alert $alert needs the annotation runbook: $runbooks#${alert,,}"
  done < <(awk '$1 == "-" && $2 == "alert:" { alert = $3; runbook[alert] = "" }
                $1 == "runbook:" { runbook[alert] = $2 }
                END { for (alert in runbook) print alert, runbook[alert] }' config/alerts.yml | sort)
fi
exit $failed
