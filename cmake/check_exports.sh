#!/usr/bin/env bash
# check_exports.sh BINARY...: checks that the binaries export only lib739kv's C interface. Any other
# symbol could replace a system library's copy (see program.map). Prints each one, and exits with
# status 1.
set -euo pipefail
export LC_ALL=C
failed=0
for binary in "$@"; do
  # A copy relocation moves a library's variable, with all of its names, into the program.
  readelf --wide --relocs --dyn-syms "$binary" | awk -v binary="$binary" '
    $3 ~ /^R_.*_COPY$/ { copied[$1] }
    $1 ~ /^[0-9]+:$/ && $5 != "LOCAL" && $7 != "UND" && $8 !~ /^(kv739_|LIB739KV_)/ { address[$8] = $2 }
    END {
      for (name in address) {
        if (!(address[name] in copied)) { printf "%s: exports %s\n", binary, name; found = 1 }
      }
      exit found
    }' || failed=1
done
exit "$failed"
