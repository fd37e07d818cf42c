#!/usr/bin/env bash
# check_includes.sh [--graph] [ROOT]: enforces the table of source directories in
# tests/support/includes.txt, which also explains its columns. Prints every line that
# breaks a rule and exits with status 1, or with 2 if there is nothing to check.
# --graph also prints which directory includes which, and how often.
set -euo pipefail
graph=0
if [[ ${1:-} == --graph ]]; then
  graph=1
  shift
fi
cd "${1:-.}"
readonly TABLE=tests/support/includes.txt

mapfile -t sources < <(find proto raft kv server client -not -path '*/examples/*' \
  \( -name '*.h' -o -name '*.hpp' -o -name '*.cc' -o -name '*.c' \) 2>/dev/null | sort)
((${#sources[@]})) || { printf 'no sources in %s\n' "$PWD" >&2; exit 2; }

awk -v table="$TABLE" -v graph="$graph" '
  function directory(path) { sub(/[^\/]*$/, "", path); return path }
  # A file has a row of its own, or that of its directory; 0 if it has neither.
  function row_of(path) {
    if (path in row) return row[path]
    return directory(path) in row ? row[directory(path)] : 0
  }
  function report(text) { printf "%s:%d: %s\n", FILENAME, FNR, text; broken = 1 }

  # The third-party library that a header belongs to, if the table restricts it.
  function library_of(path) {
    if (path ~ /^(grpc|grpcpp|google\/protobuf|proto)\/|\.pb\.h$/) return "gRPC"
    if (path ~ /^rocksdb\/utilities\/transaction/) return "RocksDB transactions"
    if (path ~ /^rocksdb\//) return "RocksDB"
    if (path ~ /^boost\//) return "Boost"
    if (path ~ /^absl\/log\//) return "Abseil logging"
    return ""
  }
  function is_system(path) {
    return path ~ /^(thread|mutex|shared_mutex|condition_variable|future|pthread\.h)$/ ||
           path ~ /^(chrono|ctime|time\.h|fstream|filesystem|unistd\.h|fcntl\.h|sys\/.*)$/
  }

  # "only", "not" or "also" for the longest path in the limits of row `from` that
  # `path` starts with. "not" too if the row has an "only" list and nothing matches.
  function limit_of(from, path,    parts, count, i, word, found, longest) {
    count = split(limits[from], parts, "`")
    for (i = 1; i < count; i += 2) {
      if (match(parts[i], /only|not|also|as/)) word = substr(parts[i], RSTART, RLENGTH)
      if (word == "as") return limit_of(row[parts[i + 1]], path)
      if (word == "only" && !longest) found = "not"
      if (index(path, parts[i + 1]) == 1 && length(parts[i + 1]) > longest) {
        longest = length(parts[i + 1])
        found = word
      }
    }
    return found
  }

  # Why row `from` must not include `path`; empty if it may.
  function objection(from, path,    library, limit, to) {
    if (path ~ /(^|\/)\.\.?\//) return "write the path from the top directory"
    library = library_of(path)
    if (library != "" && !index(libraries[from], library)) return "its row does not list " library
    if (libraries[from] ~ /no system/ && is_system(path)) return "its row allows no system headers"
    if (path ~ /^(lib739kv[a-z_]*\.h|kv739\.hpp)$/) path = "client/" path
    if (path == "kv739/version.h") path = "cmake/include/" path
    if (path !~ /^(proto|raft|kv|server|client|cmake|tests)\//) return ""
    to = row_of(path)
    if (to == from) return ""
    limit = limit_of(from, path)
    if (limit == "not") return "the limits in its row exclude it"
    if (path ~ /\.pb\.h$/) return ""
    if (!to) return "that directory is not in the table"
    ++arrows[from, to]
    return to > from && limit != "also" ? "that directory is lower in the table" : ""
  }

  FILENAME == table {
    if (!/^\| `/) next
    split($0, cells, "|")
    count = split(cells[2], paths, "`")
    name[++rows] = paths[2]
    for (i = 2; i < count; i += 2) {
      if (paths[i] in row) report(paths[i] " is listed twice")
      row[paths[i]] = rows
    }
    limits[rows] = cells[4]
    libraries[rows] = cells[5]
    next
  }
  FNR == 1 && !(own = row_of(FILENAME)) { report(directory(FILENAME) " is not in the table") }
  own && /^[ \t]*#[ \t]*include[ \t]*["<]/ {
    split($0, quoted, /["<>]/)
    why = objection(own, quoted[2])
    if (why != "") report("must not include " quoted[2] ": " why)
  }
  # A channel that is opened in another way needs DNS for names in /etc/hosts.
  /Create(Custom)?Channel\(/ && FILENAME !~ /^proto\// {
    report("open gRPC channels with OpenChannel of proto/grpc_channel.h")
  }
  END {
    for (i = 1; graph && i <= rows; ++i) {
      line = ""
      for (j = 1; j <= rows; ++j) if ((i, j) in arrows) line = line " " name[j] " (" arrows[i, j] ")"
      printf "%-26s%s\n", name[i], line == "" ? " -" : line
    }
    if (broken) printf "The rules are in %s.\n", table
    exit broken
  }' "$TABLE" "${sources[@]}"
