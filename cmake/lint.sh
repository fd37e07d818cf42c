# shellcheck shell=bash
# tidy, lint: the static checks. Part of ./run.

readonly FIRST_RELEASE=e6fc709
# CI checks the C and C++ files that have changed since this commit. Move it only to a
# commit on which `./run lint` has passed. `./run deep` checks all files.
readonly LINT_BASELINE=7192d846

# check_sources tidy|gcc FILE...
check_sources() {
  (($# > 1)) || return 0
  install_packages build test tidy
  # Generated headers must be there before a source can be read.
  build lint kv739_generated kv739_etcd_generated
  # With huge pages, clang-tidy walks its syntax trees faster.
  GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864 \
    cmake/check_sources.py "$1" "$JOBS" "${@:2}" || die "$1 reported problems; see above"
}

command_tidy() {
  local files
  (($#)) || set -- raft kv server client
  mapfile -t files < <(git ls-files --cached --others --exclude-standard -- "$@" | grep -E '\.(cc?|h)$')
  ((${#files[@]})) || usage_error "no C or C++ file in: $*"
  check_sources tidy "${files[@]}"
}

# Prints the files that are new since the first release. A file that was rewritten and
# then moved no longer resembles its origin, so renames are also followed commit by commit.
new_files() {
  git diff --name-only --diff-filter=A --find-renames=30% -l0 "$FIRST_RELEASE" | grep -vxFf <(
    git log --reverse --format= --name-status --diff-filter=R --find-renames -l0 "$FIRST_RELEASE..HEAD" |
      awk 'NR == FNR { old[$0]; next } $2 in old { old[$3]; print $3 }' \
        <(git ls-tree -r --name-only "$FIRST_RELEASE") -)
}

# Files from before the first release are left as they are; renamed ones are
# not new. What is found in older headers does not count.
command_lint() {
  [[ $* == '' || $* == --quick || $* == --all ]] || usage_error "lint takes --quick or --all"
  install_packages lint
  git cat-file -e "$FIRST_RELEASE^{commit}" 2>/dev/null ||
    die "lint compares with commit $FIRST_RELEASE, which this clone does not have: git fetch --unshallow"
  local file cpp=() python=() javascript=() scripts=() failed=()
  while IFS= read -r file; do
    [[ -f $file && ! -L $file ]] || continue
    case $file in
      *.cc | *.c | *.h) cpp+=("$file") ;;
      *.py) python+=("$file") ;;
      *.js | *.mjs) javascript+=("$file") ;;
      *.sh) scripts+=("$file") ;;
      *) if head -c 64 "$file" | grep -qaE '^#!.*(bash|/sh)\b'; then scripts+=("$file"); fi ;;
    esac
  done < <(new_files)
  shellcheck --external-sources "${scripts[@]}" || failed+=(shellcheck)
  flake8 "${python[@]}" || failed+=(flake8)
  mypy --strict --no-error-summary --cache-dir=/dev/null client/python/{kv739,backend} \
    cmake/*.py || failed+=(mypy)
  # Only Debian's own build of Node.js searches this directory by default.
  NODE_PATH=/usr/share/nodejs eslint --format unix --max-warnings 0 "${javascript[@]}" ||
    failed+=(eslint)
  ((${#failed[@]} == 0)) || die "problems were reported by ${failed[*]}; see above"
  say "nothing found in ${#scripts[@]} shell, ${#python[@]} Python and ${#javascript[@]} JavaScript files"
  [[ $* != --quick ]] || return 0
  if [[ $* != --all ]] && git diff --quiet "$LINT_BASELINE" -- .clang-tidy; then
    mapfile -t cpp < <(git diff --name-only "$LINT_BASELINE" -- "${cpp[@]}")
  fi
  check_sources tidy "${cpp[@]}"
  # Installed programs are built with gcc, and without precompiled headers.
  mapfile -t cpp < <(git diff --name-only --diff-filter=d "$LINT_BASELINE" -- \
    {raft,kv,server,client,proto}/'*.'{cc,h})
  check_sources gcc "${cpp[@]}"
}
