package kv739_test

import (
	"context"
	"errors"
	"log"
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	kv739 "kv739.example/kv739.git/client/go"
)

const patience = 2 * time.Minute

// shared has three servers and two groups, and no test disturbs it.
var shared *cluster

func TestMain(m *testing.M) {
	if _, err := exec.LookPath("kv739d"); err != nil {
		log.Fatal("the tests need kv739d and kv739 on PATH; run tests/integration/clients/go_client.py")
	}
	// The user's variables and files belong to another cluster.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "KV739_") {
			os.Unsetenv(name)
		}
	}
	shared = newCluster("groups_per_five=2")
	defer shared.close()
	os.Setenv("XDG_CONFIG_HOME", shared.directory)
	shared.start()
	servers = shared.target()
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errOf[T any](_ T, err error) error { return err }

// patient returns a context whose deadline allows for a busy machine.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func open(t *testing.T, target string, options ...grpc.DialOption) *kv739.Client {
	t.Helper()
	client, err := kv739.Open(patient(t), target, options...)
	wantError(t, err, nil)
	t.Cleanup(func() { client.Close() })
	return client
}

// afterEachCall reports each unary call that has ended.
func afterEachCall(report func(method, address string)) grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, response any,
		conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		defer report(path.Base(method), path.Base(conn.Target()))
		return invoke(ctx, method, request, response, conn, options...)
	})
}

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for", what)
		}
	}
}

func wantEqual[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// wantError also checks what an error says about its effect.
func wantError(t *testing.T, got, want error) {
	t.Helper()
	var e *kv739.Error
	if !errors.Is(got, want) || got != nil && !errors.As(got, &e) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
	if e != nil && (e.MaybeApplied() != (want == kv739.ErrOutcomeUnknown) || e.MaybeApplied() && !e.Retryable()) {
		t.Fatalf("%v: MaybeApplied is %v, and Retryable is %v", e, e.MaybeApplied(), e.Retryable())
	}
}
