package kv739_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	kv739 "kv739.example/kv739.git/client/go"
	pb "kv739.example/kv739.git/client/go/kv739v1"
)

func TestFollowsOnlyThePromotedStandbyOfADemotedCluster(t *testing.T) {
	for _, test := range []struct {
		name             string
		from             uint64
		demoted, follows bool
	}{
		{"switch", 1, true, true},
		{"drill", 1, false, false},
		{"stranger", 7, true, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			var switched atomic.Bool
			s := newScript(t, 2, func(c *call) error {
				cluster := mapOf(1, 1, 0)
				if c.server == 1 && switched.Load() {
					cluster = mapOf(2, 2, 0)
					cluster.Promotion = &pb.Promotion{FromGeneration: test.from}
				} else if test.demoted && switched.Load() {
					cluster.Closed = &pb.ClosedKeys{Demoted: true}
				}
				identity := fmt.Sprintf("%016x-%016x", cluster.ClusterId, cluster.Generation)
				switch {
				case c.method == "GetMap":
					return c.respond(cluster)
				case c.cluster != identity:
					c.SetTrailer(metadata.Pairs("kv739-cluster", identity))
				case cluster.Promotion != nil:
					return nil
				}
				return c.fail(codes.Unavailable, &pb.Error{Code: pb.ErrorCode_UNAVAILABLE})
			})
			client := s.open(t)
			switched.Store(true)
			ctx := patient(t)
			if !test.follows {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, 500*time.Millisecond)
				defer cancel()
			}
			if err := errOf(client.Get(ctx, "k")); (err == nil) != test.follows {
				t.Fatalf("the get ended with %v", err)
			}
		})
	}
}

func TestWatchLeavesADemotedCluster(t *testing.T) {
	t.Parallel()
	s := newScript(t, 1, func(c *call) error {
		if c.method == "GetMap" {
			cluster := mapOf(1, 1, 0)
			cluster.Closed = &pb.ClosedKeys{Demoted: true}
			return c.respond(cluster)
		}
		if c.number > 0 {
			return c.fail(codes.Aborted, &pb.Error{Code: pb.ErrorCode_GONE})
		}
		for c.respond(&pb.WatchResponse{Cursor: "c"}) == nil {
			time.Sleep(100 * time.Millisecond)
		}
		return nil
	})
	watch := must(s.open(t).Watch(patient(t), kv739.WatchOptions{}))
	wantError(t, errOf(watch.Next(patient(t))), kv739.ErrGone)
}
