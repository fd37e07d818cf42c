# shellcheck shell=bash
# abi: whether programs that were built with a released lib739kv.h still run with
# the library that is built here. Part of ./run.

readonly RELEASED_ABI=tests/fixtures/lib739kv.abi
readonly ABI_SUPPRESSIONS=tests/fixtures/lib739kv.abignore

# describe_abi HEADER_DIR LIBRARY OUT: the functions of the header that the
# library exports, with all their types. The library itself is built without
# descriptions of types, so a small one is made that has the same functions.
describe_abi() {
  local headers=$1 library=$2 out=$3 work
  work=$(mktemp -d)
  cc -E -P "$headers/lib739kv.h" | grep -v '^#pragma' | tr '\n' ' ' | sed 's/;/;\n/g' |
    sed '/visibility("default").*);$/s/;$/ { __builtin_trap(); }/' >"$work/functions.c"
  {
    printf 'LIB739KV_1 { global:\n'
    nm -D --defined-only "$library" | sed -n 's/.* T \(kv739_[a-z0-9_]*\).*/  \1;/p'
    printf 'local: *; };\n'
  } >"$work/exported"
  cc -g -fPIC -shared -Wl,-soname,lib739kv.so.1 -Wl,--version-script="$work/exported" \
    -o "$work/functions.so" "$work/functions.c"
  abidw --no-corpus-path --no-comp-dir-path --no-show-locs --drop-private-types \
    --out-file "$out" "$work/functions.so"
  rm -r "$work"
}

command_abi() {
  local work status=0
  install_packages build abi
  build release 739kv
  if [[ ${1:-} == --record ]]; then
    describe_abi client "$BUILD/client/lib739kv.so" "$RELEASED_ABI"
    say "abi: $RELEASED_ABI describes this build now"
    return
  fi
  (($# == 0)) || usage_error "abi takes --record or nothing"
  work=$(mktemp -d)
  describe_abi client "$BUILD/client/lib739kv.so" "$work/now.abi"
  abidiff --no-added-syms --suppressions "$ABI_SUPPRESSIONS" "$RELEASED_ABI" "$work/now.abi" ||
    status=$?
  rm -r "$work"
  ((status == 0)) || die "abi: programs that were built for a release do not run with this library"
  say "abi: all that releases had is there"
}
