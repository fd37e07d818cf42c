# shellcheck shell=bash
# tests/support/fixture.py for the shell benchmarks. Source it in the repository's root.
pids=() metrics_ports=() fixture=''

# start_servers BUILD CLUSTER_FILE [OPTION...]: writes the file, and sets pids and metrics_ports.
start_servers() {
  coproc { exec tests/support/fixture.py --build "$1" --config "$2" \
    ${KV739_SETTINGS:+--settings "$KV739_SETTINGS"} "${@:3}"; }
  fixture=$!
  { read -ra pids; read -ra metrics_ports; } <&"${COPROC[0]}"
}

# Stops the fixture, or else the servers of another system in pids.
stop_servers() {
  if [[ $fixture ]]; then
    { kill "$fixture"; wait "$fixture"; } 2>/dev/null || true
  elif ((${#pids[@]})); then
    { kill -9 "${pids[@]}"; wait "${pids[@]}"; } 2>/dev/null || true
  fi
  pids=() fixture=''
}

# ask PORT TEXT: prints the response of a server on this host.
ask() { { printf '%b' "$2" >&3 && cat <&3; } 3<>"/dev/tcp/127.0.0.1/$1"; }

scrape_servers() {
  local port
  for port in "${metrics_ports[@]}"; do ask "$port" 'GET /metrics HTTP/1.0\r\n\r\n'; done
}
