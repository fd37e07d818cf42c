# shellcheck shell=bash
# try-system: kv739 on a bare Debian 13. Part of ./run. Each step needs the tree of `up`.

readonly SYSTEM_TREE=$STATE/systems/trixie SYSTEM_STEPS=(up test mixed packages)

# Only the installation has the host's network, so no port of the host is needed.
# The scripts of its packages must not see the host's processes.
in_tree() {
  as_root unshare --pid --fork --kill-child --mount-proc cmake/debian_tree.sh run "$SYSTEM_TREE" "$@"
}
in_tree_offline() {
  as_root unshare --net --pid --fork --kill-child --mount-proc sh -c 'ip link set lo up && "$@"' - \
    cmake/debian_tree.sh run "$SYSTEM_TREE" bash -exc "$1"
}

command_try_system() {
  local step
  (($#)) || set -- "${SYSTEM_STEPS[@]}"
  install_packages try_package
  for step in "$@"; do
    [[ $step == up || -d $SYSTEM_TREE ]] || usage_error "try-system $step comes after try-system up"
    case $step in
      up)
        as_root cmake/debian_tree.sh make "$SYSTEM_TREE" trixie
        in_tree ./run install build clients
        # shellcheck disable=SC2016  # for the inner shell
        in_tree_offline './run up
          build/release/client/command/kv739 -c config/local.conf put greeting hello
          [[ $(curl -s localhost:8080/v1/kv/greeting) == hello && $(redis-cli get greeting) == hello ]]
          ./run down'
        ;;
      test)
        in_tree ./run install test
        in_tree_offline './run test'
        ;;
      mixed)
        command_build release kv739d kv739 kv739-backup
        as_root python3 -B tests/integration/deployment/mixed_systems.py "$SYSTEM_TREE"
        ;;
      packages)
        in_tree sh -ec './run package; ./run wheel; ./run try-package'
        in_tree_offline './run test -R pip_source_test'
        ;;
      *) usage_error "no such step: $step (${SYSTEM_STEPS[*]})" ;;
    esac
  done
}
