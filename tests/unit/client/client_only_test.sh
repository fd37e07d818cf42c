#!/bin/sh
# A project that takes this one in gets the target kv739::739kv and nothing
# else, needs no package of the server, and keeps its own settings. Configures
# only: the library is the same one that other tests build.
# client_only_test.sh SOURCE_DIR CMAKE C_COMPILER CXX_COMPILER
set -eu
source=$1 cmake=$2 cc=$3 cxx=$4
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

cat > "$dir/CMakeLists.txt" << END
cmake_minimum_required(VERSION 4.4)
project(user C)
file(WRITE \${CMAKE_BINARY_DIR}/main.c "int main(void) { return 0; }")
foreach(package RocksDB Boost yaml-cpp CLI11 nlohmann_json GTest benchmark)
  set(CMAKE_DISABLE_FIND_PACKAGE_\${package} ON)
endforeach()
include(FetchContent)
FetchContent_Declare(kv739 SOURCE_DIR $source)
FetchContent_MakeAvailable(kv739)
add_executable(user \${CMAKE_BINARY_DIR}/main.c)
target_link_libraries(user PRIVATE kv739::739kv)
foreach(target kv739d kv739 kv739_server kv739_raft example_c)
  if(TARGET \${target})
    message(FATAL_ERROR "there is a target \${target}")
  endif()
endforeach()
foreach(property COMPILE_OPTIONS LINK_OPTIONS)
  foreach(where . $source)
    get_directory_property(options DIRECTORY \${where} \${property})
    if(options)
      message(FATAL_ERROR "\${property} of \${where}: \${options}")
    endif()
  endforeach()
endforeach()
foreach(variable CMAKE_CXX_COMPILER_LAUNCHER CMAKE_CXX_STANDARD)
  if(DEFINED \${variable})
    message(FATAL_ERROR "\${variable} is \${\${variable}}")
  endif()
endforeach()
END
"$cmake" -S "$dir" -B "$dir/build" -DCMAKE_C_COMPILER="$cc" -DCMAKE_CXX_COMPILER="$cxx" \
  > "$dir/log" 2>&1 || { cat "$dir/log" >&2; exit 1; }
# It is not installed with a project that did not ask for it.
if grep -rq lib739kv "$dir"/build/_deps/kv739-build/client/cmake_install.cmake; then
  echo 'the library is installed with the project' >&2
  exit 1
fi
