package kv739

import (
	"context"
	"iter"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// Range selects the keys from From up to, but not including, To that begin with
// Prefix. An empty field sets no bound. Keys compare as bytes.
type Range struct {
	From, To, Prefix string

	Reverse  bool   // the highest key first
	KeysOnly bool   // omit the values
	Stale    bool   // any replica may respond, possibly with old data
	PageSize uint32 // keys in one request; 0 means the server's limit
}

// Entry is one key of a [Range].
type Entry struct {
	Key string
	Result
}

// Range yields keys in order, and fetches one page at a time. An error ends the
// sequence. If the context has no deadline, each page gets the default.
//
// A key that exists throughout appears exactly once. To see one instant, use a [View].
func (c *Client) Range(ctx context.Context, keys Range) iter.Seq2[Entry, error] {
	return c.rangeIn(ctx, keys, 0)
}

func (c *Client) rangeIn(ctx context.Context, keys Range, view uint64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		request := &pb.RangeRequest{
			From: c.fullKey(keys.From), To: c.fullKey(keys.To), Prefix: []byte(c.prefix + keys.Prefix),
			Reverse: keys.Reverse, KeysOnly: keys.KeysOnly, MaxKeys: keys.PageSize, View: view,
		}
		if keys.Stale {
			request.Consistency = pb.Consistency_STALE
		}
		for more := true; more; {
			var page pb.RangeResponse
			if err := c.call(ctx, methodRange, request, &page); err != nil {
				yield(Entry{}, err)
				return
			}
			for _, e := range page.Entries {
				entry := Entry{c.ownKey(e.Key), Result{true, e.Value, e.Version, duration(e.TtlMs), e.Expiry, e.Hash, e.Collection}}
				if entry.Key != "" && !yield(entry, nil) {
					return
				}
			}
			if more = page.More; keys.Reverse {
				request.To = page.NextKey
			} else {
				request.From = page.NextKey
			}
		}
	}
}
