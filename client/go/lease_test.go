package kv739_test

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	kv739 "kv739.example/kv739.git/client/go"
	pb "kv739.example/kv739.git/client/go/kv739v1"
)

func TestLeaseCountsFromTheRequest(t *testing.T) {
	const ttl = 2 * time.Second
	for number, name := range []string{"put", "renewal"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			arrived := make(chan time.Time, 1)
			lease := newScript(t, 1, func(c *call) error {
				if c.method == "Execute" && c.number == number {
					arrived <- time.Now()
					time.Sleep(ttl / 4)
				} else if c.method == "Execute" && c.number > number {
					return c.hang()
				}
				return nil
			}).open(t).NewLease(ttl)
			wantError(t, lease.Put(patient(t), "k", nil), nil)
			select {
			case sent := <-arrived:
				time.Sleep(time.Until(sent.Add(ttl * 4 / 5)))
			case <-lease.Lost(): // the test was starved
			}
			wantError(t, lease.Err(), kv739.ErrLost)
			<-lease.Lost()
		})
	}
}

func TestLeaseKeepsAndFreesItsKeys(t *testing.T) {
	t.Parallel()
	client, ctx := open(t, servers), patient(t)
	wantError(t, client.NewLease(0).Put(ctx, "lease/a", nil), kv739.ErrInvalid)
	watch := must(client.Watch(ctx, kv739.WatchOptions{Prefix: "lease/"}))
	await := func(kind kv739.EventType, key string) {
		for event := (kv739.Event{}); event.Type != kind || event.Key != key; {
			event = must(watch.Next(ctx))
		}
	}
	lease := client.NewLease(3 * time.Second)
	for _, key := range []string{"a", "a", "b", "detached"} {
		wantError(t, lease.Put(ctx, "lease/"+key, nil), nil)
	}
	lease.Detach("lease/detached")
	await(kv739.EventExpired, "lease/detached")
	await(kv739.EventTouched, "lease/a")
	wantError(t, lease.Err(), nil)

	must(client.Put(ctx, "lease/b", nil))
	<-lease.Lost()
	wantError(t, lease.Err(), kv739.ErrLost)
	wantError(t, lease.Close(ctx), nil)
	wantEqual(t, must(client.Get(ctx, "lease/a")).Found, false)
	wantEqual(t, must(client.Get(ctx, "lease/b")).Found, true)
}

func TestLockWaitsAndIsLost(t *testing.T) {
	t.Parallel()
	client, ctx := open(t, servers), patient(t)
	first := must(client.Lock(ctx, "lock", nil, 3*time.Second))
	wantError(t, errOf(client.TryLock(ctx, "lock", nil, time.Minute)), kv739.ErrLocked)
	brief, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	wantError(t, errOf(client.Lock(brief, "lock", nil, time.Minute)), context.DeadlineExceeded)

	must(client.Touch(ctx, "lock", time.Millisecond))
	second := must(client.Lock(ctx, "lock", nil, time.Minute))
	wantEqual(t, second.Token() > first.Token(), true)
	<-first.Lost()
	wantError(t, first.Unlock(ctx), nil)
	for lock, holds := range map[*kv739.Lock]bool{first: false, second: true} {
		wantEqual(t, must(client.Txn(ctx, kv739.Txn{If: []kv739.Compare{lock.Guard()}})).Succeeded, holds)
	}
}

// The key is always missing in the watch, and always taken again before the put.
func TestLockWaiterThatKeepsLosingPausesLonger(t *testing.T) {
	t.Parallel()
	const latency = 20 * time.Millisecond
	var lost atomic.Pointer[time.Time]
	client := newScript(t, 1, func(c *call) error {
		if c.method == "Watch" {
			c.respond(&pb.WatchResponse{Events: []*pb.WatchEvent{{Kind: pb.WatchEvent_SYNCED}}, Cursor: "c"})
			return c.hang()
		} else if last := lost.Load(); c.method != "Execute" || last != nil && time.Since(*last) > 16*latency {
			return nil
		}
		time.Sleep(latency)
		now := time.Now()
		lost.Store(&now)
		return c.respond(&pb.ExecuteResponse{VersionDiffers: true})
	}).open(t)
	wantError(t, errOf(client.Lock(patient(t), "k", nil, time.Hour)), nil)
}

func TestUnlockOutlastsItsContextAndCanBeRepeated(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithTimeout(t.Context(), -time.Hour)
	defer cancel()
	for _, ended := range []context.Context{cancelled, expired} {
		var denied, deletes atomic.Int64
		lock := must(newScript(t, 1, func(c *call) error {
			if request, _ := c.request.(*pb.ExecuteRequest); request.GetAction() != pb.ExecuteRequest_DELETE {
				return nil
			} else if denied.Add(1) == 1 {
				return c.fail(codes.PermissionDenied, &pb.Error{Code: pb.ErrorCode_PERMISSION_DENIED})
			}
			deletes.Add(1)
			return nil
		}).open(t).Lock(patient(t), "k", nil, time.Hour))
		wantError(t, lock.Unlock(ended), kv739.ErrDenied)
		for range 2 {
			wantError(t, lock.Unlock(patient(t)), nil)
			wantEqual(t, deletes.Load(), 1)
		}
	}
}

// Each holder counts itself in and out, and checks its predecessor's token.
const pythonHolder = `
import sys, kv739
with kv739.connect(sys.argv[1], timeout=60) as client:
    while client.get("holders/stop") is None:
        with client.lock("holders/lock", 60) as lock:
            assert client.incr("holders/inside") == 1
            assert int(client.put("holders/token", str(lock.token)).value or 0) < lock.token
            client.put("holders/last", "Python")
            client.incr("holders/inside", -1)
`

func TestGoAndPythonExcludeEachOther(t *testing.T) {
	t.Parallel()
	client, ctx := open(t, servers), patient(t)
	python := make(chan string, 1)
	go func() {
		output, err := exec.CommandContext(ctx, "python3", "-c", pythonHolder, servers).CombinedOutput()
		python <- fmt.Sprint(err, string(output))
	}()
	for handovers := 0; handovers < 20 && len(python) == 0; {
		lock := must(client.Lock(ctx, "holders/lock", nil, time.Minute))
		wantEqual(t, must(client.Incr(ctx, "holders/inside", 1)), 1)
		token := strconv.AppendUint(nil, lock.Token(), 10)
		previous, _ := strconv.ParseUint(string(must(client.Put(ctx, "holders/token", token)).Value), 10, 64)
		wantEqual(t, previous < lock.Token(), true)
		if string(must(client.Put(ctx, "holders/last", []byte("Go"))).Value) == "Python" {
			handovers++
		}
		must(client.Incr(ctx, "holders/inside", -1))
		wantError(t, lock.Unlock(ctx), nil)
	}
	must(client.Put(ctx, "holders/stop", nil))
	wantEqual(t, <-python, "<nil>")
}
