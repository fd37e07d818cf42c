# shellcheck shell=bash
# install_packages SET...: makes sure that the packages of the sets are there.
# Part of ./run. Asks dpkg first, so that a machine that has everything needs
# neither network nor root. Why each package: docs/internals/dependencies.md.

# What a build needs: Debian's package, then the program or pkg-config module that shows
# on any system that it is there. CMake finds the others, or does without them.
readonly BUILD_NEEDS='ninja-build:ninja g++:g++ clang-22:clang++-22 git:git pkg-config:pkg-config
  protobuf-compiler:protoc protobuf-compiler-grpc:grpc_cpp_plugin libgrpc++-dev:grpc++
  libprotobuf-dev:protobuf libabsl-dev:absl_base libssl-dev:libssl librocksdb-dev:rocksdb
  zlib1g-dev:zlib prometheus-cpp-dev:prometheus-cpp-core libcli11-dev:CLI11 libyaml-cpp-dev:yaml-cpp
  nlohmann-json3-dev:nlohmann_json libxxhash-dev:libxxhash libzstd-dev:libzstd libedit-dev:libedit
  libhiredis-dev:hiredis liblua5.1-0-dev:lua5.1 lua-cjson-dev:lua5.1-cjson lua-bitop-dev:lua5.1-bitop
  libseccomp-dev:libseccomp libcurl4-openssl-dev:libcurl libgtest-dev:gtest libgmock-dev:gmock
  libbenchmark-dev:benchmark libboost-dev libjemalloc-dev ccache lld'

# Every name must exist on all the systems of has_known_packages.
declare -Ar PACKAGES=(
  [build]=$(sed 's/:[^ ]*//g' <<<"$BUILD_NEEDS")
  [clients]='curl redis-tools'  # for the first steps in the README
  # And the tools and Go's packages, which are unpacked below.
  [test]='curl dpkg-dev python3-grpcio python3-protobuf python3-venv etcd-client redis-tools
    default-jdk-headless protobuf-compiler-grpc-java-plugin libgrpc-java libprotobuf-java
    libnetty-java libperfmark-java libguava-java libgeronimo-annotation-1.3-spec-java
    iproute2 python3-redis python3-rq python3-yaml python3-cryptography e2fsprogs
    xfsprogs btrfs-progs'
  # The console's test clicks in it; without it that test is skipped.
  [browser]='chromium chromium-driver libnss3-tools'
  # For the console's long test; and firefox-esr, which only Debian has, and geckodriver, from conda-forge.
  [firefox]='libnss3-tools'
  # For the long tests of Redis clients; and the npm packages that are installed below.
  [redis_clients]='python3-django-redis python3-limits ruby-redis ruby-activesupport php-cli php-redis
    ruby-sidekiq python3-celery python3-rq php-illuminate-queue php-illuminate-redis
    php-illuminate-events php-symfony-lock php-symfony-cache php-symfony-messenger
    php-symfony-redis-messenger golang-go golang-gopkg-redis.v5-dev'
  # For the long tests of the Helm chart; and the programs of conda-forge below.
  [kubernetes]='iproute2 python3-yaml'
  # For the long test of the container image; and docker-compose, from conda-forge.
  [image]='podman debootstrap'
  # For the long test of the units under systemd.
  [systemd]='qemu-system-x86 systemd cpio'
  [bench]='python3 valgrind'
  # For the benchmarks beside other systems; and Valkey, from conda-forge.
  [compare]='python3 python3-redis iproute2 e2fsprogs etcd-client redis-tools'
  [wheel]='python3 dpkg-dev binutils'
  [format]='clang-format'
  [tidy]='clang-tidy-22'
  # And staticcheck with Go, which are unpacked below.
  [lint]='shellcheck flake8 mypy eslint'
  [released]='python3 zstd'
  [abi]='abigail-tools'
  [production]='dpkg-dev binutils'
  [package]='fakeroot lintian'
  [try_package]='debootstrap iproute2 python3'
  [sanitize]='libclang-rt-22-dev llvm-22'  # llvm-symbolizer names the frames of a report
  [fuzz]='libclang-rt-22-dev llvm-22'
)

# The libraries that client/go imports, also indirectly: the module, then Debian's package.
readonly GO_LIBRARIES='google.golang.org/grpc:golang-google-grpc-dev
  google.golang.org/protobuf:golang-google-protobuf-dev
  google.golang.org/genproto/googleapis/rpc:golang-google-genproto-dev
  github.com/golang/protobuf:golang-github-golang-protobuf-1-5-dev
  github.com/zeebo/xxh3:golang-github-zeebo-xxh3-dev
  github.com/klauspost/cpuid/v2:golang-github-klauspost-cpuid-dev
  golang.org/x/net:golang-golang-x-net-dev golang.org/x/sys:golang-golang-x-sys-dev
  golang.org/x/text:golang-golang-x-text-dev'

# Debian 12, Debian 13, Ubuntu 24.04, and the systems that are built on them.
has_known_packages() {
  grep -qsE '^[A-Z]+_CODENAME="?(bookworm|trixie|noble)"?$' "$OS_RELEASE"
}

# On other systems nothing is installed, and a build ends at once if something is missing.
check_build_needs() {
  local need missing=()
  for need in $BUILD_NEEDS; do
    [[ $need != *:* ]] || command -v "${need#*:}" >/dev/null ||
      pkg-config --exists "${need#*:}" 2>/dev/null || missing+=("${need%:*}")
  done
  ((${#missing[@]} == 0)) || die "packages are installed only on Debian 12, Debian 13 and Ubuntu 24.04.
This system lacks what Debian calls: ${missing[*]}
Install these in the versions that cmake/Dependencies.cmake accepts. $USE_IMAGE"
}

# install_missing PACKAGE...
install_missing() {
  local package missing=()
  for package in "$@"; do
    [[ $(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null) == installed* ]] ||
      missing+=("$package")
  done
  if ((${#missing[@]})); then apt_install "${missing[@]}"; fi
}

install_packages() {
  local set wanted=()
  for set in "$@"; do
    [[ $set && ${PACKAGES[$set]:-} ]] || usage_error "no such set of packages: $set (${!PACKAGES[*]})"
    # shellcheck disable=SC2206  # words are what is wanted
    if [[ $set == build ]] && ! has_known_packages; then check_build_needs; else wanted+=(${PACKAGES[$set]}); fi
  done
  if [[ " $* " == *' build '* ]]; then require_gcc; require_cmake; fi
  if [[ " $* " =~ \ (test|redis_clients)\  ]]; then require_node; fi
  if ! has_known_packages; then
    ((${#wanted[@]} == 0)) || say "continuing without installing these, or their equivalents: ${wanted[*]}"
    return
  fi
  install_missing "${wanted[@]}"
  if [[ " $* " == *' test '* ]]; then
    unpack_tool "$(apt-cache pkgnames promtool | grep -x promtool || echo prometheus)" usr/bin/promtool
    unpack_tool nginx usr/sbin/nginx
    unpack_tool haproxy usr/sbin/haproxy
    unpack_tool etcd-server usr/bin/etcd
    # The package redis-server has only this link, and a service.
    command -v redis-server >/dev/null ||
      { mkdir -p "$STATE/tools" && ln -sf /usr/bin/redis-check-rdb "$STATE/tools/redis-server"; }
    conda_tool kubernetes-helm helm
    unpack_go
  fi
  if [[ " $* " == *' lint '* ]]; then unpack_go; unpack_staticcheck; fi
  if [[ " $* " == *' kubernetes '* ]]; then
    # The oldest version that pauses between the pods of an update.
    conda_tool kubernetes-client=1.34 kubectl
    conda_tool kubernetes-server=1.34 kube-scheduler kube-apiserver kube-controller-manager
  fi
  if [[ " $* " == *' firefox '* ]]; then
    if apt-cache pkgnames firefox-esr | grep -x firefox-esr >/dev/null; then install_missing firefox-esr; fi
    conda_tool geckodriver geckodriver
  fi
  if [[ " $* " == *' image '* ]]; then conda_tool docker-compose docker-compose; fi
  if [[ " $* " == *' compare '* ]]; then
    unpack_tool etcd-server usr/bin/etcd
    conda_tool valkey-server=9 valkey-server
    unpack_go
    unpack_etcd_client
  fi
  if [[ " $* " == *' redis_clients '* ]]; then install_npm_clients; fi
}

# conda_create NAME PACKAGE: a new environment in $STATE/NAME.
conda_create() {
  local log=$STATE/log/micromamba.log
  say "fetching $2 of conda-forge"
  mkdir -p "$STATE/log" "$STATE/tools"
  rm -rf "${STATE:?}/$1"
  micromamba create --yes --prefix "$STATE/$1" --override-channels -c conda-forge "$2" >"$log" 2>&1 ||
    { tail -n 20 "$log" >&2; die "micromamba failed (all of it: $log)"; }
}

# conda_tool PACKAGE PROGRAM...: for programs that Debian lacks. Without them, tests are skipped.
conda_tool() {
  local program
  if [[ -x $STATE/tools/$2 || ${KV739_NO_INSTALL:-} == 1 ]] || ! command -v micromamba >/dev/null; then
    return
  fi
  conda_create "conda/$2" "$1"
  for program in "${@:2}"; do ln -sf "../conda/$2/bin/$program" "$STATE/tools/"; done
}

install_npm_clients() {
  local wanted=tests/redis/clients/package.json target=$STATE/redis-clients log=$STATE/log/npm.log
  cmp -s "$wanted" "$target/installed.json" && return
  [[ ${KV739_NO_INSTALL:-} != 1 ]] || die "the npm packages of $wanted are missing"
  say "installing the npm packages of $wanted"
  mkdir -p "$target" "$STATE/log"
  cp "$wanted" "$target"
  npm install --prefix "$target" --ignore-scripts --no-package-lock --no-audit --no-fund \
    </dev/null >"$log" 2>&1 || { tail -n 20 "$log" >&2; die "npm failed (all of it: $log)"; }
  cp "$wanted" "$target/installed.json"
}

# as_root COMMAND...: with sudo when not root.
as_root() {
  if ((EUID == 0)); then
    "$@"
  elif command -v sudo >/dev/null; then
    sudo "$@"
  else
    die "this needs root and there is no sudo: $*"
  fi
}

# apt_get LOG ARGUMENT...: retries while another program holds one of apt's locks, as
# unattended upgrades do on a new machine. apt itself can wait only for the lock of dpkg.
apt_get() {
  local log=$1 minutes=30 deadline='' holder
  until as_root env DEBIAN_FRONTEND=noninteractive LC_ALL=C apt-get -qq -o Dpkg::Use-Pty=0 \
    -o Acquire::Retries=3 "${@:2}" </dev/null >"$log" 2>&1; do
    holder=$(grep -m 1 -oE 'Could not get lock .*|dpkg .* (was|is) locked by .*' "$log") || return 1
    [[ $deadline ]] || say "waiting for up to $minutes minutes: $holder"
    ((SECONDS < ${deadline:=$((SECONDS + minutes * 60))})) || return 1
    sleep 2
  done
}

apt_install() {
  local log=$STATE/log/apt.log
  local hint="install by hand: apt-get install --no-install-recommends $*"
  [[ ${KV739_NO_INSTALL:-} != 1 ]] || die "packages are missing; $hint"
  if ((EUID != 0)) && ! command -v sudo >/dev/null; then
    die "packages are missing, and there is neither root nor sudo; $hint"
  fi
  say "installing $# packages: $*"
  mkdir -p "$STATE/log"
  { apt_get "$log" update && apt_get "$log" install --no-install-recommends -y "$@"; } ||
    { tail -n 20 "$log" >&2; die "apt-get failed (all of it: $log); $hint"; }
}

# unpack_tool PACKAGE FILE: takes one program out of a package without installing
# it, and installs its libraries. These packages start services, Prometheus even on port 9090, which is our
# first server's metrics port.
unpack_tool() {
  local package=$1 file=$2 tool=${2##*/}
  command -v "$tool" >/dev/null && return
  [[ ${KV739_NO_INSTALL:-} != 1 ]] || die "$tool is missing (Debian package $package)"
  say "fetching $tool"
  local scratch log=$STATE/log/$tool.log
  mkdir -p "$STATE/log" "$STATE/tools"
  scratch=$(mktemp -d)
  (
    cd "$scratch" || exit
    apt-get -qq -o Acquire::Retries=3 download "$package" ||
      { apt_get "$STATE/log/apt.log" update && apt-get -qq -o Acquire::Retries=3 download "$package"; }
    dpkg-deb --fsys-tarfile "$package"_*.deb | tar -x "./$file" || exit
    # shellcheck disable=SC2046  # one word for each package
    install_missing $(dpkg-deb -f "$package"_*.deb Depends | grep -oP '(^|, )\Klib(?!js-)[^ ,]+')
    mv "$file" "$STATE/tools/"
  ) >"$log" 2>&1 || { tail -n 20 "$log" >&2; die "could not fetch $tool (all of it: $log)"; }
  rm -rf "$scratch"
}

# shellcheck disable=SC2016  # apt expands it
debian_mirror() { apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p; }

# unpack_debian13 DIRECTORY PACKAGE...: unpacks packages of Debian 13 from this system's mirror.
# It changes neither the system's packages nor its lists.
unpack_debian13() (
  local mirror scratch package
  [[ $(debian_mirror) ]] || apt_get "$STATE/log/apt.log" update
  mirror=$(debian_mirror)
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  mkdir -p "$1" "$scratch/lists/partial" && cd "$scratch" || exit
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
  local apt=(apt-get -qq -o Acquire::Retries=3 -o Acquire::Languages=none -o Dir::Etc::SourceParts=-
    -o "Dir::Etc::SourceList=$PWD/sources.list" -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD")
  "${apt[@]}" update && "${apt[@]}" download "${@:2}" || exit
  for package in *.deb; do dpkg-deb -x "$package" "$1" || exit; done
)

# unpack_go_packages NAME PACKAGE...
unpack_go_packages() {
  local log=$STATE/log/go.log
  say "fetching $1"
  mkdir -p "$STATE/log" "$STATE/tools"
  unpack_debian13 "$STATE/go" "${@:2}" >"$log" 2>&1 ||
    { tail -n 20 "$log" >&2; die "could not fetch $1 (all of it: $log)"; }
}

# Unpacks Debian 13's Go and GO_LIBRARIES into $STATE/go, and writes a workspace that uses them.
# Debian 12's Go is too old, and the packages' dependencies would multiply the download.
unpack_go() {
  local home=$STATE/go library module directory version packages=()
  if [[ -f $home/go.work || ${KV739_NO_INSTALL:-} == 1 ]] || ! grep -qsx ID=debian "$OS_RELEASE"; then
    return
  fi
  for library in $GO_LIBRARIES; do packages+=("${library#*:}"); done
  unpack_go_packages Go golang-1.24-{go,src} "${packages[@]}"
  ln -sf ../go/usr/lib/go-1.24/bin/{go,gofmt} "$STATE/tools/"
  printf 'module libraries\n\ngo 1.24.0\n' >"$home/go.mod"
  for library in $GO_LIBRARIES; do
    module=${library%:*} directory=./usr/share/gocode/src/${library%:*} version=v0.0.0
    [[ $module != */v2 ]] || version=v2.0.0
    # Their own requirements would have to be downloaded.
    printf 'module %s\n\ngo 1.21\n' "$module" >"$home/$directory/go.mod"
    printf '%s\n' "require $module $version" "replace $module => $directory" >>"$home/go.mod"
  done
  printf '%s\n' 'go 1.24.0' 'use .' 'use ../../client/go' >"$home/go.work"
}

unpack_staticcheck() {
  [[ -f $STATE/go/go.work && ! -x $STATE/tools/staticcheck && ${KV739_NO_INSTALL:-} != 1 ]] || return 0
  unpack_go_packages staticcheck go-staticcheck
  ln -sf ../go/usr/bin/go-staticcheck "$STATE/tools/staticcheck"
}

unpack_etcd_client() {
  [[ -f $STATE/go/go.work && ! -d $STATE/go/usr/share/gocode/src/go.etcd.io && ${KV739_NO_INSTALL:-} != 1 ]] ||
    return 0
  unpack_go_packages "etcd's Go client" golang-etcd-server-dev golang-github-gogo-protobuf-dev \
    golang-github-coreos-go-{semver,systemd}-dev golang-go.uber-{zap,multierr,atomic}-dev
}
