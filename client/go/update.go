package kv739

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	maxKeyBytes    = 256
	maxComparisons = 1000
	maxTxnBytes    = 4 << 20
)

// Values has the state of each key that [Client.Update] has read.
type Values map[string]Result

// Update reads the keys at one instant, calls compute, and commits the returned
// operations if no key has been written or touched since. Without operations,
// it changes nothing. An error of compute ends Update, and is returned as it is.
//
// After a conflict, Update pauses and starts over, so compute should have no
// side effects. If the context ends first, the error is [ErrTimeout].
func (c *Client) Update(ctx context.Context, keys []string, compute func(Values) ([]Op, error)) error {
	if len(keys) == 0 {
		return failure(ErrInvalid, "Update needs at least one key to read")
	}
	ctx, cancel := c.bound(ctx)
	defer cancel()
	var gets []Op
	seen := make(map[string]bool, len(keys))
	for _, key := range keys {
		if !seen[key] {
			seen[key], gets = true, append(gets, Get(key))
		}
	}
	for contest := (contention{}); ; {
		read, err := c.Txn(ctx, Txn{Then: gets})
		if err != nil {
			return err
		}
		if len(read.Results) != len(gets) {
			return failure(ErrInternal, "the server's result of the transaction is malformed")
		}
		values := make(Values, len(gets))
		for i, get := range gets {
			values[get.key] = read.Results[i]
		}
		ops, err := compute(values)
		if err != nil || len(ops) == 0 {
			return err
		}
		// A commit that the deadline cuts off would have an unknown outcome.
		if contest.latency >= timeLeft(ctx) {
			return contest.timeout()
		}
		sent := time.Now()
		if commit, err := c.Txn(ctx, Txn{If: guards(gets, read.Results, ops), Then: ops}); err != nil || commit.Succeeded {
			return err
		}
		pause := contest.pause(time.Since(sent), timeLeft(ctx))
		if pause+contest.latency >= timeLeft(ctx) {
			return contest.timeout()
		}
		sleep(ctx, pause)
	}
}

// guards compares all versions. A touch keeps the version, so it also compares
// as many expiries as fit into the transaction.
func guards(gets []Op, read []Result, ops []Op) []Compare {
	bytesLeft := maxTxnBytes
	for _, op := range ops {
		bytesLeft -= maxKeyBytes + len(op.value)
	}
	room := min(maxComparisons, bytesLeft/maxKeyBytes)
	compares := make([]Compare, 0, 2*len(gets))
	for i, get := range gets {
		compares = append(compares, VersionIs(get.key, read[i].Version))
	}
	for i, get := range gets {
		if read[i].Version != 0 && len(compares) < room {
			compares = append(compares, ExpiryIs(get.key, read[i].Expiry))
		}
	}
	return compares
}

// contention paces the attempts of one Update, as kv/request/update.cc explains.
type contention struct {
	conflicts int
	latency   time.Duration // of the last failed commit
	window    time.Duration // the longest pause
}

func (c *contention) pause(latency, left time.Duration) time.Duration {
	const factor, long = 32, 2 * time.Second
	c.latency = latency
	c.window = max(c.window, min(factor*latency<<min(c.conflicts, 2), long), 4*latency)
	c.conflicts++
	return rand.N(max(0, min(left/3, c.window)) + 1)
}

func (c *contention) timeout() error {
	return &Error{ErrTimeout, fmt.Sprintf("%d commits failed because the keys had changed", c.conflicts), context.DeadlineExceeded}
}
