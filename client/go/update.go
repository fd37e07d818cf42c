package kv739

import (
	"context"
	"time"

	pb "kv739.example/kv739.git/client/go/kv739v1"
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
// After a conflict, Update starts over and takes turns with the other callers,
// so compute should be quick and have no side effects. If the context ends
// first, the error is [ErrTimeout].
func (c *Client) Update(ctx context.Context, keys []string, compute func(Values) ([]Op, error)) error {
	if len(keys) == 0 {
		return failure(ErrInvalid, "Update needs at least one key to read")
	}
	ctx, cancel := c.bound(ctx)
	defer cancel()
	contest := newContention(keys)
	for {
		if conflict, err := c.attemptUpdate(ctx, contest, compute); !conflict {
			return err
		}
		pause := contest.pause(timeLeft(ctx))
		if pause+contest.latency >= timeLeft(ctx) {
			return contest.timeout()
		}
		sleep(ctx, pause)
	}
}

// attemptUpdate reads, computes and commits once.
func (c *Client) attemptUpdate(ctx context.Context, contest *contention, compute func(Values) ([]Op, error)) (conflict bool, err error) {
	reserving, releasing := &pb.TxnRequest{}, &pb.TxnRequest{}
	if contest.holder != 0 {
		reserving.Turn, releasing.Turn = &pb.TxnRequest_Reserve{Reserve: contest.holder}, &pb.TxnRequest_Release{Release: contest.holder}
	}
	gets := make([]Op, len(contest.keys))
	for i, key := range contest.keys {
		gets[i] = Get(key)
	}
	read, err := c.txn(ctx, Txn{Then: gets}, reserving)
	if err != nil {
		return false, err
	}
	defer c.releaseTurn(ctx, contest)
	if len(read.Results) != len(gets) {
		return false, failure(ErrInternal, "the server's result of the transaction is malformed")
	}
	contest.observe(read.Results)
	values := make(Values, len(gets))
	for i, key := range contest.keys {
		values[key] = read.Results[i]
	}
	started := time.Now()
	ops, err := compute(values)
	if err != nil || len(ops) == 0 {
		return false, err
	}
	// A commit that the deadline cuts off would have an unknown outcome.
	if contest.latency >= timeLeft(ctx) {
		return false, contest.timeout()
	}
	sent := time.Now()
	commit, err := c.txn(ctx, Txn{If: guards(contest.keys, read.Results, ops), Then: ops}, releasing)
	if err != nil {
		return false, err
	}
	contest.holder, contest.computing, contest.latency = 0, sent.Sub(started), time.Since(sent)
	return !commit.Succeeded, nil
}

// releaseTurn frees the keys of an attempt that has ended without a commit.
// After a failure, the reservation expires.
func (c *Client) releaseTurn(ctx context.Context, contest *contention) {
	if contest.holder == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), longestTurn)
	defer cancel()
	_, _ = c.txn(ctx, Txn{If: []Compare{Present(contest.keys[0])}},
		&pb.TxnRequest{Turn: &pb.TxnRequest_Release{Release: contest.holder}})
}

// guards compares all versions. A touch keeps the version, so it also compares
// as many expiries as fit into the transaction.
func guards(keys []string, read []Result, ops []Op) []Compare {
	bytesLeft := maxTxnBytes
	for _, op := range ops {
		bytesLeft -= maxKeyBytes + len(op.value)
	}
	room := min(maxComparisons, bytesLeft/maxKeyBytes)
	compares := make([]Compare, 0, 2*len(keys))
	for i, key := range keys {
		compares = append(compares, VersionIs(key, read[i].Version))
	}
	for i, key := range keys {
		if read[i].Version != 0 && len(compares) < room {
			compares = append(compares, ExpiryIs(key, read[i].Expiry))
		}
	}
	return compares
}
