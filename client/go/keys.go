package kv739

import (
	"context"
	"time"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// Do runs one action. With [ErrConflict], it also returns the key's current
// value and version.
func (c *Client) Do(ctx context.Context, op Op) (Result, error) {
	request, response := c.requestOf(op), &pb.ExecuteResponse{}
	request.Forward = true
	var err error
	if op.writes() {
		err = c.write(ctx, rpc{method: methodExecute, request: request, response: response}, request.Key, &request.Id)
	} else {
		err = c.call(ctx, methodExecute, request, response)
	}
	if err != nil {
		return Result{}, err
	}
	if response.VersionDiffers {
		err = failure(ErrConflict, "the key %q has version %d", op.key, response.Version)
	}
	return resultOf(response), err
}

// Get runs [Get].
func (c *Client) Get(ctx context.Context, key string, options ...Option) (Result, error) {
	return c.Do(ctx, Get(key, options...))
}

// Put runs [Put].
func (c *Client) Put(ctx context.Context, key string, value []byte, options ...Option) (Result, error) {
	return c.Do(ctx, Put(key, value, options...))
}

// Set runs [Set].
func (c *Client) Set(ctx context.Context, key string, value []byte, options ...Option) (Result, error) {
	return c.Do(ctx, Set(key, value, options...))
}

// Append runs [Append].
func (c *Client) Append(ctx context.Context, key string, value []byte, options ...Option) (Result, error) {
	return c.Do(ctx, Append(key, value, options...))
}

// Delete runs [Delete].
func (c *Client) Delete(ctx context.Context, key string, options ...Option) (Result, error) {
	return c.Do(ctx, Delete(key, options...))
}

// CompareAndSwap runs [Put] with [IfVersion].
func (c *Client) CompareAndSwap(ctx context.Context, key string, version uint64, value []byte, options ...Option) (Result, error) {
	return c.Do(ctx, Put(key, value, options...).with(IfVersion(version)))
}

// Incr runs [Incr], and returns the new value.
func (c *Client) Incr(ctx context.Context, key string, delta int64, options ...Option) (int64, error) {
	result, err := c.Do(ctx, Incr(key, delta, options...))
	if err != nil {
		return 0, err
	}
	return result.Int()
}

// Touch runs [Touch].
func (c *Client) Touch(ctx context.Context, key string, ttl time.Duration, options ...Option) (Result, error) {
	return c.Do(ctx, Touch(key, ttl, options...))
}

// Persist runs [Persist].
func (c *Client) Persist(ctx context.Context, key string, options ...Option) (Result, error) {
	return c.Do(ctx, Persist(key, options...))
}
