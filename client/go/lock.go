package kv739

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// Renewals of a lock that was won too slowly, before the call fails.
const maxConfirmations = 3

// Lock is a key that one holder has at a time, and keeps with a [Lease]. It also
// excludes the holders in other languages. It is safe for concurrent use.
type Lock struct {
	lease *Lease
	key   string
	token uint64
}

// Token returns the fencing token, which is higher for each later holder.
func (l *Lock) Token() uint64 { return l.token }

// Guard holds as long as the lock does. No lock can stop a holder that was
// paused, so put it into each transaction that the lock protects.
func (l *Lock) Guard() Compare { return VersionIs(l.key, l.token) }

// Lost returns a channel that is closed when the lock is lost or released.
func (l *Lock) Lost() <-chan struct{} { return l.lease.Lost() }

// Err returns nil while the lock is held; see [Lease.Err].
func (l *Lock) Err() error { return l.lease.Err() }

// Unlock releases the lock, even if the context has ended; see [Lease.Close].
// After an error, the lock is free when its key expires.
func (l *Lock) Unlock(ctx context.Context) error { return l.lease.Close(ctx) }

// Lock waits for a lock, without a default deadline. Waiters have no order. If
// the holder dies, the lock is free after ttl. Others can read the value, for
// example to learn who has won an election.
func (c *Client) Lock(ctx context.Context, key string, value []byte, ttl time.Duration) (*Lock, error) {
	var unknown error
	for window, factor := firstPause, time.Duration(1); ; {
		sent := time.Now()
		lock, err := c.TryLock(ctx, key, value, ttl)
		if err == nil {
			return lock, nil
		} else if errors.Is(err, ErrOutcomeUnknown) {
			unknown = err
		} else if errors.Is(err, ErrLocked) {
			// Every release wakes all waiters. As in Update, their pauses grow with the
			// latency of an attempt, which grows with their number.
			window = min(firstPause+factor*time.Since(sent), longConflictPause)
			factor = min(2*factor, conflictPauseFactor)
			err = c.awaitAbsence(ctx, key)
		}
		if err != nil && !isRetryable(err) && ctx.Err() == nil {
			return nil, err
		}
		if !sleep(ctx, rand.N(window)) {
			if unknown != nil {
				return nil, &Error{ErrOutcomeUnknown, "an attempt may have created the lock's key", ctx.Err()}
			}
			return nil, interruption(ctx, ErrTimeout, "the lock was not acquired")
		}
	}
}

// TryLock is like Lock, but returns [ErrLocked] instead of waiting for another
// holder. Both may take a second longer than the context, to undo an attempt.
// After [ErrOutcomeUnknown], the lock is not held, but its key may exist for ttl.
func (c *Client) TryLock(ctx context.Context, key string, value []byte, ttl time.Duration) (lock *Lock, err error) {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	if ctx.Err() != nil {
		return nil, interruption(ctx, ErrTimeout, "")
	}
	lease := c.NewLease(ttl)
	if err := lease.Err(); err != nil {
		return nil, err
	}
	defer func() {
		if lock == nil {
			lease.end(ErrClosed)
		}
	}()
	grace, stop := outlast(ctx)
	defer stop()
	token, sent, err := c.claim(grace, key, value, ttl)
	if err == nil && ctx.Err() != nil {
		if err = c.release(grace, key, token); err == nil {
			return nil, interruption(ctx, ErrTimeout, "the lock was acquired too late")
		}
		err = &Error{ErrOutcomeUnknown, "the lock was acquired too late, and not released", ctx.Err()}
	}
	if err != nil {
		return nil, err
	}
	lease.keep(key, token, sent)
	return &Lock{lease, key, token}, nil
}

// claim creates the key, and returns its version and when its time to live began.
func (c *Client) claim(ctx context.Context, key string, value []byte, ttl time.Duration) (uint64, time.Time, error) {
	sent := time.Now()
	put, err := c.CompareAndSwap(ctx, key, 0, value, TTL(ttl), asLease)
	// After a slow response, too little of the time to live is certain to be left.
	for confirmations := 0; err == nil && time.Since(sent) >= ttl/2; confirmations++ {
		if confirmations == maxConfirmations {
			return 0, sent, failure(ErrOutcomeUnknown, "the cluster responds too slowly for a lock of %v; use a longer one", ttl)
		}
		sent = time.Now()
		if _, err = c.Touch(ctx, key, ttl, IfVersion(put.Version), asLease); err != nil && !errors.Is(err, ErrConflict) {
			err = failure(ErrOutcomeUnknown, "the lock's key was created, but not renewed (%v)", err)
		}
	}
	if errors.Is(err, ErrConflict) {
		err = failure(ErrLocked, "%q", key)
	}
	return put.Version, sent, err
}

// awaitAbsence returns when the key has been seen missing.
func (c *Client) awaitAbsence(ctx context.Context, key string) error {
	watch, err := c.Watch(ctx, WatchOptions{Key: key, List: true, Relist: true})
	if err != nil {
		return err
	}
	defer watch.Close()
	for exists := false; ; {
		event, err := watch.Next(ctx)
		if err != nil {
			return err
		}
		if event.Type != EventSynced {
			exists = event.Found
		}
		if !exists && event.Type != EventReset {
			return nil
		}
	}
}
