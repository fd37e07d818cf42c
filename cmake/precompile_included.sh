#!/usr/bin/env bash
# precompile_included.sh [LAUNCHER...] -- CLANG ARGUMENT...
#
# The compiler launcher of the build without unity, which exists to find missing includes.
# A common precompiled header would hide those. So each source gets one with only the large
# headers that it includes anyway. Sources with the same headers and flags share it.
set -euo pipefail
readonly LARGE_HEADERS='absl/status/statusor.h
absl/container/flat_hash_map.h
absl/strings/str_cat.h
google/protobuf/generated_message_reflection.h
google/protobuf/message.h
grpcpp/generic/async_generic_service.h
nlohmann/json.hpp
CLI/CLI.hpp
gtest/gtest.h
gmock/gmock.h'

launcher=()
while [[ $1 != -- ]]; do
  launcher+=("$1")
  shift
done
shift

# CMake ends the command with -MD -MT OBJECT -MF FILE -o OBJECT -c SOURCE.
common=()
language=()
for argument in "$@"; do
  case $argument in
    -MD) break ;;
    -f* | -O* | -std=* | -pthread | --gcc-install-dir=* | --include=* | -Wno-cpp) language+=("$argument") ;;
  esac
  common+=("$argument")
done
headers=$("${common[@]}" -M "${!#}" 2>/dev/null | grep -oF "$LARGE_HEADERS" | sort -u) ||
  exec "${launcher[@]}" "$@"

# An upgrade of any package makes it stale.
key=$(md5sum <<<"${language[*]} $headers $(stat -c %Y "$1" /var/lib/dpkg/status 2>&1)")
precompiled=precompiled/${key%% *}.pch
mkdir -p precompiled
{
  flock 9
  if [[ ! -f $precompiled ]]; then
    xargs printf '#include <%s>\n' <<<"$headers" >"$precompiled.h"
    "$1" "${language[@]}" -fpch-instantiate-templates -Xclang -fno-pch-timestamp \
      -x c++-header "$precompiled.h" -o "$precompiled"
  fi
} 9>"$precompiled.lock"
exec "${launcher[@]}" "$@" -Xclang -include-pch -Xclang "$precompiled"
