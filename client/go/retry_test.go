package kv739_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	kv739 "kv739.example/kv739.git/client/go"
	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// rejection is a failure as a server reports it.
type rejection struct {
	status   codes.Code
	reported *pb.Error
	final    error // what the caller gets, if the call is not retried
}

var rejections = []rejection{
	{codes.InvalidArgument, &pb.Error{Code: pb.ErrorCode_INVALID_ARGUMENT}, kv739.ErrInvalid},
	{codes.Unavailable, &pb.Error{Code: pb.ErrorCode_NOT_LEADER}, nil},
	{codes.FailedPrecondition, &pb.Error{Code: pb.ErrorCode_WRONG_GROUP}, nil},
	{codes.FailedPrecondition, &pb.Error{Code: pb.ErrorCode_WRONG_GROUP, Settled: true}, nil},
	{codes.ResourceExhausted, &pb.Error{Code: pb.ErrorCode_OVERLOADED}, nil},
	{codes.Unavailable, &pb.Error{Code: pb.ErrorCode_UNAVAILABLE}, nil},
	{codes.DeadlineExceeded, &pb.Error{Code: pb.ErrorCode_UNAVAILABLE}, nil},
	{codes.Canceled, &pb.Error{Code: pb.ErrorCode_UNAVAILABLE}, nil},
	{codes.Unknown, &pb.Error{Code: pb.ErrorCode_UNKNOWN}, nil},
	{codes.FailedPrecondition, &pb.Error{Code: pb.ErrorCode_SESSION_UNKNOWN}, nil},
	{codes.FailedPrecondition, &pb.Error{Code: pb.ErrorCode_SEQUENCE_REFUSED}, nil},
	{codes.InvalidArgument, &pb.Error{Code: pb.ErrorCode_VALUE_TOO_LARGE}, kv739.ErrRefused},
	{codes.Internal, &pb.Error{Code: pb.ErrorCode_INTERNAL}, nil},
	{codes.PermissionDenied, &pb.Error{Code: pb.ErrorCode_PERMISSION_DENIED}, kv739.ErrDenied},
	{codes.Unauthenticated, &pb.Error{Code: pb.ErrorCode_PERMISSION_DENIED}, kv739.ErrDenied},
	{codes.PermissionDenied, &pb.Error{Code: pb.ErrorCode_PERMISSION_DENIED, OverQuota: true}, kv739.ErrNamespaceFull},
	{codes.NotFound, &pb.Error{Code: pb.ErrorCode_NOT_FOUND}, kv739.ErrRefused},
	{codes.Unimplemented, &pb.Error{Code: pb.ErrorCode_UNSUPPORTED}, kv739.ErrRefused},
	{codes.OutOfRange, &pb.Error{Code: pb.ErrorCode_NOT_A_NUMBER}, kv739.ErrRefused},
	{codes.OutOfRange, &pb.Error{Code: pb.ErrorCode_OUT_OF_RANGE}, kv739.ErrRefused},
	{codes.OutOfRange, &pb.Error{Code: pb.ErrorCode_GONE}, kv739.ErrGone},
}

func (r rejection) is(codes ...pb.ErrorCode) bool {
	return slices.Contains(codes, r.reported.GetCode())
}

func (r rejection) refusesSession() bool {
	return r.is(pb.ErrorCode_SESSION_UNKNOWN, pb.ErrorCode_SEQUENCE_REFUSED)
}

// forEachRejection runs the test with and without each trailer.
func forEachRejection(t *testing.T, test func(*testing.T, rejection)) {
	for _, r := range rejections {
		t.Run(fmt.Sprint(r.status, "/", r.reported.Code), func(t *testing.T) { test(t, r) })
	}
	withoutTrailer := map[codes.Code]error{
		codes.InvalidArgument: kv739.ErrInvalid, codes.PermissionDenied: kv739.ErrDenied,
		codes.Unauthenticated: kv739.ErrDenied, codes.Unimplemented: kv739.ErrRefused,
	}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		t.Run(fmt.Sprint(code, "/no trailer"), func(t *testing.T) { test(t, rejection{code, nil, withoutTrailer[code]}) })
	}
}

var writes = map[string]func(context.Context, *kv739.Client) error{
	"Execute": func(ctx context.Context, c *kv739.Client) error { return errOf(c.Incr(ctx, "k", 1)) },
	"Txn": func(ctx context.Context, c *kv739.Client) error {
		return errOf(c.Txn(ctx, kv739.Txn{Else: []kv739.Op{kv739.Incr("k", 1)}}))
	},
}

func TestEachFailureOfAWrite(t *testing.T) {
	for method, write := range writes {
		for _, inDoubt := range []bool{false, true} {
			t.Run(fmt.Sprint(method, "/in doubt=", inDoubt), func(t *testing.T) {
				forEachRejection(t, func(t *testing.T, r rejection) { testFailedWrite(t, method, write, inDoubt, r) })
			})
		}
	}
}

// The first attempt fails, with or without doubt, and the second gets r.
func testFailedWrite(t *testing.T, method string, write func(context.Context, *kv739.Client) error, inDoubt bool, r rejection) {
	var owner atomic.Uint64
	s := newScript(t, 3, func(c *call) error {
		switch {
		case c.method == "GetMap":
			return c.respond(mapOf(1, 1, owner.Load()))
		case c.method != method || c.number > 1:
			return nil
		case c.number == 1:
			if r.reported.GetSettled() {
				owner.Store(1)
			}
			return c.fail(r.status, r.reported)
		case inDoubt:
			return c.fail(codes.Unavailable, nil)
		}
		return c.fail(codes.Unavailable, &pb.Error{Code: pb.ErrorCode_UNAVAILABLE})
	})
	client := s.open(t)
	err := write(patient(t), client)

	var want error
	if r.reported != nil {
		want = r.final
	}
	byValue := r.is(pb.ErrorCode_NOT_A_NUMBER, pb.ErrorCode_OUT_OF_RANGE)
	if inDoubt && (r.refusesSession() || want != nil && !byValue) {
		want = kv739.ErrOutcomeUnknown
	}
	wantError(t, err, want)
	calls := s.callsOf(method)
	first := calls[0]
	wantEqual(t, first.id().GetSequence(), 1)
	wantEqual(t, first.request.(interface{ GetForward() bool }).GetForward(), true)
	wantEqual(t, proto.Equal(calls[1].request, first.request), true)
	wantEqual(t, calls[1].server != first.server, true)
	if want != nil {
		wantEqual(t, len(calls), 2)
		wantError(t, write(patient(t), client), nil)
		wantEqual(t, s.callsOf(method)[2].id().Session != first.id().Session, r.refusesSession())
		return
	}
	wantEqual(t, len(calls), 3)
	newSession := r.refusesSession() || r.reported.GetSettled()
	wantEqual(t, calls[2].id().Session != first.id().Session, newSession)
	wantEqual(t, proto.Equal(calls[2].request, first.request), !newSession)
	wantEqual(t, calls[2].server == calls[1].server, newSession || r.status == codes.ResourceExhausted)
	opened := s.callsOf("OpenSession")
	wantEqual(t, opened[len(opened)-1].request.(*pb.OpenSessionRequest).Group, owner.Load())
	for _, c := range slices.Concat(opened, calls) {
		wantEqual(t, c.cluster, "0000000000000001-0000000000000001")
	}
}

func TestEachFailureOfOtherSteps(t *testing.T) {
	steps := map[string]func(context.Context, *kv739.Client) error{
		"OpenSession": writes["Execute"],
		"Execute":     func(ctx context.Context, c *kv739.Client) error { return errOf(c.Get(ctx, "k")) },
		"Watch": func(ctx context.Context, c *kv739.Client) error {
			return errOf(c.Watch(ctx, kv739.WatchOptions{}))
		},
	}
	for method, step := range steps {
		t.Run(method, func(t *testing.T) {
			forEachRejection(t, func(t *testing.T, r rejection) {
				s := newScript(t, 2, func(c *call) error {
					if c.method == method && c.number == 0 {
						return c.fail(r.status, r.reported)
					} else if c.method == "Watch" {
						c.respond(&pb.WatchResponse{Cursor: "c"})
						return c.hang()
					}
					return nil
				})
				wantError(t, step(patient(t), s.open(t)), r.final)
			})
		})
	}
	// The first map, and the one after a slot move.
	t.Run("GetMap", func(t *testing.T) {
		forEachRejection(t, func(t *testing.T, r rejection) {
			s := newScript(t, 1, func(c *call) error {
				switch {
				case c.method == "GetMap" && (c.number == 0 || c.number == 2):
					return c.fail(r.status, r.reported)
				case c.method == "GetMap" && c.number > 2:
					return c.respond(mapOf(1, 1, 1))
				case c.method == "Execute" && c.id().Session == 1:
					return c.fail(codes.FailedPrecondition, &pb.Error{Code: pb.ErrorCode_WRONG_GROUP, Settled: true})
				}
				return nil
			})
			wantError(t, writes["Execute"](patient(t), s.open(t)), nil)
		})
	})
}

func TestEndOfTheContext(t *testing.T) {
	for name, test := range map[string]struct {
		method   string
		reported *pb.Error
		want     error
	}{
		"no session":  {"OpenSession", nil, context.Canceled},
		"rejected":    {"Execute", &pb.Error{Code: pb.ErrorCode_UNAVAILABLE}, context.Canceled},
		"unknown":     {"Execute", &pb.Error{Code: pb.ErrorCode_UNKNOWN}, kv739.ErrOutcomeUnknown},
		"no response": {"Execute", nil, kv739.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, 1, func(c *call) error {
				if c.method == test.method {
					return c.fail(codes.Unavailable, test.reported)
				}
				return nil
			})
			ctx, cancel := context.WithCancel(patient(t))
			client := open(t, s.target(), afterEachCall(func(method, _ string) {
				if method == test.method {
					cancel()
				}
			}))
			err := writes["Execute"](ctx, client)
			wantError(t, err, test.want)
			wantEqual(t, errors.Is(err, context.Canceled), true)
		})
	}
}

func TestCloseEndsCalls(t *testing.T) {
	arrived := make(chan bool, 100)
	client := newScript(t, 1, func(c *call) error {
		if c.method != "Execute" {
			return nil
		}
		arrived <- true
		return c.hang()
	}).open(t)
	read, write := make(chan error), make(chan error)
	go func() { read <- errOf(client.Get(patient(t), "k")) }()
	go func() { write <- errOf(client.Put(patient(t), "k", nil)) }()
	_, _ = <-arrived, <-arrived
	client.Close()
	wantError(t, <-read, kv739.ErrClosed)
	wantError(t, <-write, kv739.ErrOutcomeUnknown)
	wantError(t, errOf(client.Put(patient(t), "k", nil)), kv739.ErrClosed)
}

func TestFloorStaysAtAWriteInFlight(t *testing.T) {
	arrived, finish := make(chan bool, 100), make(chan bool)
	s := newScript(t, 1, func(c *call) error {
		if c.method == "Execute" && c.id().Sequence == 1 {
			arrived <- true
			<-finish
		}
		return nil
	})
	client := s.open(t)
	slow := make(chan error)
	go func() { slow <- errOf(client.Put(patient(t), "slow", nil)) }()
	<-arrived
	must(client.Put(patient(t), "2", nil))
	must(client.Put(patient(t), "3", nil))
	close(finish)
	wantError(t, <-slow, nil)
	must(client.Put(patient(t), "4", nil))
	for _, c := range s.callsOf("Execute") {
		wantEqual(t, c.id().Floor, map[uint64]uint64{1: 1, 2: 1, 3: 1, 4: 4}[c.id().Sequence])
	}
}

func TestSilentServerIsLeft(t *testing.T) {
	for _, timeout := range []time.Duration{time.Minute, 300 * time.Millisecond} {
		t.Run(timeout.String(), func(t *testing.T) {
			t.Parallel()
			var frozen atomic.Int64
			client := newScript(t, 2, func(c *call) error {
				if c.method == "Execute" && (frozen.CompareAndSwap(0, int64(c.server+1)) || frozen.Load() == int64(c.server+1)) {
					return c.hang()
				}
				return nil
			}).open(t)
			waitFor(t, "a response", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				return errOf(client.Get(ctx, "k")) == nil
			})
		})
	}
}

func TestStrangersAreOutvoted(t *testing.T) {
	var generation atomic.Uint64
	s := newScript(t, 3, func(c *call) error {
		own := mapOf(1, generation.Load(), 0)
		if c.server == 0 {
			own = mapOf(2, 0, 0)
		}
		if name := fmt.Sprintf("%016x-%016x", own.ClusterId, own.Generation); c.cluster != "" && c.cluster != name {
			c.SetTrailer(metadata.Pairs("kv739-cluster", name))
			return c.fail(codes.Unavailable, nil)
		}
		if c.method == "GetMap" {
			return c.respond(own)
		}
		return nil
	})
	for range 5 {
		client := s.open(t)
		must(client.Put(patient(t), "k", nil))
		generation.Add(1)
		must(client.Get(patient(t), "k"))
		must(client.Put(patient(t), "k", nil))
	}
	wantEqual(t, s.sessions.Load(), 10) // none outlives its generation
	for _, c := range s.callsOf("Execute") {
		wantEqual(t, c.cluster[:16], "0000000000000001")
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := kv739.Open(ctx, s.addresses[0]+","+s.addresses[1]+"?tls=off")
	wantEqual(t, errors.Is(err, context.DeadlineExceeded), true)
}

func TestBadTargets(t *testing.T) {
	for _, target := range []string{
		"", "127.0.0.1:", "127.0.0.1:x", "127.0.0.1:70000", "127.0.0.1,,127.0.0.2", "./cluster.conf", "dns://",
		"http://127.0.0.1", "127.0.0.1?namespace=", "127.0.0.1?color=blue", "127.0.0.1?tls=yes", "127.0.0.1?ca=missing.crt",
	} {
		t.Run(target, func(t *testing.T) { wantError(t, errOf(kv739.Open(t.Context(), target)), kv739.ErrInvalid) })
	}
}
