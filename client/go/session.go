package kv739

import (
	"context"
	"sync"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// sessionWindow is how far above the floor a group accepts a sequence.
const sessionWindow = 8192

// session numbers this client's writes to one group.
type session struct {
	group   uint64
	opening gate
	id      uint64        // 0 until it is open; guarded by opening
	window  chan struct{} // has an element for each sequence from the floor on

	mu    sync.Mutex
	floor uint64 // the lowest sequence that is in flight, or else the next one
	ended []bool // for the sequences from the floor on
}

func (m *clusterMap) sessionOf(group uint64) *session {
	s, found := m.sessions.Load(group)
	if !found {
		s, _ = m.sessions.LoadOrStore(group, &session{
			group: group, opening: newGate(), window: make(chan struct{}, sessionWindow), floor: 1,
		})
	}
	return s.(*session)
}

// begin returns the next id, and opens the session first if necessary.
func (s *session) begin(ctx context.Context, c *Client) (*pb.WriteId, *setback) {
	id, failed := s.open(ctx, c)
	if failed != nil {
		return nil, failed
	}
	select {
	case s.window <- struct{}{}:
	case <-ctx.Done():
		return nil, &setback{err: interruption(ctx, ErrOverloaded, "too many writes of this client are in flight")}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = append(s.ended, false)
	return &pb.WriteId{Session: id, Sequence: s.floor + uint64(len(s.ended)-1), Floor: s.floor}, nil
}

func (s *session) open(ctx context.Context, c *Client) (uint64, *setback) {
	if !s.opening.enter(ctx) {
		return 0, &setback{err: interruption(ctx, ErrTimeout, "no session could be opened")}
	}
	defer s.opening.leave()
	if s.id == 0 {
		request, response := &pb.OpenSessionRequest{Group: s.group, Forward: true}, &pb.OpenSessionResponse{}
		if failed := c.resend(ctx, rpc{method: methodOpenSession, request: request, response: response}); failed != nil {
			return 0, failed
		}
		if s.id = response.Session; s.id == 0 {
			return 0, &setback{err: failure(ErrInternal, "the server's response contains no session")}
		}
	}
	return s.id, nil
}

// end records that the sequence will not be sent again.
func (s *session) end(sequence uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended[sequence-s.floor] = true
	for len(s.ended) > 0 && s.ended[0] {
		s.ended = s.ended[1:]
		s.floor++
		<-s.window
	}
}

// write applies r at most once. key chooses the group, and id points into r.request.
func (c *Client) write(ctx context.Context, r rpc, key []byte, id **pb.WriteId) error {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	r.writes = true
	var pace backoff
	for {
		cluster := c.cluster.Load()
		group, found := cluster.ownerOf(key)
		if !found {
			return failure(ErrInternal, "the cluster map has no group for the key")
		}
		session := cluster.sessionOf(group)
		var failed *setback
		if *id, failed = session.begin(ctx, c); failed == nil {
			failed = c.resend(ctx, r)
			session.end((*id).Sequence)
		}
		if failed == nil {
			return nil
		}
		switch failed.reported.GetCode() {
		case pb.ErrorCode_NOT_A_NUMBER, pb.ErrorCode_OUT_OF_RANGE:
			return failed.err // the session gives this response to all attempts
		case pb.ErrorCode_WRONG_GROUP:
			// It is settled, or there was no session: no attempt has taken effect.
		case pb.ErrorCode_SESSION_UNKNOWN, pb.ErrorCode_SEQUENCE_REFUSED:
			cluster.sessions.CompareAndDelete(group, session)
			if failed.inDoubt {
				return failed.ofWrite()
			}
		default:
			return failed.ofWrite()
		}
		if pace.failures++; pace.failures > 1 {
			pace.pause(ctx)
		}
		if c.refresh(ctx, cluster); ctx.Err() != nil {
			return interruption(ctx, ErrTimeout, failed.err.detail)
		}
	}
}

func (s *setback) ofWrite() *Error {
	if s.inDoubt {
		return &Error{ErrOutcomeUnknown, s.err.detail, s.err.ended}
	}
	return s.err
}
