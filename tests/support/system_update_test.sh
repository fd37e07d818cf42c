#!/usr/bin/env bash
# A build notices an upgraded package, although its files are older than what was built from
# the previous version. Uses a tiny project with our toolchain, and a fake dpkg-query.
set -euo pipefail
cmake=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../cmake")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mkdir system
export PATH=$dir/system:$PATH CCACHE_DIR=$dir/cache

cat >CMakeLists.txt <<TEXT
cmake_minimum_required(VERSION 4.4)
project(tiny CXX)
include($cmake/Compiler.cmake)
include($cmake/Toolchain.cmake)
include($cmake/Precompiled.cmake)
set(KV739_PRECOMPILED_HEADERS $dir/system/library.h)
add_compile_options(-isystem$dir/system)
add_executable(tiny main.cc)
set_property(GLOBAL PROPERTY KV739_TARGETS tiny)
if(KV739_PRECOMPILE)
  kv739_precompile_headers()
endif()
TEXT
printf '#include <library.h>\nint main() { return kVersion; }\n' >main.cc

# install_package VERSION
install_package() {
  printf '#pragma once\nconstexpr int kVersion = %s;\n' "$1" >system/library.h
  touch -d 2020-01-01 system/library.h
  printf '#!/bin/sh\necho library-dev %s\n' "$1" >system/dpkg-query
  chmod +x system/dpkg-query
}

for precompile in ON OFF; do
  for version in 1 22; do
    install_package "$version"
    cmake -G Ninja -B "$precompile" -DCMAKE_CXX_COMPILER=clang++-22 -DKV739_PRECOMPILE="$precompile"
    cmake --build "$precompile"
    built=0
    "$precompile/tiny" || built=$?
    ((built == version)) || { echo "built with version $built instead of $version" >&2 && exit 1; }
  done
done
