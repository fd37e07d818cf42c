# shellcheck shell=bash
# GCC, CMake and Node.js, which must be newer than Debian's. Part of ./run. If the one on PATH
# is too old, conda-forge's is put in front of it, for this checkout only.

readonly GCC_VERSION=16 CMAKE_VERSION=4.4 NODE_VERSION=26

# has_version LOWEST COMMAND...: the first number that the command prints is its version.
has_version() {
  local found
  found=$("${@:2}" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | head -n 1) || return 1
  printf '%s\n' "$1" "$found" | sort --version-sort --check=quiet
}

# require_micromamba NAME VERSION
require_micromamba() {
  if [[ ${KV739_NO_INSTALL:-} != 1 ]] && command -v micromamba >/dev/null; then return; fi
  die "kv739 needs $1 $2 or later, and there is none on PATH. Install it, or put micromamba
on PATH, so that ./run can fetch it from conda-forge. $USE_IMAGE"
}

# require_tool NAME VERSION CONDA_PACKAGE PROGRAM...
require_tool() {
  if has_version "$2" "$4" --version; then return; fi
  require_micromamba "$1" "$2"
  rm -f "$STATE/tools/$4"
  conda_tool "$3>=$2" "${@:4}"
  hash -r
}

require_cmake() { require_tool CMake "$CMAKE_VERSION" cmake cmake ctest cpack; }
require_node() { require_tool Node.js "$NODE_VERSION" nodejs node npm; }

# conda-forge's GCC builds for conda's libraries. These wrappers make it use the system's.
require_gcc() {
  if has_version "$GCC_VERSION" g++ -dumpversion; then return; fi
  require_micromamba GCC "$GCC_VERSION"
  local machine name prefix=$STATE/conda/gcc
  machine=$(uname -m)
  conda_create conda/gcc "gxx_impl_linux-${machine#x86_}>=$GCC_VERSION"
  rm "$prefix"/lib/gcc/*/*/specs  # it gives every program a run path into the environment
  for name in gcc cc g++ c++; do
    printf '#!/bin/bash\nexec %q --sysroot=/ -idirafter %q -B%q -static-libstdc++ "$@"\n' \
      "$prefix/bin/$machine-conda-linux-gnu-$name" /usr/{include,lib}/"$machine-linux-gnu" |
      install /dev/stdin "$STATE/tools/$name"
  done
  hash -r
}
