package kv739

import (
	"context"
	"sync/atomic"
	"time"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// WatchOptions select the keys of a [Watch], and where it starts.
type WatchOptions struct {
	Key    string // one key; if it is empty, all keys with Prefix
	Prefix string
	Cursor string // resume an earlier watch of the same keys
	List   bool   // without a Cursor: first deliver the current keys, then EventSynced
	Relist bool   // instead of ErrGone, deliver EventReset and list the keys again
}

// EventType says what an [Event] reports.
type EventType string

// The types of events.
const (
	EventPut     EventType = "put"
	EventDelete  EventType = "delete"
	EventExpired EventType = "expired"
	EventTouched EventType = "touched" // only the time to live has changed
	EventSynced  EventType = "synced"  // the listing is complete
	EventReset   EventType = "reset"   // forget all keys; a new listing follows
)

var eventTypes = map[pb.WatchEvent_Kind]EventType{
	pb.WatchEvent_PUT: EventPut, pb.WatchEvent_DELETE: EventDelete, pb.WatchEvent_EXPIRED: EventExpired,
	pb.WatchEvent_TOUCHED: EventTouched, pb.WatchEvent_SYNCED: EventSynced, pb.WatchEvent_RESET: EventReset,
}

// Event is one change of a key, or a mark of a listing.
type Event struct {
	Type   EventType
	Key    string // empty for EventSynced and EventReset
	Result        // the key's state after the change
	Listed bool   // the put is part of a listing
}

// Watch delivers each change of its keys once, and in order for each key. It
// resumes at another server if necessary. If that interrupts a listing, it
// delivers [EventReset] and lists again.
//
// Only Close is safe for concurrent use.
type Watch struct {
	client    *Client
	life      context.Context // ends with Close
	end       context.CancelFunc
	responses chan *pb.WatchResponse // closed when the watch has ended
	problem   atomic.Pointer[Error]  // why there is no stream now; nil if there is one

	current *pb.WatchResponse // has the events that Next has yet to return
	cursor  string
}

// Watch returns when the watch has started, so that it misses no later write.
// The context limits only that wait. The watch runs until it is closed.
func (c *Client) Watch(ctx context.Context, options WatchOptions) (*Watch, error) {
	request := &pb.WatchRequest{
		Keys: &pb.WatchRequest_Prefix{Prefix: []byte(c.prefix + options.Prefix)}, Cursor: options.Cursor,
		List: options.List, Relist: options.Relist, ProgressMs: uint32(progressInterval / time.Millisecond),
	}
	if options.Key != "" && options.Prefix != "" {
		return nil, failure(ErrInvalid, "a watch has a Key or a Prefix, not both")
	} else if options.Key != "" {
		request.Keys = &pb.WatchRequest_Key{Key: c.fullKey(options.Key)}
	}
	w := &Watch{client: c, responses: make(chan *pb.WatchResponse), cursor: options.Cursor}
	w.life, w.end = context.WithCancel(c.life)
	go w.follow(request)
	ctx, cancel := c.bound(ctx)
	defer cancel()
	if err := w.receive(ctx); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// Next waits for the next event, without a default deadline. If the context
// ends, no event is lost, and Next can be called again. Other errors are final.
func (w *Watch) Next(ctx context.Context) (Event, error) {
	for {
		for len(w.current.Events) > 0 && w.life.Err() == nil {
			e := w.current.Events[0]
			w.current.Events = w.current.Events[1:]
			w.saveCursor()
			found := e.Kind == pb.WatchEvent_PUT || e.Kind == pb.WatchEvent_TOUCHED
			event := Event{eventTypes[e.Kind], w.client.ownKey(e.Key),
				Result{found, e.Value, e.Version, duration(e.TtlMs), e.Expiry, e.Hash, e.Collection}, e.Listed}
			if event.Key != "" || len(e.Key) == 0 {
				return event, nil
			}
		}
		if err := w.receive(ctx); err != nil {
			return Event{}, err
		}
	}
}

// Cursor returns a position for [WatchOptions] that skips no event which Next
// has yet to return. It may repeat the latest events. It is empty during a
// listing; list again to resume from there.
func (w *Watch) Cursor() string { return w.cursor }

// Close ends the watch. Next then returns [ErrClosed].
func (w *Watch) Close() { w.end() }

// receive takes the next response.
func (w *Watch) receive(ctx context.Context) error {
	select {
	case response, open := <-w.responses:
		if w.life.Err() != nil {
			return &Error{kind: ErrClosed}
		} else if !open {
			return w.problem.Load()
		}
		w.current = response
		w.saveCursor()
		return nil
	case <-ctx.Done():
		if problem := w.problem.Load(); problem != nil {
			return interruption(ctx, problem.kind, problem.detail)
		}
		return interruption(ctx, ErrTimeout, "no event")
	}
}

func (w *Watch) saveCursor() {
	if len(w.current.Events) == 0 || w.current.Cursor == "" {
		w.cursor = w.current.Cursor
	}
}
