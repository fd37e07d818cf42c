package kv739

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

const (
	firstPause     = 20 * time.Millisecond
	longestPause   = 500 * time.Millisecond
	largestRequest = 16 << 20 // above it, gRPC would fail without the trailer
)

// call sends a request that has no WriteId, until it succeeds or is rejected.
func (c *Client) call(ctx context.Context, method string, request, response proto.Message) error {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	if s := c.resend(ctx, rpc{method: method, request: request, response: response}); s != nil {
		return s.err
	}
	return nil
}

// resend sends r unchanged until it succeeds, ctx ends, or a failure needs the
// caller. The setback is in doubt if any attempt was.
func (c *Client) resend(ctx context.Context, r rpc) *setback {
	if size := proto.Size(r.request); size > largestRequest {
		return &setback{err: failure(ErrInvalid, "the request has %d bytes, far more than the limit", size)}
	}
	last := &setback{err: &Error{kind: ErrTimeout}}
	// An attempt that the deadline cuts off turns a failure into an unknown outcome.
	reserve := min(timeLeft(ctx)/10, 100*time.Millisecond)
	var pace backoff
	for ctx.Err() == nil {
		l, err := c.servers.acquire()
		if err != nil {
			return &setback{err: err, inDoubt: last.inDoubt}
		}
		s := l.attempt(c.nameCluster(ctx), r)
		l.release()
		if s == nil {
			return nil
		}
		s.inDoubt = s.inDoubt || last.inDoubt
		if s.final || needsAnotherSession(r, s.reported) {
			return s
		}
		if ctx.Err() != nil || timeLeft(ctx) <= 0 {
			if l.isSilent() {
				c.servers.turnFrom(l)
			}
			if last.err.detail != "" {
				s.err = last.err // it says more than "deadline exceeded"
			}
		} else if s.err.kind == ErrOverloaded {
			pace.pause(ctx)
		} else {
			c.failOver(ctx, l, s, &pace)
		}
		if last = s; timeLeft(ctx) <= 0 || r.writes && !s.inDoubt && timeLeft(ctx) < reserve {
			<-ctx.Done()
		}
	}
	return &setback{err: interruption(ctx, last.err.kind, last.err.detail), inDoubt: last.inDoubt}
}

// failOver leaves the server of l, and pauses after each round of servers.
func (c *Client) failOver(ctx context.Context, l *link, s *setback, pace *backoff) {
	c.servers.turnFrom(l)
	c.checkStranger(ctx, l.address, s.cluster)
	if pace.failures++; pace.failures%len(c.servers.inOrder()) == 0 {
		pace.pause(ctx)
	}
}

func needsAnotherSession(r rpc, reported *pb.Error) bool {
	switch reported.GetCode() {
	case pb.ErrorCode_SESSION_UNKNOWN, pb.ErrorCode_SEQUENCE_REFUSED:
		return r.writes
	case pb.ErrorCode_WRONG_GROUP:
		return r.writes && reported.Settled || r.method == methodOpenSession
	}
	return false
}

// backoff makes pauses that double, with jitter.
type backoff struct {
	failures int
	longest  time.Duration
}

func (b *backoff) pause(ctx context.Context) {
	b.longest = min(max(2*b.longest, firstPause), longestPause)
	sleep(ctx, b.longest/2+rand.N(b.longest/2))
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}

func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return math.MaxInt64
}

// gate is a mutex for which a caller waits only as long as its context lasts.
type gate chan struct{}

func newGate() gate { return make(gate, 1) }

func (g gate) enter(ctx context.Context) bool {
	select {
	case g <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (g gate) leave() { <-g }
