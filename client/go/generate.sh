#!/usr/bin/env bash
# Regenerates the package kv739v1 from proto/kv739/v1. It needs go and protoc.
# After `./run install test`, it uses the Go and the libraries that the tests use.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
state=$(realpath -m ../../.local)
if [[ -f $state/go/go.work ]]; then export PATH=$state/tools:$PATH GOWORK=$state/go/go.work; fi
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

go build -o "$scratch" google.golang.org/protobuf/cmd/protoc-gen-go
module=$(sed -n 's/^module //p' go.mod)
protoc -I ../../proto --plugin="$scratch/protoc-gen-go" --go_out=. --go_opt="module=$module" \
  --go_opt=Mkv739/v1/{kv,cluster}.proto="$module/kv739v1" kv739/v1/{kv,cluster}.proto
