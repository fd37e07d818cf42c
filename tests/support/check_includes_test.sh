#!/usr/bin/env bash
# Plants one line at a time in a small tree that has the real table of directories:
# check_includes.sh must report the forbidden ones and accept the others.
set -euo pipefail
support=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
table=$tree/tests/support/includes.txt
mkdir -p "${table%/*}"
cp "$support/includes.txt" "$table"

fail() {
  printf '%s\n' "$1"
  exit 1
}
check() {  # FILE LINE [OPTION]
  rm -rf "${tree:?}"/{proto,raft,kv,server,client}
  mkdir -p "$tree/${1%/*}"
  printf '// a line\n%s\n' "$2" >"$tree/$1"
  "$support/check_includes.sh" "${@:3}" "$tree"
}
rejects() {  # FILE LINE MESSAGE
  local output
  if output=$(check "$1" "$2"); then fail "not noticed in $1: $2"; fi
  [[ $output == *"$3"* ]] || fail "expected '$3', got: $output"
}
fails() { rejects "$1" "  #  include $2  // why" "$1:2: must not include ${2:1:-1}"; }
passes() { check "$1" "#include $2" || fail "wrongly rejected in $1: $2"; }

# The order of the rows.
fails raft/a.h '"kv/base/types.h"'
fails kv/cluster/a.cc '"kv/apply/state_machine.h"'
fails kv/survey/a.cc '"server/base/clock.h"'
fails kv/survey/a.cc '"kv739/version.h"'
fails server/peer/a.cc '"server/host/host.h"'
fails server/rpc/a.cc '"client/runtime/client.h"'
fails server/rpc/a.cc '"lib739kv.h"'
fails client/command/bench/a.cc '"client/command/shell.h"'
fails server/redis/commands/a.cc '"server/redis/execution/executor.h"'
fails server/redis/execution/a.cc '"server/frontend/redis/session.h"'
passes raft/a.cc '"raft/b.h"'
passes kv/format/a.cc '"kv/request/request.h"'
passes server/host/a.cc '"server/peer/transport.h"'
passes server/a.cc '"kv739/version.h"'
passes server/request/a.cc '"client/runtime/client.h"'

# Paths that are not in the table.
rejects server/attic/a.cc '' 'server/attic/ is not in the table'
fails server/a.cc '"server/attic/a.h"'
fails server/a.cc '"tests/support/process/ports.h"'
fails server/peer/a.cc '"../host/host.h"'

# Limits: only, as, not, also.
fails client/a.cc '"server/host/host.h"'
fails client/a.cc '"kv/apply/state_machine.h"'
fails client/a.cc '"raft/core.h"'
fails client/a.cc '"raft/v1/raft.grpc.pb.h"'
fails client/admin/a.cc '"server/base/clock.h"'
fails client/command/a.cc '"server/node/node.h"'
fails server/a.cc '"client/lib739kv.h"'
fails server/frontend/native/a.cc '"client/admin/a.h"'
fails server/frontend/http/a.cc '"client/runtime/client.h"'
fails server/frontend/http/a.cc '"server/host/host.h"'
fails server/replica/move/a.cc '"server/replica/replica.h"'
passes client/a.cc '"raft/types.h"'
passes client/command/a.cc '"kv/cluster/ring.h"'
passes server/frontend/http/a.cc '"client/admin/a.h"'
passes server/replica/a.cc '"server/replica/move/a.h"'

# Libraries.
fails raft/a.cc '<thread>'
fails raft/a.cc '<chrono>'
fails raft/a.cc '"raft/v1/raft.pb.h"'
fails kv/request/a.cc '<grpcpp/grpcpp.h>'
fails kv/survey/a.cc '"kv739/v1/kv.pb.h"'
fails kv/net/a.cc '<boost/asio.hpp>'
fails kv/store/a.cc '"rocksdb/utilities/transaction.h"'
fails client/a.cc '"rocksdb/db.h"'
fails server/frontend/http/a.cc '<google/protobuf/message.h>'
fails server/log/a.h '"absl/log/log.h"'
passes raft/a.cc '"absl/status/status.h"'
passes kv/store/a.cc '"rocksdb/db.h"'
passes server/rpc/a.h '"raft/v1/raft.grpc.pb.h"'
passes server/log/logging.cc '<grpc/support/log.h>'
rejects client/a.cc 'grpc::CreateChannel(a, b);' 'client/a.cc:2: open gRPC channels with'

[[ $(check server/host/a.cc '#include "server/peer/b.h"' --graph) == *'server/peer/ (1)'* ]] ||
  fail 'the graph lacks an arrow'
sed -i '/^| .server\/wal\/. /p' "$table"
rejects raft/a.cc '' 'server/wal/ is listed twice'
rm -r "$tree/raft"
if "$support/check_includes.sh" "$tree" 2>/dev/null; then fail 'an empty tree passed'; fi
echo ok
