#!/usr/bin/env bash
# package_flags_test.sh BUILD_DIR: configures the package preset and checks its flags
# without building it, compares them with the developers' build in BUILD_DIR, and
# tries cmake/check_production.sh on tiny programs that each lack one protection.
set -euo pipefail
build=$(realpath "$1")
developer=$build/compile_commands.json
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
check=$PWD/cmake/check_production.sh
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
package=$dir/build/compile_commands.json

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}
# rejects MESSAGE COMMAND...
rejects() {
  local output
  if output=$("${@:2}" 2>&1); then fail "not noticed: $1"; fi
  [[ $output == *"$1"* ]] || fail "expected: $1" "got: $output"
}

cmake --preset package -B "$dir/build" >"$dir/log" 2>&1 || fail "$(<"$dir/log")"
"$check" "$package"
# The tests of a production build are not optimized, and are never installed.
cmake -B "$dir/tests" --preset production-tests >"$dir/log" 2>&1 || fail "$(<"$dir/log")"
"$check" "$dir/tests/compile_commands.json"
rejects 'not optimized (-O0)' "$check" "$developer"
rejects 'no compile commands' "$check" /dev/null
while read -r flag message; do
  sed "s/ -o / $flag -o /" "$package" >"$dir/changed.json"
  rejects "$message" "$check" "$dir/changed.json"
done <<'END'
-Og not optimized (-Og)
-fno-stack-protector no -fstack-protector-strong
-U_FORTIFY_SOURCE no -D_FORTIFY_SOURCE=2
-DKV739_PLANTED_BUGS built for testing
END

# The product's targets that are compiled without exceptions.
without_exceptions() {
  sed -nE 's|.* -fno-exceptions .*-o ([^ ]*)\.dir/.*|\1|p' "$1" | grep -v '^tests/' | sort -u
}
without_exceptions "$package" >"$dir/targets"
without_exceptions "$developer" | diff - "$dir/targets" || fail 'the builds differ in exceptions'

# The developers' build optimizes the command's loops over keys too.
for name in listing exporter importer bulk_writer encoder record_reader text; do
  source=$(find client kv/text -name "$name.cc")
  unit=$(grep -rlF --include='unity_*.cxx' "\"$source\"" "$build/client" "$build/kv" || echo "$PWD/$source")
  level=$(grep -F -e "-c $unit\"" "$developer" | grep -oE ' -O[^ ]+' | tail -n 1) || true
  [[ $level == ' -O2' ]] || fail "$name.cc loops over keys, but is compiled with '$level'"
done

cmake/check_exports.sh "$build"/{server/kv739d,client/command/kv739{,-backup},client/lib739kv.so}

# A program that is compiled and linked with the flags of the packaged server.
cat >"$dir/tiny.c" <<'END'
#include <stdio.h>
int main(int argc, char** argv) {
  char line[64];
  snprintf(line, sizeof line, "%d %s", argc, argv[0]);
  return fputs(line, stdout) < 0;
}
END
commands=$(ninja -C "$dir/build" -t commands kv739d)
mapfile -t flags < <(grep -oE -e ' (-fstack-protector|-D_FORTIFY_SOURCE|-Wl,-z,|-Wl,--version|-fuse-ld=)[^ ]*' \
  <<<"$commands" | tr -d ' ' | sort -u)
compile() { cc -O2 "${flags[@]}" "$@" -o "$dir/tiny" "$dir/tiny.c"; }
compile -shared -fPIC
"$check" "$package" "$dir/tiny"
compile
"$check" "$package" "$dir/tiny"
while read -r flag message; do
  compile "$flag"
  rejects "tiny: $message" "$check" "$package" "$dir/tiny"
done <<'END'
-no-pie not position-independent
-Wl,-z,norelro no RELRO
-Wl,-z,lazy no BIND_NOW
-Wl,-z,execstack executable stack
-fno-stack-protector no stack protector
-U_FORTIFY_SOURCE no fortified calls
END

# The linker exports a function that a system library has too, unless our flags hide it.
echo 'int rand(void) { return 4; }' >>"$dir/tiny.c"
compile
"$check" "$package" "$dir/tiny"
cc -O2 -o "$dir/tiny" "$dir/tiny.c"
rejects 'tiny: exports rand' "$check" "$package" "$dir/tiny"
compile -U_FORTIFY_SOURCE

# CPack runs the check on the files that it is about to pack.
mkdir -p "$dir/staged/kv739/usr/bin"
cat >"$dir/pack.cmake" <<END
include("$dir/build/CPackConfig.cmake")
set(CPACK_TEMPORARY_INSTALL_DIRECTORY "$dir/staged")
list(GET CPACK_PRE_BUILD_SCRIPTS 0 script)
include(\${script})
END
cp "$dir/tiny" "$dir/staged/kv739/usr/bin/kv739"
rejects 'kv739: no fortified calls' cmake -P "$dir/pack.cmake"
compile
cp "$dir/tiny" "$dir/staged/kv739/usr/bin/kv739"
cmake -P "$dir/pack.cmake"
echo ok
