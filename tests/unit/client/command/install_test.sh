#!/bin/sh
# The installed programs start from any prefix with nothing set, and say when
# what they print is lost.
# install_test.sh BUILD_DIR CMAKE
set -eu
build=$1 cmake=$2
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
unset LD_LIBRARY_PATH

fail() {
  echo "$1" >&2
  exit 1
}

for component in lib739kv Unspecified; do
  "$cmake" --install "$build" --prefix "$dir/a b/usr" --component $component > "$dir/log"
done
for program in kv739 kv739d distributed_keyvaluestore; do
  path="$dir/a b/usr/bin/$program"
  "$path" --version > "$dir/version" || fail "the installed $program does not start"
  grep -q '[0-9]\.[0-9]' "$dir/version" || fail "$program --version: $(cat "$dir/version")"

  expected=1
  [ $program != kv739 ] || expected=6
  for option in --version --help; do
    code=0
    "$path" $option > /dev/full 2> "$dir/error" || code=$?
    [ $code = $expected ] || fail "$program $option on a full disk: exit code $code"
    grep -q 'could not be written: No space left on device' "$dir/error" ||
      fail "$program $option on a full disk says: $(cat "$dir/error")"
    code=0
    "$path" $option >&- 2> "$dir/error" || code=$?
    [ $code = $expected ] || fail "$program $option without an output: exit code $code"
    [ -s "$dir/error" ] || fail "$program $option without an output says nothing"
  done
  # A reader who has enough is no error to tell.
  "$path" --help 2> "$dir/error" | head -n 1 > /dev/null
  [ ! -s "$dir/error" ] || fail "$program --help | head says: $(cat "$dir/error")"
done

# The backup commands run a program of their own, which alone links libcurl.
usr="$dir/a b/usr"
for file in "$usr"/bin/kv739 "$usr"/bin/kv739d "$build"/client/lib739kv.so; do
  ! ldd "$file" | grep -q libcurl || fail "$file links libcurl"
done
# expect CODE TEXT PROGRAM: of listing a backup that does not exist.
expect() {
  code=0
  "$3" backup list "$dir/none" 2> "$dir/error" || code=$?
  if [ $code != "$1" ] || ! grep -q "$2" "$dir/error"; then
    fail "$3 backup list: exit code $code: $(cat "$dir/error")"
  fi
}
expect 1 'there is no backup at' "$usr/bin/kv739"
ln -s "$usr/bin/kv739" "$dir/link"
expect 1 'there is no backup at' "$dir/link"
chmod a-x "$usr/libexec/kv739/kv739-backup"
expect 126 'cannot run .*kv739-backup: Permission denied' "$usr/bin/kv739"
rm "$usr/libexec/kv739/kv739-backup"
expect 127 'needs the program kv739-backup' "$usr/bin/kv739"
