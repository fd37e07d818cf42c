# shellcheck shell=bash
# tidy, lint: the static checks. Part of ./run.

readonly FIRST_RELEASE=e6fc709
readonly CPP_FILES='\.(cc?|h|hpp)$'

# Prints the commit at which the current work began: where this branch left the remote's main
# branch, or on that branch itself, the last commit four hours before the newest one.
lint_baseline() {
  local parent
  parent=$(git merge-base HEAD origin/main 2>/dev/null) || true
  if [[ -z $parent || $parent == "$(git rev-parse HEAD)" ]]; then
    parent=$(git rev-list -1 --first-parent --before=$(($(git log -1 --format=%ct) - 4 * 3600)) HEAD)
  fi
  echo "${parent:-$FIRST_RELEASE}"
}

# tidy_files [--remember] FILE...
tidy_files() {
  install_packages build test tidy
  # Generated headers must be there before a source can be read.
  build lint kv739_generated kv739_etcd_generated
  # With huge pages, clang-tidy walks its syntax trees faster.
  GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864 \
    cmake/tidy.py --jobs "$JOBS" "$@" || die "clang-tidy reported problems; see above"
}

# lint_go FILE...: the linters read the whole module. Other programs need libraries that may be missing.
lint_go() (
  export GOWORK=$STATE/go/go.work GOCACHE=$STATE/go/cache GOPROXY=off GOTOOLCHAIN=local
  export GOFLAGS='-race -gcflags=all=-dwarf=false' GOGC=400  # as in go_client.py, to share what is compiled
  [[ -z $(gofmt -d "$@" 2>&1 | tee -a /dev/stderr) ]] && cd client/go && go vet ./... && staticcheck ./...
)

command_tidy() {
  local files
  (($#)) || set -- raft kv server client
  mapfile -t files < <(git ls-files --cached --others --exclude-standard -- "$@" | grep -E "$CPP_FILES")
  ((${#files[@]})) || usage_error "no C or C++ file in: $*"
  tidy_files "${files[@]}"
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
  local file baseline cpp=() go=() python=() javascript=() scripts=() failed=()
  while IFS= read -r file; do
    [[ -f $file && ! -L $file ]] || continue
    case $file in
      *.cc | *.c | *.h | *.hpp) cpp+=("$file") ;;
      *.go) go+=("$file") ;;
      *.py) python+=("$file") ;;
      *.js | *.mjs) javascript+=("$file") ;;
      *.sh) scripts+=("$file") ;;
      *) if head -c 64 "$file" | grep -qaE '^#!.*(bash|/sh)\b'; then scripts+=("$file"); fi ;;
    esac
  done < <(new_files)
  shellcheck --external-sources "${scripts[@]}" || failed+=(shellcheck)
  flake8 "${python[@]}" || failed+=(flake8)
  mypy --strict --no-error-summary --cache-dir=/dev/null client/python/{kv739,backend} \
    cmake/*.py docs/start/*.py client/examples/{.,recipes}/*.py client/examples/hello/hello_http.py ||
    failed+=(mypy)
  lint_go "${go[@]}" || failed+=("Go's linters")
  # Only Debian's own build of Node.js searches this directory by default.
  NODE_PATH=/usr/share/nodejs eslint --format unix --max-warnings 0 "${javascript[@]}" ||
    failed+=(eslint)
  ((${#failed[@]} == 0)) || die "problems were reported by ${failed[*]}; see above"
  say "nothing found in ${#scripts[@]} shell, ${#python[@]} Python, ${#go[@]} Go and ${#javascript[@]} JavaScript files"
  [[ $* != --quick ]] || return 0
  baseline=$(lint_baseline)
  if [[ $* == --all ]] || ! git diff --quiet "$baseline" -- {.,tests}/.clang-tidy; then
    tidy_files "${cpp[@]}"
    return
  fi
  # A file in which only comments have changed does not count, unless they may be NOLINT.
  mapfile -t cpp < <(git diff --unified=0 --no-renames --no-color --no-ext-diff --dst-prefix=b/ \
    --ignore-matching-lines='^ *//($| [^N])' "$baseline" -- "${cpp[@]}" | sed -n 's|^+++ b/||p')
  ((${#cpp[@]} == 0)) || tidy_files --remember "${cpp[@]}"
}
