#!/usr/bin/env bash
# kv739.hpp under every warning that its users may have as an error: with the
# build's compiler and gcc, in C++17 and C++23, and without exceptions.
# cpp_header_test.sh C++_COMPILER
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
readonly options=(-fsyntax-only -Iclient -Wall -Wextra -Wpedantic -Wshadow -Wconversion
  -Wsign-conversion -Wold-style-cast -Wnon-virtual-dtor -Wunused -Werror)

for compiler in "$1" g++; do
  for standard in 17 23; do
    "$compiler" "-std=c++$standard" "${options[@]}" client/examples/example_hpp.cc
  done
  "$compiler" -std=c++17 "${options[@]}" -fno-exceptions -fno-rtti -x c++ - <<'END'
#include <kv739.hpp>
int main() {
  kv739::Result<kv739::Client> client = kv739::Client::Open("cluster.conf");
  if (!client.ok()) return client.error().code();
  const auto done = [](const kv739::Result<kv739::Answer>&) {};
  kv739_scan_cursor cursor = {};
  const auto compute = [](const auto&, kv739::Transaction&) {};
  return client.value().TryTransact({"a"}, compute).ok() &&
         client.value().Submit(kv739::Transaction(), [](const auto&) {}).ok() &&
         kv739::Lock::TryAcquire(client.value(), "a").ok() &&
         client.value().Try(kv739::Operation::Get("a")).ok() &&
         client.value().Submit(kv739::Operation::Get("a"), done).ok() &&
         client.value().ScanPage("a", cursor).ok();
}
END
done
