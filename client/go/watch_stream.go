package kv739

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

const (
	progressInterval = time.Second
	longestSilence   = 3 * progressInterval
	demotionInterval = 5 * time.Second
)

// resumption is where the next stream of a watch starts.
type resumption struct {
	request *pb.WatchRequest
	listing bool // the last response was part of a listing
	pace    backoff
}

// follow passes responses to Next, from one server after another.
func (w *Watch) follow(request *pb.WatchRequest) {
	defer close(w.responses)
	for at := (resumption{request: request}); w.life.Err() == nil; {
		l, err := w.client.servers.acquire()
		if err != nil {
			w.problem.Store(err)
			return
		}
		failed := w.stream(l, &at)
		l.release()
		w.problem.Store(failed.err)
		if failed.final || w.life.Err() != nil {
			return
		}
		if w.client.failOver(w.life, l, failed, &at.pace); failed.err.kind == ErrOverloaded {
			at.pace.pause(w.life)
		}
	}
}

// stream reads from one server until that fails.
func (w *Watch) stream(l *link, at *resumption) *setback {
	identity := w.client.cluster.Load().identity
	ctx, cancel := context.WithCancel(w.client.nameCluster(w.life))
	defer cancel()
	watchdog := time.AfterFunc(attemptTimeout, cancel)
	defer watchdog.Stop()
	if err := l.connect(ctx); err != nil {
		return &setback{err: err}
	}
	watchdog.Reset(longestSilence)
	stream, err := l.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, methodWatch)
	if err != nil {
		return classify(l, err, nil, false)
	}
	// RecvMsg reports the failures of these two.
	_ = stream.SendMsg(at.request)
	_ = stream.CloseSend()
	for first := true; ; first = false {
		response := &pb.WatchResponse{}
		if err := stream.RecvMsg(response); err != nil {
			failed := classify(l, err, stream.Trailer(), false)
			if ctx.Err() != nil {
				failed.err = failure(ErrTimeout, "%s has not responded for %v", l.address, longestSilence)
			} else if !first && failed.err.kind == ErrDenied {
				failed.final = false // a new connection may find a renewed certificate
			}
			return failed
		}
		watchdog.Stop() // a slow program is not the server's fault
		l.accepted.Store(true)
		w.problem.Store(nil)
		if first && at.listing {
			response.Events = slices.Insert(response.Events, 0, &pb.WatchEvent{Kind: pb.WatchEvent_RESET})
		}
		// Next returns all events of a response before it takes another.
		at.advance(response.Cursor)
		idle := len(response.Events) == 0
		select {
		case w.responses <- response:
		case <-w.life.Done():
			return &setback{err: &Error{kind: ErrClosed}}
		}
		if idle && (w.client.cluster.Load().identity != identity || w.client.isDemoted(ctx, l)) {
			return &setback{err: failure(ErrUnavailable, "the cluster of %s no longer serves this client", l.address)}
		}
		watchdog.Reset(longestSilence)
	}
}

// isDemoted asks the server, but only once in demotionInterval for all watches.
// A demoted cluster keeps their streams open.
func (c *Client) isDemoted(ctx context.Context, l *link) bool {
	last, now := c.demotionChecked.Load(), time.Now()
	if now.Sub(*last) < demotionInterval || !c.demotionChecked.CompareAndSwap(last, &now) {
		return false
	}
	var fetched pb.GetMapResponse
	failed := l.attempt(ctx, rpc{method: methodGetMap, request: &pb.GetMapRequest{}, response: &fetched})
	return failed == nil && fetched.Closed.GetDemoted()
}

func (r *resumption) advance(cursor string) {
	sent := r.request // which gRPC's handlers may still read
	r.listing, r.pace.longest = cursor == "", 0
	r.request = &pb.WatchRequest{
		Keys: sent.Keys, Relist: sent.Relist, ProgressMs: sent.ProgressMs, Cursor: cursor, List: r.listing,
	}
}
