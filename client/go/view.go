package kv739

import (
	"context"
	"iter"
	"time"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// View shows the whole cluster at one instant. Reads of a lost view return
// [ErrGone]. It is safe for concurrent use.
type View struct {
	client       *Client
	token        uint64
	stopRenewals context.CancelFunc // nil if another program has opened the view
}

// View opens a view, and renews it until it is closed. If the program dies, the
// view ends within ttl, which is 1 second to 10 minutes.
func (c *Client) View(ctx context.Context, ttl time.Duration) (*View, error) {
	if ttl < time.Second {
		return nil, failure(ErrInvalid, "the time to live is %v; for a view it must be at least 1s", ttl)
	}
	var opened pb.ViewResponse
	if err := c.call(ctx, methodView, &pb.ViewRequest{TtlMs: milliseconds(ttl)}, &opened); err != nil {
		return nil, err
	}
	life, stop := context.WithCancel(c.life)
	go func() {
		renewal := &pb.ViewRequest{View: opened.View, TtlMs: milliseconds(ttl)}
		for pause := ttl / 3; sleep(life, pause); {
			if err := c.call(life, methodView, renewal, &pb.ViewResponse{}); err == nil {
				pause = ttl / 3
			} else if pause = firstPause; !isRetryable(err) {
				return
			}
		}
	}()
	return &View{c, opened.View, stop}, nil
}

// AttachView reads the view that has this token, but neither renews nor closes it.
func (c *Client) AttachView(token uint64) (*View, error) {
	if token == 0 {
		return nil, failure(ErrInvalid, "no view has the token 0")
	}
	return &View{client: c, token: token}, nil
}

// Token identifies the view for [Client.AttachView], in any process.
func (v *View) Token() uint64 { return v.token }

// Get reads a key as it was at the view's instant.
func (v *View) Get(ctx context.Context, key string) (Result, error) {
	return v.client.Get(ctx, key, Option{func(r *pb.ExecuteRequest) {
		r.OptionalView = &pb.ExecuteRequest_View{View: v.token}
	}})
}

// Range is [Client.Range] at the view's instant.
func (v *View) Range(ctx context.Context, keys Range) iter.Seq2[Entry, error] {
	return v.client.rangeIn(ctx, keys, v.token)
}

// Close lets the servers free the old data that the view holds. Like
// [Lease.Close], it gets a second more than the context.
func (v *View) Close(ctx context.Context) error {
	if v.stopRenewals == nil {
		return nil
	}
	v.stopRenewals()
	ctx, cancel := outlast(ctx)
	defer cancel()
	return v.client.call(ctx, methodView, &pb.ViewRequest{View: v.token, Close: true}, &pb.ViewResponse{})
}
