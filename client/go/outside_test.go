package kv739_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The Go section of the manual, run against a git repository that has this module.
func TestProgramOutsideTheCheckout(t *testing.T) {
	workspace := os.Getenv("GOWORK")
	if workspace == "" {
		t.Skip("it takes its libraries from the workspace of `./run install test`")
	}
	t.Parallel()
	page := string(must(os.ReadFile("../../docs/guides/languages.md")))
	blocks := regexp.MustCompile("(?s)\n## Go\n.*?```sh\n(.*?)```.*?```go\n(.*?)```").FindStringSubmatch(page)
	source, program := t.TempDir(), t.TempDir()
	must(0, os.CopyFS(filepath.Join(source, "client/go"), os.DirFS(".")))
	must(0, os.WriteFile(filepath.Join(program, "hello.go"), []byte(blocks[2]), 0o600))

	// Unpacked libraries stand in for those that `go` would download.
	libraries := filepath.Dir(workspace)
	replacements := strings.ReplaceAll(string(must(os.ReadFile(libraries+"/go.mod"))), "=> .", "=> "+libraries)
	_, replacements, _ = strings.Cut(replacements, "go 1.24.0\n")
	commands := strings.NewReplacer(
		"~/kv739", source, "localhost:50051", servers, "go mod init hello", `go mod init hello; echo "$LIBRARIES" >>go.mod`,
	).Replace(blocks[1])
	shell := exec.Command("bash", "-euc", `git -C "$SOURCE" init -q; git -C "$SOURCE" add .
		git -C "$SOURCE" -c user.name=test -c user.email=test@localhost commit -qm module
		`+commands)
	shell.Dir = program
	shell.Env = append(os.Environ(), "SOURCE="+source, "LIBRARIES="+replacements, "GOWORK=off", "GOPROXY=off",
		"GOMODCACHE="+t.TempDir(), "GOFLAGS=-modcacherw "+os.Getenv("GOFLAGS"),
		"GIT_ALLOW_PROTOCOL=file:https", "GIT_CONFIG_GLOBAL="+filepath.Join(t.TempDir(), "gitconfig"))
	wantEqual(t, outputOf(shell), "hello from Go")
}
