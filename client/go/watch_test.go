package kv739_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	kv739 "kv739.example/kv739.git/client/go"
	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// puts returns a response with a put of each key, or with SYNCED for "!".
func puts(cursor string, keys ...string) *pb.WatchResponse {
	response := &pb.WatchResponse{Cursor: cursor}
	for _, key := range keys {
		event := &pb.WatchEvent{Kind: pb.WatchEvent_PUT, Key: []byte(key)}
		if key == "!" {
			event = &pb.WatchEvent{Kind: pb.WatchEvent_SYNCED}
		}
		response.Events = append(response.Events, event)
	}
	return response
}

// streams sends each list of responses on one stream, which then breaks. The last stays silent.
func streams(t *testing.T, lists ...[]*pb.WatchResponse) *script {
	return newScript(t, 2, func(c *call) error {
		if c.method != "Watch" {
			return nil
		}
		if c.number < len(lists) {
			for _, response := range lists[c.number] {
				c.respond(response)
			}
		}
		if c.number >= len(lists)-1 {
			return c.hang()
		}
		return c.fail(codes.Unavailable, nil)
	})
}

// wantEvents compares the next events, each written as TYPE:KEY@CURSOR.
func wantEvents(t *testing.T, watch *kv739.Watch, want string) {
	t.Helper()
	for one := range strings.FieldsSeq(want) {
		event := must(watch.Next(patient(t)))
		wantEqual(t, string(event.Type)+":"+event.Key+"@"+watch.Cursor(), one)
	}
}

func TestCursorFollowsDeliveredEvents(t *testing.T) {
	s := streams(t, []*pb.WatchResponse{puts("0"), puts("1", "a", "b"), puts("2", "c")}, []*pb.WatchResponse{puts("3", "d")})
	watch := must(s.open(t).Watch(patient(t), kv739.WatchOptions{}))
	wantEvents(t, watch, "put:a@0 put:b@1 put:c@2 put:d@3")
	calls := s.callsOf("Watch")
	wantEqual(t, calls[1].request.(*pb.WatchRequest).Cursor, "2")
	wantEqual(t, calls[1].request.(*pb.WatchRequest).ProgressMs, 1000)
	wantEqual(t, calls[1].server != calls[0].server, true)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantError(t, errOf(watch.Next(ctx)), context.Canceled)
	watch.Close()
	wantError(t, errOf(watch.Next(patient(t))), kv739.ErrClosed)
}

func TestInterruptedListingStartsOver(t *testing.T) {
	s := streams(t,
		[]*pb.WatchResponse{puts("5", "a"), {Events: []*pb.WatchEvent{{Kind: pb.WatchEvent_RESET}}}, puts("", "b")},
		nil,
		[]*pb.WatchResponse{puts("", "b"), puts("6", "c", "!")})
	watch := must(s.open(t).Watch(patient(t), kv739.WatchOptions{Cursor: "4", Relist: true}))
	wantEvents(t, watch, "put:a@5 reset:@ put:b@ reset:@ put:b@ put:c@ synced:@6")
	request := s.callsOf("Watch")[2].request.(*pb.WatchRequest)
	wantEqual(t, request.List && request.Relist && request.Cursor == "", true)
}
