#!/usr/bin/env bash
# check_includes.sh [ROOT]: which folder may include which. Prints every line
# that breaks a rule and exits 1; exits 2 when there is nothing to check.
#
#   raft  <-  kv  <-  server        client: proto and the ring's headers of kv
#
# server/gateway and server/forward are clients of the cluster that run in the
# server.
set -euo pipefail
cd "${1:-.}"
shopt -s globstar nullglob

# Folders of ours and generated headers, as they begin an include.
readonly ours='^(raft|kv|server|client|tests|kv739|lib739kv)(/|[._])'
broken=0

# check FOLDER ALLOWED FORBIDDEN [EXCEPT]: in FOLDER's sources, includes of ours
# must match ALLOWED, and none at all may match FORBIDDEN. Those below EXCEPT have
# a rule of their own.
check() {
  local folder=$1 allowed=$2 forbidden=$3 except=${4:-none} files number path file
  files=("$folder"/**/*.h "$folder"/**/*.cc "$folder"/**/*.c)
  ((${#files[@]})) || { printf 'no sources in %s/%s\n' "$PWD" "$folder" >&2; exit 2; }
  while IFS=: read -r file number path; do
    [[ $file != "$except"/* ]] || continue
    [[ $file == server/forward/* && $path == client/* ]] && continue
    if [[ $path =~ $ours && ! $path =~ $allowed ]] || [[ $path =~ $forbidden ]]; then
      printf '%s:%s: %s must not include %s\n' "$file" "$number" "$folder" "$path"
      broken=1
    fi
  done < <(grep -HnE '^[[:space:]]*#[[:space:]]*include' "${files[@]}" |
    sed -E 's/^([^:]*:[0-9]+:)[[:space:]]*#[[:space:]]*include[[:space:]]*["<]([^">]*)[">].*/\1\2/')
}

readonly rpc='^(grpc|grpcpp|google/protobuf)/|\.pb\.h$'
readonly clock_or_thread='^(thread|chrono|mutex|shared_mutex|condition_variable|future|ctime|time\.h|pthread\.h)$'
check raft '^raft/[^v]' "$rpc|^rocksdb/|$clock_or_thread|^(fstream|filesystem|unistd\.h|fcntl\.h|sys/.*)\$|^raft/v1/"
# Who builds the client alone has no Boost.
check kv '^(raft/[^v]|kv/)' "$rpc|^raft/v1/|^boost/"
check server '^(raft|kv|server)/|^kv739/' '^rocksdb/utilities/transaction' server/gateway
if [[ -d server/gateway ]]; then
  check server/gateway \
    '^server/(base|http|metrics|replica|gateway)/|^kv/(base|cluster|net)/|^client/(lib739kv\.h|api/(embedded|on_behalf)\.h|command/report/)' \
    "$rpc|^rocksdb/"
fi
check client '^(client|kv739)/|^lib739kv|^kv739\.hpp$|^kv/(cluster|net)/|^kv/base/(types|edit_distance|help_layout|thread)\.h$|^raft/(types|planted)\.h$' '^rocksdb/|^raft/v1/|^boost/'

# Whoever logs past the logger writes lines without its level, format and node.
if grep -rnE '^[[:space:]]*#[[:space:]]*include[[:space:]]*[<"](spdlog|absl/log)/' \
  --include='*.h' --include='*.cc' raft kv server client | grep -v '^server/log/logging\.cc:'; then
  printf 'only server/log/logging.cc may include this\n'
  broken=1
fi
# A channel that is opened in another way needs DNS for names in /etc/hosts.
if grep -rnE 'Create(Custom)?Channel\(' --include='*.h' --include='*.cc' server client; then
  printf 'open gRPC channels with OpenChannel of proto/grpc_channel.h\n'
  broken=1
fi
exit "$broken"
