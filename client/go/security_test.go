package kv739_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	kv739 "kv739.example/kv739.git/client/go"
)

// It sets variables, so it does not run beside other tests.
func TestClusterPEM(t *testing.T) {
	c, ctx := ownCluster(t, ""), patient(t)
	c.kv739("cert", "cluster", "cluster.pem")
	c.start()
	pem := c.path("cluster.pem")
	put := func(target, key string) error {
		client, err := kv739.Open(ctx, target)
		if err != nil {
			return err
		}
		defer client.Close()
		return errOf(client.Put(ctx, key, nil))
	}
	wantError(t, put(c.target()+"?ca="+pem, "k"), nil)

	t.Run("forgotten", func(t *testing.T) {
		waitFor(t, "advice", func() bool {
			brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			return strings.Contains(errOf(kv739.Open(brief, c.target()+"?tls=off")).Error(), "ca=")
		})
	})
	t.Run("found in the home directory", func(t *testing.T) {
		must(0, os.Mkdir(c.path("kv739"), 0o700))
		c.write("kv739/cluster.pem", string(must(os.ReadFile(pem))))
		t.Setenv("XDG_CONFIG_HOME", c.directory)
		wantError(t, put(c.target(), "k"), nil)
		wantError(t, put(servers, "k"), nil) // an open cluster on loopback
		must(0, os.Chmod(c.path("kv739/cluster.pem"), 0o644))
		wantError(t, put(c.target(), "k"), kv739.ErrInvalid)
	})
	t.Run("token", func(t *testing.T) {
		t.Setenv("KV739_TOKEN", c.kv739("token", "add", "ann", "--role", "writer", "--prefix", "a/", "--write-ca", "ca.crt")+"\n")
		t.Setenv("KV739_CA", c.path("ca.crt"))
		wantError(t, put(c.target(), "a/k"), nil)
		wantError(t, put(c.target()+"?ca="+pem, "k"), kv739.ErrDenied)
		wantError(t, put(c.target()+"?token=wrong", "a/k"), kv739.ErrDenied)
	})
	t.Run("another CA", func(t *testing.T) {
		c.kv739("cert", "cluster", "other.pem")
		wantError(t, put(c.target()+"?tls=prefer&ca="+c.path("other.pem"), "k"), kv739.ErrDenied)
	})
	t.Run("rotation", func(t *testing.T) {
		old := string(must(os.ReadFile(pem)))
		c.write("client.pem", old)
		c.write("new.pem", old)
		client := open(t, c.target()+"?ca="+c.path("client.pem"))
		c.kv739("cert", "cluster", "new.pem", "--rotate")
		wantError(t, put(c.target()+"?ca="+c.path("new.pem"), "k"), nil)
		c.kv739("cert", "cluster", "new.pem", "--retire-old")
		for _, server := range c.addresses {
			c.kill(server)
		}
		must(0, os.Rename(c.path("new.pem"), pem))
		c.write("client.pem", string(must(os.ReadFile(pem))))
		c.start()
		wantError(t, errOf(client.Get(ctx, "k")), nil)
	})
}

func TestOwnCertificates(t *testing.T) {
	t.Parallel()
	c, ctx := ownCluster(t, ""), patient(t)
	c.kv739("cert", "ca", "--dir", ".")
	c.kv739("cert", "server", "db1.example", "127.0.0.1", "--dir", ".")
	c.kv739("cert", "user", "ann", "--role", "writer", "--dir", ".")
	c.write("kv739d.yaml", "tls: {ca: ca.crt, certificate: db1.example.crt, key: db1.example.key, revoked: revoked.crl}")
	c.options = []string{"--ca", "ca.crt", "--cert", "ann.crt", "--key", "ann.key"}
	c.start()
	as := func(user string) string {
		return fmt.Sprintf("%s?ca=%s/ca.crt&cert=%[2]s/%s.crt&key=%[2]s/%[3]s.key&revoked=%[2]s/revoked.crl", c.addresses[0], c.directory, user)
	}
	install := func(user string) {
		c.kv739("cert", "user", user, "--role", "writer", "--dir", ".")
		for _, suffix := range []string{".crt", ".key"} {
			c.write("app"+suffix, string(must(os.ReadFile(c.path(user+suffix)))))
		}
	}

	// A connection outlives its certificate, whose file has been replaced.
	install("old")
	renewed, watcher, outdated := open(t, as("app")), open(t, as("app")), open(t, as("old"))
	must(renewed.Put(ctx, "k", nil))
	watch, outdatedWatch := must(watcher.Watch(ctx, kv739.WatchOptions{})), must(outdated.Watch(ctx, kv739.WatchOptions{}))
	install("new")
	c.kv739("cert", "revoke", "old.crt", "--dir", ".")
	wantError(t, errOf(outdatedWatch.Next(ctx)), kv739.ErrDenied)
	wantError(t, errOf(renewed.Put(ctx, "k", nil)), nil)
	wantError(t, errOf(watch.Next(ctx)), nil)

	target := as("ann")
	c.kv739("cert", "revoke", "db1.example.crt", "--dir", ".")
	wantError(t, errOf(kv739.Open(ctx, target)), kv739.ErrDenied)
}
