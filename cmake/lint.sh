# shellcheck shell=bash
# tidy, lint: the static checks. Part of ./run.

readonly FIRST_RELEASE=e6fc709

# The translation unit of each source (cmake/Toolchain.cmake): the unity file that
# includes it, or the source itself. Of several unity files it takes the one with the
# most sources, so that fewer units are parsed.
units_of() {
  local source holder
  for source in "$@"; do
    holder=$(grep -rlFZ --include='unity_*.cxx' "\"$PWD/$source\"" build/lint |
      xargs -0 -r grep -Hc '^#include' | sort -t: -k2,2nr | sed -n '1s/:.*//p')
    echo "${holder:-$source}"
  done | sort -u
}

command_tidy() {
  install_packages build tidy
  # Generated headers must be there before a source can be read.
  build lint kv739_generated kv739_etcd_generated
  local file sources=() lines=()
  if (($# == 0)); then
    mapfile -t sources < <(git ls-files -- {raft,kv,server,client}/'*.'{cc,h})
    set -- "${sources[@]}"
    sources=()
  fi
  for file in "$@"; do
    lines+=("{\"name\":\"/$file\"}")
    case $file in *.cc | *.c) sources+=("$file") ;; esac
  done
  say "clang-tidy on the selected headers and sources (sources: ${#sources[@]})"
  # With huge pages, clang-tidy walks its syntax trees faster.
  units_of "${sources[@]}" | tr '\n' '\0' |
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864 xargs -0 -n 1 -P "$JOBS" \
      clang-tidy -p build/lint --quiet --warnings-as-errors='*' --header-filter='.*' \
        --extra-arg=-Wno-error --extra-arg=-Wreserved-identifier \
        --line-filter="[$(IFS=,; printf '%s' "${lines[*]}")]" 2>/dev/null ||
    die "clang-tidy reported problems; see above"
  say "clang-tidy: nothing found"
}

# Files from before the first release are left as they are; renamed ones are
# not new. What is found in older headers does not count.
command_lint() {
  [[ $* == '' || $* == --quick ]] || usage_error "the only option of lint is --quick"
  install_packages lint
  git cat-file -e "$FIRST_RELEASE^{commit}" 2>/dev/null ||
    die "lint compares with commit $FIRST_RELEASE, which this clone does not have: git fetch --unshallow"
  local file cpp=() python=() javascript=() scripts=() failed=()
  while IFS= read -r -d '' file; do
    [[ -f $file ]] || continue
    case $file in
      *.cc | *.c | *.h) cpp+=("$file") ;;
      *.py) python+=("$file") ;;
      *.js | *.mjs) javascript+=("$file") ;;
      *.sh) scripts+=("$file") ;;
      *) if head -c 64 "$file" | grep -qaE '^#!.*(bash|/sh)\b'; then scripts+=("$file"); fi ;;
    esac
  done < <(git diff -z --name-only --diff-filter=A --find-renames=30% "$FIRST_RELEASE")
  shellcheck --external-sources "${scripts[@]}" || failed+=(shellcheck)
  flake8 "${python[@]}" || failed+=(flake8)
  mypy --strict --no-error-summary --cache-dir=/dev/null client/python/{kv739,backend} ||
    failed+=(mypy)
  # Only Debian's own build of Node.js searches this directory by default.
  NODE_PATH=/usr/share/nodejs eslint --format unix --max-warnings 0 "${javascript[@]}" ||
    failed+=(eslint)
  ((${#failed[@]} == 0)) || die "problems were reported by ${failed[*]}; see above"
  say "nothing found in ${#scripts[@]} shell, ${#python[@]} Python and ${#javascript[@]} JavaScript files"
  (($#)) || command_tidy "${cpp[@]}"
}
