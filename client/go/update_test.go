package kv739_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv739 "kv739.example/kv739.git/client/go"
	pb "kv739.example/kv739.git/client/go/kv739v1"
)

func TestUpdate(t *testing.T) {
	t.Parallel()
	client, ctx, keys := open(t, servers), patient(t), []string{"update", "update"}
	var workers sync.WaitGroup
	for range 20 {
		workers.Add(1)
		go func() {
			defer workers.Done()
			must(0, client.Update(ctx, keys, func(v kv739.Values) ([]kv739.Op, error) {
				return []kv739.Op{kv739.Set("update", strconv.AppendInt(nil, must(v["update"].Int())+1, 10))}, nil
			}))
		}()
	}
	workers.Wait()
	wantEqual(t, must(must(client.Get(ctx, "update")).Int()), 20)

	// A touch is a conflict, although it keeps the version.
	givenUp := errors.New("given up")
	wantEqual(t, client.Update(ctx, keys, func(v kv739.Values) ([]kv739.Op, error) {
		if v["update"].TTL != 0 {
			return nil, givenUp
		}
		must(client.Touch(ctx, "update", time.Hour))
		return []kv739.Op{kv739.Delete("update")}, nil
	}), givenUp)
}

// Each attempt lets a rival write the key, so only a reservation gets one through.
func TestUpdateHoldsOffOtherWritersAfterAConflict(t *testing.T) {
	t.Parallel()
	for i, server := range shared.addresses { // the leader, and servers that forward
		client, ctx, key := open(t, server), patient(t), fmt.Sprint("turn/", i)
		attempts := 0
		wantError(t, client.Update(ctx, []string{key}, func(kv739.Values) ([]kv739.Op, error) {
			if attempts++; attempts > 6 {
				t.Fatal("the rival is never held off")
			}
			written := make(chan bool, 1)
			go func() { written <- errOf(client.Set(ctx, key, nil)) == nil }()
			giveUp := time.After(100 * time.Millisecond)
			if attempts == 1 {
				giveUp = nil
			}
			select {
			case <-written:
			case <-giveUp:
			}
			return []kv739.Op{kv739.Delete(key)}, nil
		}), nil)
	}
}

// Every commit fails, because "hot" changes. The fourth attempt changes nothing.
func TestUpdateReservesTheContendedKeyAndReleasesIt(t *testing.T) {
	var version atomic.Uint64
	s := newScript(t, 1, func(c *call) error {
		switch request := c.request.(type) {
		case *pb.GetMapRequest:
			return c.respond(mapOf(1, 1, 0))
		case *pb.TxnRequest:
			response := &pb.TxnResponse{}
			for _, op := range request.ThenOperations {
				response.Results = append(response.Results, &pb.ExecuteResponse{})
				if string(op.Key) == "hot" {
					response.Results[len(response.Results)-1].Version = version.Add(1)
				}
			}
			return c.respond(response)
		}
		return nil
	})
	wantError(t, s.open(t).Update(patient(t), []string{"cold", "hot"}, func(v kv739.Values) ([]kv739.Op, error) {
		if v["hot"].Version == 4 {
			return nil, nil
		}
		return []kv739.Op{kv739.Delete("other")}, nil
	}), nil)

	var got []string
	var holder uint64
	for _, c := range s.callsOf("Txn") {
		request := c.request.(*pb.TxnRequest)
		var first string
		if len(request.Comparisons) > 0 {
			first = string(request.Comparisons[0].Key)
		} else {
			first = string(request.ThenOperations[0].Key)
		}
		if request.GetReserve() != 0 {
			first, holder = first+" reserve", request.GetReserve()
		} else if request.GetRelease() != 0 {
			first += " release"
			wantEqual(t, request.GetRelease(), holder)
		}
		got = append(got, first)
	}
	want := []string{"cold", "cold", "cold reserve", "cold release", "hot reserve", "hot release", "hot reserve", "hot release"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
