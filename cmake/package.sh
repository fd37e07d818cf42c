# shellcheck shell=bash
# package: Debian packages of this commit. Part of ./run.

readonly PACKAGE_BUILD=build/package

command_package() {
  local log=$STATE/log/package.log
  (($# == 0)) || usage_error "package takes no arguments"
  install_packages build production package
  rm -f "$PACKAGE_BUILD"/*.deb
  build package
  (cd "$PACKAGE_BUILD" && cpack) >"$log" 2>&1 ||
    { tail -n 20 "$log" >&2; die "cpack failed (all of it: $log)"; }
  if command -v lintian >/dev/null; then
    lintian --allow-root --fail-on error,warning "$PACKAGE_BUILD"/*.deb ||
      die "lintian found something"
  fi
  ls "$PACKAGE_BUILD"/*.deb
}
