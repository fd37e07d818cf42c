# shellcheck shell=bash
# wheel, test-python: the Python module. Part of ./run.

command_wheel() {
  (($# == 0)) || usage_error "wheel takes no arguments"
  install_packages build wheel
  rm -f build/wheel/*.whl
  CMAKE_BUILD_PARALLEL_LEVEL=$JOBS python3 -B client/python/backend/kv739_backend.py build/wheel ||
    die "building the wheel failed"
}

command_test_python() {
  (($# <= 1)) || usage_error "test-python takes one interpreter"
  local python=$STATE/python/bin/python
  if (($#)); then
    python=$(type -P "$1") || usage_error "no such interpreter: $1"
    python=$(realpath --no-symlinks "$python")
  elif command -v micromamba >/dev/null; then
    conda_create python python  # each time, so that it follows conda-forge
  else
    say "test-python: skipped, because micromamba is not on PATH and no interpreter was named"
    return
  fi
  install_packages build test
  build release binding_tests
  say "testing the module with $("$python" --version)"
  KV739_PYTHON=$python run_tests --tests-regex '^python_client_test$'
}
