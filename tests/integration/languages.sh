#!/usr/bin/env bash
# languages.sh HEADING GRPC_ADDRESS HTTP_ADDRESS [PROGRAM]: does what
# docs/guides/languages.md says under HEADING, in a folder of its own, against one
# server. The program of the page must print "hello from LANGUAGE". With PROGRAM
# that file takes the place of the one in client/examples, and may print anything.
# Exit code 77, and a word, when a package that the page names is not installed.
# BUILD is the build tree that the page takes for ./run's.
set -euo pipefail
readonly heading=$1 grpc=$2 http=$3
program=${4:+$(realpath "$4")}
source=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

section=$(awk -v heading="## $heading" '
  /^## / { inside = $0 == heading; next } inside' "$source/docs/guides/languages.md")
[[ $section ]] || { printf 'the page has no "%s"\n' "$heading" >&2; exit 2; }
# The code of the first block in a language.
block() { awk -v fence="\`\`\`$1" '$0 == fence { on = 1; next } /^```/ { if (on) exit } on' <<<"$section"; }

commands=$(block sh)
read -ra packages < <(sed -n 's/^# apt install //p' <<<"$commands")
for package in "${packages[@]}"; do
  dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null | grep -qx installed || {
    printf 'skipped: the package %s is not installed\n' "$package"
    exit 77
  }
done
# The commands name a program of client/examples, or "`hello.py`:" stands before
# the program in the page. Shells need none.
file=$(sed -nE 's/^.([A-Za-z]+[.][a-z]+).:$/\1/p' <<<"$section")
if [[ $program ]]; then
  example=$(grep -oE 'client/examples/[^ ]+' <<<"$commands")
  commands=${commands//"$example"/"${program@Q}"}
elif [[ $file ]]; then
  block "$(grep -oE '^```[a-z]+$' <<<"$section" | grep -vxF '```sh' | tr -d '`')" >"$folder/$file"
fi
mkdir "$folder/build"
ln -s "$source/proto" "$source/client" "$folder"
ln -s "${BUILD:-$source/build/release}" "$folder/build/release"
cd "$folder"
# Java's programs end before its better compiler would pay.
export JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1
commands=${commands//localhost:50051/$grpc}
commands=${commands//localhost:8080/$http}
if [[ $program ]]; then
  bash -euo pipefail -c "$commands"
else
  output=$(bash -euo pipefail -c "$commands")
  printf '%s\n' "$output"
  [[ ${output##*$'\n'} == "hello from ${heading%%,*}" ]]
fi
