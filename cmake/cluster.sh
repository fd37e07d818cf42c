# shellcheck shell=bash
# A cluster on this host: up, down, status, clean. Part of ./run. One cluster
# runs at a time; .local/run/ holds its process id and its cluster file,
# .local/data its data, .local/log/kv739d.log what the servers say.

readonly RUN_DIR=$STATE/run
readonly SERVER=$PWD/$BUILD/server/kv739d
readonly COMMAND=$PWD/$BUILD/client/command/kv739
readonly USER_NAME=operator  # who the certificate of the command is for
# Not resp= in the cluster file, which programs of earlier versions cannot read.
readonly REDIS_SETTINGS='redis: {enabled: true, sentinel: true}'
readonly UP_TIMEOUT_S=60
readonly DOWN_TIMEOUT_S=60

# Prints the process id of the running cluster; fails when there is none. A
# process id that now belongs to another program does not count.
cluster_pid() {
  local pid
  pid=$(cat "$RUN_DIR/kv739d.pid" 2>/dev/null) || return 1
  [[ $(readlink "/proc/$pid/exe" 2>/dev/null) == */kv739d* ]] || return 1
  printf '%s' "$pid"
}

cluster_file() { cat "$RUN_DIR/cluster_file"; }

# Each cluster file has data of its own; they are clusters of their own.
data_root() {
  local name=${1##*/}
  name=${name%.conf}
  if [[ $name == local ]]; then printf '%s' "$STATE/data"; else printf '%s' "$STATE/data-$name"; fi
}

# With TLS: certificates are made once, and found by the command afterwards.
readonly TLS_DIR=$STATE/tls

use_tls() {
  unset KV739_TOKEN KV739_TLS KV739_REVOKED  # of some other cluster
  export KV739_CA=$TLS_DIR/ca.crt KV739_CERT=$TLS_DIR/$USER_NAME.crt KV739_KEY=$TLS_DIR/$USER_NAME.key
}

make_tls() {
  local file=$1 hosts
  [[ -e $TLS_DIR/ca.crt ]] || "$COMMAND" cert ca --dir "$TLS_DIR"
  [[ -e $TLS_DIR/$USER_NAME.crt ]] ||
    "$COMMAND" cert user "$USER_NAME" --role admin --dir "$TLS_DIR"
  if [[ ! -e $TLS_DIR/localhost.crt ]]; then
    mapfile -t hosts < <(sed -E 's/#.*//; /^[[:space:]]*$/d; /^[a-z_]+=/d; s/:[0-9]+.*//; s/[][]//g' "$file" | sort -u)
    "$COMMAND" cert server localhost 127.0.0.1 ::1 "${hosts[@]}" --dir "$TLS_DIR"
  fi
  cat >"$TLS_DIR/settings.yaml" <<YAML
$REDIS_SETTINGS
tls:
  mode: require
  ca: $TLS_DIR/ca.crt
  certificate: $TLS_DIR/localhost.crt
  key: $TLS_DIR/localhost.key
  revoked: $TLS_DIR/revoked.crl
YAML
}

command_up() {
  local file pid tls=0
  if [[ ${1:-} == --tls ]]; then
    tls=1
    shift
  fi
  (($# <= 1)) || usage_error "up takes at most one cluster file"
  file=$(realpath -- "${1:-config/local.conf}")
  [[ -r $file ]] || die "cannot read the cluster file $file"
  if pid=$(cluster_pid); then
    say "already running: $(cluster_file), process $pid"
    [[ $(cluster_file) == "$file" ]] || die "another cluster is running; stop it first with ./run down"
    [[ $tls == 0 || -e $RUN_DIR/tls ]] || die "the cluster is running without TLS; stop it first with ./run down"
    [[ ! -e $RUN_DIR/tls ]] || use_tls
    print_cluster "$file"
    return
  fi
  install_packages build
  [[ -x $SERVER ]] || expect 'the first build' 28
  (install_packages clients) || say "the cluster does not need these; continuing"
  build release kv739d kv739 739kv
  rm -f "$RUN_DIR/tls"
  if ((tls)); then
    make_tls "$file"
    use_tls
    mkdir -p "$RUN_DIR"
    touch "$RUN_DIR/tls"
  fi
  start_cluster "$file"
  say_elapsed 'the cluster is ready'
  print_cluster "$file"
  build release kv739-backup # only backups need it, so the cluster does not wait
}

start_cluster() {
  local file=$1 log=$STATE/log/kv739d.log server asker ended status=0
  local settings=$RUN_DIR/settings.yaml
  mkdir -p "$RUN_DIR" "$STATE/log"
  printf '%s\n' "$REDIS_SETTINGS" >"$settings"
  [[ ! -e $RUN_DIR/tls ]] || settings=$TLS_DIR/settings.yaml
  say "starting the servers of $file"
  # A session of its own, so that Ctrl-C in this terminal does not reach it.
  setsid "$SERVER" -c "$file" --data-root "$(data_root "$file")" --settings "$settings" </dev/null >"$log" 2>&1 &
  server=$!
  printf '%s\n' "$server" >"$RUN_DIR/kv739d.pid"
  printf '%s\n' "$file" >"$RUN_DIR/cluster_file"
  "$COMMAND" -c "$file" --timeout $((UP_TIMEOUT_S * 1000)) status --wait >"$STATE/log/up.log" 2>&1 &
  asker=$!
  wait -n -p ended "$server" "$asker" || status=$?
  if [[ $ended == "$asker" ]] && ((status == 0)); then
    disown "$server"
    return
  fi
  if [[ $ended == "$server" ]]; then
    kill "$asker" 2>/dev/null || true
    rm -f "$RUN_DIR/kv739d.pid"
    say "the servers exited with status $status; last lines of $log:"
  else
    cat "$STATE/log/up.log" >&2
    say "a group still has no leader after $UP_TIMEOUT_S s; the servers keep running (stop them with ./run down); last lines of $log:"
    disown "$server"
  fi
  tail -n 20 "$log" >&2
  exit 1
}

# The console of the first server in the cluster file. Every server has one.
console_url() {
  local server scheme=http port=8080
  server=$(sed 's/#.*//' "$1" | tr , '\n' | awk '$1 ~ /:[0-9]+$/ && !found++ { $1 = $1; print }')
  [[ ! -e $RUN_DIR/tls ]] || scheme=https
  if [[ $server =~ \ http=([0-9]+) ]]; then port=${BASH_REMATCH[1]}; fi
  server=${server%% *}
  printf '%s://%s:%s/' "$scheme" "${server%:*}" "$port"
}

# From the log, because a server whose port is taken runs without it.
redis_command() {
  local port
  port=$(sed -n 's/.*Redis clients: redis-cli -p \([0-9]*\).*/\1/p' "$STATE/log/kv739d.log" | sort -n | sed -n 1p)
  [[ -n $port ]] || return 0
  printf '  redis-cli -p %s' "$port"
  [[ ! -e $RUN_DIR/tls ]] ||
    printf ' --tls --cacert %s --cert %s --key %s' "$KV739_CA" "$KV739_CERT" "$KV739_KEY"
  printf ' get greeting\n'
}

print_cluster() {
  local file=$1
  printf 'Console: %s\n\n' "$(console_url "$file")"
  "$COMMAND" -c "$file" status || true
  printf '\nServers:\n'
  "$COMMAND" -c "$file" server list
  printf '\nLog: %s\nData: %s\n\nTry:\n' "$STATE/log/kv739d.log" "$(data_root "$file")"
  local try="${COMMAND#"$PWD"/}"
  [[ $file == "$PWD/config/local.conf" ]] && try+=' -c config/local.conf' || try+=" -c $file"
  [[ ! -e $RUN_DIR/tls ]] ||
    printf '  export KV739_CA=%s KV739_CERT=%s KV739_KEY=%s\n' "$KV739_CA" "$KV739_CERT" "$KV739_KEY"
  printf '  %s put greeting hello\n  %s get greeting\n  %s status\n' "$try" "$try" "$try"
  redis_command
  printf '\nStop: ./run down\n'
}

command_down() {
  local pid
  if ! pid=$(cluster_pid); then
    say "no cluster is running in this checkout"
    return
  fi
  say "stopping $(cluster_file), process $pid"
  kill -TERM "$pid"
  if ! timeout "$DOWN_TIMEOUT_S" tail --pid="$pid" -s 0.1 -f /dev/null; then
    tail -n 20 "$STATE/log/kv739d.log" >&2
    die "process $pid did not exit within $DOWN_TIMEOUT_S s"
  fi
  rm -f "$RUN_DIR/kv739d.pid"
  say "stopped; the data is kept in $(data_root "$(cluster_file)")"
}

command_status() {
  cluster_pid >/dev/null || { say "no cluster is running in this checkout; start one with ./run up"; exit 3; }
  [[ ! -e $RUN_DIR/tls ]] || use_tls
  "$COMMAND" -c "$(cluster_file)" status "$@"
}

command_clean() {
  ! cluster_pid >/dev/null || die "a cluster is running; stop it first with ./run down"
  local answer directories=()
  mapfile -t directories < <(compgen -G "$STATE/data*"; compgen -G "$STATE/log"; compgen -G "$STATE/run"; compgen -G "$STATE/tls")
  if ((${#directories[@]} == 0)); then
    say "nothing to remove"
    return
  fi
  if [[ ${1:-} != --yes ]]; then
    [[ -t 0 ]] || die "this would remove ${directories[*]}; confirm with --yes"
    read -r -p "Remove ${directories[*]}? [y/N] " answer
    [[ $answer == [yY]* ]] || die "nothing removed"
  fi
  rm -rf -- "${directories[@]}"
  say "removed ${directories[*]}"
}
