package kv739_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	kv739 "kv739.example/kv739.git/client/go"
)

func TestSlotsAreThoseOfTheCommand(t *testing.T) {
	t.Parallel()
	keys := []string{"{}", "a{}{b}", "a{b", "a}b{c}", "{a}{b}", "a{{b}}", "é{ü}"}
	random := rand.New(rand.NewPCG(7, 39))
	for length := 1; length <= 256; length++ {
		if testing.Short() && length > 17 && length%16 > 1 { // XXH3 changes its method after multiples of 16
			continue
		}
		const letters = "abcdefghijklmnopqrstuvwxyz0123456789/:{}"
		key := make([]byte, length)
		for i := range key {
			key[i] = letters[random.IntN(len(letters)-2*(length%2))]
		}
		keys = append(keys, string(key))
	}
	untagged := ownCluster(t, "hash_tags=off")
	untagged.start()
	for c, hashTags := range map[*cluster]bool{shared: true, untagged: false} {
		shell := c.command("--json", "shell")
		shell.Stdin = strings.NewReader("ring " + strings.Join(keys, "\nring ") + "\n")
		lines := json.NewDecoder(strings.NewReader(outputOf(shell)))
		for _, key := range keys {
			var line struct{ Slot uint32 }
			if err := lines.Decode(&line); err != nil || line.Slot != kv739.SlotOf([]byte(key), hashTags) {
				t.Fatalf("%q with hash tags %v: the command prints slot %d (%v)", key, hashTags, line.Slot, err)
			}
		}
	}
}

func TestActionsOnOneKey(t *testing.T) {
	t.Parallel()
	_, port, _ := strings.Cut(shared.addresses[0], ":")
	client, ctx, key := open(t, "dns://localhost:"+port), patient(t), "one\x00\xff"
	wantEqual(t, must(client.Get(ctx, key)).Found, false)
	first := must(client.CompareAndSwap(ctx, key, 0, []byte("a"), kv739.TTL(time.Hour)))
	current, err := client.CompareAndSwap(ctx, key, 0, []byte("b"))
	wantError(t, err, kv739.ErrConflict)
	wantEqual(t, string(current.Value) == "a" && current.Version == first.Version, true)
	must(client.Append(ctx, key, []byte("c")))
	wantEqual(t, string(must(client.Put(ctx, key, []byte("d"), kv739.KeepTTL())).Value), "ac")
	wantEqual(t, must(client.Get(ctx, key)).TTL > time.Minute, true)
	must(client.Persist(ctx, key))
	wantEqual(t, must(client.Get(ctx, key)).TTL, 0)
	must(client.Get(ctx, key, kv739.Stale(), kv739.Option{}))
	wantError(t, errOf(client.Incr(ctx, key, 1)), kv739.ErrRefused)
	wantError(t, errOf(client.Delete(ctx, key, kv739.IfVersion(first.Version))), kv739.ErrConflict)
	wantEqual(t, must(client.Delete(ctx, key)).Found, true)
	wantError(t, errOf(client.Touch(ctx, key, time.Hour, kv739.IfVersion(first.Version))), kv739.ErrConflict)
	wantEqual(t, must(client.Incr(ctx, key, 0)), 0)
	wantEqual(t, must(client.Incr(ctx, key, -5)), -5)
	wantError(t, errOf(client.Incr(ctx, key, 6, kv739.Max(0))), kv739.ErrRefused)

	must(client.Set(ctx, key, make([]byte, 1_024_000)))
	wantEqual(t, len(must(client.Get(ctx, key)).Value), 1_024_000)
	for _, op := range []kv739.Op{
		{}, kv739.Put("", nil), kv739.Put(strings.Repeat("k", 257), nil), kv739.Touch(key, -time.Second),
		kv739.Get(key, kv739.Min(0)), kv739.Set(key, make([]byte, 1_024_001)), kv739.Set(key, make([]byte, 17<<20)),
	} {
		wantError(t, errOf(client.Do(ctx, op)), kv739.ErrInvalid)
	}
}

func TestACollectionIsNoValue(t *testing.T) {
	t.Parallel()
	long := "collection/" + strings.Repeat("k", 300)
	load := shared.command("import", "-")
	load.Stdin = strings.NewReader(`{"key": "collection/a", "type": "list", "elements": [["x"]]}
{"key": "` + long + `", "long_key": true, "type": "list", "elements": [["x"]]}`)
	outputOf(load)
	client, ctx, key := open(t, servers), patient(t), "collection/a"
	wantError(t, errOf(client.Get(ctx, key)), kv739.ErrRefused)
	wantError(t, errOf(client.Put(ctx, key, nil)), kv739.ErrRefused)
	listed := ""
	for entry, err := range client.Range(ctx, kv739.Range{Prefix: "collection/", PageSize: 1}) {
		listed += must(entry, err).Key + entry.Collection + string(entry.Value)
	}
	wantEqual(t, listed, key+"list"+long+"list")
	wantEqual(t, must(client.Delete(ctx, key)).Collection, "list")
}

func TestNamespace(t *testing.T) {
	t.Parallel()
	shared.kv739("namespace", "add", "shop", "--prefix", "shop/")
	outside, client, ctx := open(t, servers), open(t, servers+"?namespace=shop"), patient(t)
	wantError(t, errOf(kv739.Open(ctx, servers+"?namespace=shoe")), kv739.ErrInvalid)
	wantError(t, errOf(client.Put(ctx, "", nil)), kv739.ErrInvalid)
	watch := must(client.Watch(ctx, kv739.WatchOptions{}))
	for _, key := range []string{"shop", "shop/", "shop0", "shop/a"} {
		must(outside.Put(ctx, key, nil))
	}
	wantEqual(t, must(watch.Next(ctx)).Key, "a")
	must(client.Txn(ctx, kv739.Txn{
		If:   []kv739.Compare{kv739.Present("a"), kv739.ValueIs("a", nil), kv739.Absent("b")},
		Then: []kv739.Op{kv739.Put("b", nil), kv739.Put("c", nil), kv739.Put("d", nil)},
	}))
	for keys, want := range map[kv739.Range]string{
		{}: "abcd", {PageSize: 1}: "abcd", {Reverse: true, PageSize: 3}: "dcba", {From: "b", To: "d"}: "bc", {Prefix: "c"}: "c",
	} {
		got := ""
		for entry, err := range client.Range(ctx, keys) {
			got += must(entry, err).Key
		}
		wantEqual(t, got, want)
	}
}

func TestViewOutlivesItsTimeToLive(t *testing.T) {
	t.Parallel()
	renewed := make(chan bool, 1000)
	client, ctx := open(t, servers, afterEachCall(func(method, _ string) {
		if method == "View" {
			renewed <- true
		}
	})), patient(t)
	must(client.Put(ctx, "view", []byte("old")))
	view := must(client.View(ctx, 3*time.Second))
	must(client.Put(ctx, "view", []byte("new")))
	for range 5 {
		<-renewed
	}
	attached := must(client.AttachView(view.Token()))
	for entry, err := range attached.Range(ctx, kv739.Range{Prefix: "view"}) {
		wantEqual(t, fmt.Sprintf("%s %v", entry.Value, err), "old <nil>")
	}
	wantError(t, attached.Close(ctx), nil)
	wantEqual(t, string(must(view.Get(ctx, "view")).Value), "old")
	ended, cancel := context.WithCancel(ctx)
	cancel()
	waitFor(t, "a close within its second", func() bool { return view.Close(ended) == nil })
	waitFor(t, "the end of the view", func() bool { return errors.Is(errOf(view.Get(ctx, "view")), kv739.ErrGone) })
}
