package kv739

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	shortestLease = 100 * time.Millisecond
	longestLease  = 10 * 365 * 24 * time.Hour
)

// Lease keeps keys alive while the program runs. It renews each key after a
// third of the time to live. It is lost if another client changes one of its
// keys, or four fifths of the time to live after the last successful renewal
// was sent, which is before the servers let the key expire.
//
// It is safe for concurrent use.
type Lease struct {
	client *Client
	ttl    time.Duration
	life   context.Context // its cause is why the lease has ended
	end    context.CancelCauseFunc

	mu      sync.Mutex
	closed  bool
	keys    map[string]*leasedKey // after Close, those that may still exist
	putting map[string]bool
}

type leasedKey struct {
	version uint64
	sent    time.Time // of the last successful put or renewal
}

// NewLease returns a lease without keys. The time to live is at least 100 ms.
func (c *Client) NewLease(ttl time.Duration) *Lease {
	l := &Lease{client: c, ttl: ttl, keys: map[string]*leasedKey{}, putting: map[string]bool{}}
	l.life, l.end = context.WithCancelCause(c.life)
	if ttl < shortestLease || ttl > longestLease {
		l.end(failure(ErrInvalid, "the time to live is %v; for a lease or lock it must be 100ms to 10 years", ttl))
	}
	return l
}

// Put writes a key, and keeps it alive.
func (l *Lease) Put(ctx context.Context, key string, value []byte) error {
	if l.life.Err() != nil {
		return l.Err()
	}
	l.mu.Lock()
	busy := l.putting[key]
	l.putting[key] = true
	l.mu.Unlock()
	if busy {
		return failure(ErrInvalid, "an earlier put of %q with this lease is still in progress", key)
	}
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.putting, key)
	}()
	sent := time.Now()
	put, err := l.client.Set(ctx, key, value, TTL(l.ttl), asLease)
	if err == nil && !l.keep(key, put.Version, sent) {
		_ = l.Close(ctx) // the key expires if this fails
	}
	return err
}

// Detach stops the renewals of a key, which then expires.
func (l *Lease) Detach(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.keys, key)
}

// Lost returns a channel that is closed when the lease is lost or closed.
func (l *Lease) Lost() <-chan struct{} { return l.life.Done() }

// Err returns nil while the lease holds, and then [ErrLost] or [ErrClosed]. It
// reads the clock, so it is right even just after the process was stopped.
func (l *Lease) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, key := range l.keys {
		l.loseIfLate(name, key, nil)
	}
	err := context.Cause(l.life)
	if err == ErrClosed {
		return &Error{kind: ErrClosed}
	}
	return err
}

// Close ends the lease, and deletes those of its keys that nobody has changed.
// It gets a second more than the context, so a deferred call works even after
// the context has ended. After an error, the remaining keys expire, unless
// another Close deletes them.
func (l *Lease) Close(ctx context.Context) error {
	l.end(ErrClosed)
	ctx, cancel := outlast(ctx)
	defer cancel()
	l.mu.Lock()
	l.closed = true
	results, count := make(chan error, len(l.keys)), len(l.keys)
	for name, key := range l.keys {
		go func(version uint64) {
			err := l.client.release(ctx, name, version)
			l.mu.Lock()
			defer l.mu.Unlock()
			if results <- err; err == nil && key.version == version {
				delete(l.keys, name)
			}
		}(key.version)
	}
	l.mu.Unlock()
	var last error
	for range count {
		if err := <-results; err != nil {
			last = err
		}
	}
	return last
}

// release deletes a key if it still has this version.
func (c *Client) release(ctx context.Context, key string, version uint64) error {
	if _, err := c.Delete(ctx, key, IfVersion(version)); !errors.Is(err, ErrConflict) {
		return err
	}
	return nil
}

// keep renews a key whose put was sent then. It returns false after Close.
func (l *Lease) keep(name string, version uint64, sent time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys[name] == nil {
		l.keys[name] = &leasedKey{}
		go l.renew(name, l.keys[name])
	}
	*l.keys[name] = leasedKey{version, sent}
	return !l.closed
}

// renew runs until the key is detached or the lease ends.
func (l *Lease) renew(name string, key *leasedKey) {
	var problem error
	for {
		l.mu.Lock()
		state, attached := *key, l.keys[name] == key
		if attached {
			l.loseIfLate(name, key, problem)
		}
		l.mu.Unlock()
		if !attached || l.life.Err() != nil {
			return
		}
		if wait := time.Until(state.sent.Add(l.ttl / 3)); wait > 0 {
			sleep(l.life, wait)
			continue
		}
		// The renewal ends in time to report the loss.
		ctx, cancel := context.WithDeadline(l.life, l.lossTime(&state))
		sent := time.Now()
		_, problem = l.client.Touch(ctx, name, l.ttl, IfVersion(state.version), asLease)
		l.record(name, key, state.version, sent, problem)
		sleep(ctx, firstPause)
		cancel()
	}
}

// record takes the outcome of a renewal of this version.
func (l *Lease) record(name string, key *leasedKey, version uint64, sent time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The lease's own puts change the version, too.
	if l.keys[name] != key || key.version != version {
		return
	}
	l.loseIfLate(name, key, err)
	if err == nil {
		key.sent = sent
	} else if errors.Is(err, ErrConflict) && !l.putting[name] {
		l.end(failure(ErrLost, "the key %q was overwritten or deleted, or has expired", name))
	}
}

func (l *Lease) lossTime(key *leasedKey) time.Time { return key.sent.Add(l.ttl * 4 / 5) }

func (l *Lease) loseIfLate(name string, key *leasedKey, problem error) {
	if time.Now().Before(l.lossTime(key)) {
		return
	}
	lost := failure(ErrLost, "the key %q was not renewed within %v", name, l.ttl*4/5)
	if problem != nil {
		lost.detail += " (" + problem.Error() + ")"
	}
	l.end(lost)
}
