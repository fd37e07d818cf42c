package kv739

import (
	"strconv"
	"time"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// Op is an action on one key, for [Client.Do], [Client.Txn] and [Client.Update].
// Keys have 1 to 256 arbitrary bytes. An Op keeps its value without copying it.
type Op struct {
	action  pb.ExecuteRequest_Action
	key     string
	value   []byte
	options []Option
}

// Option modifies an [Op]. One that does not fit the action causes [ErrInvalid].
// The zero Option changes nothing.
type Option struct{ apply func(*pb.ExecuteRequest) }

// Result is the result of an [Op].
type Result struct {
	Found   bool          // the key exists; for a write, it existed before
	Value   []byte        // that was read or replaced; for Incr, the new value
	Version uint64        // that was read or written; 0 for a missing key
	TTL     time.Duration // of a read: the time until the key expires, or 0
	Expiry  uint64        // of a read: a number for [ExpiryIs], not a date
	IsHash  bool          // Value is an encoded hash, as Redis commands store it

	// Collection is the type, such as "list", if a listing, an event, a delete or
	// a conflict has found a Redis collection that is no value. [Get] and [Put]
	// fail on such a key with [ErrRefused]; [Set] overwrites it.
	Collection string
}

// Int returns the value of a counter, which is 0 for a missing key.
func (r Result) Int() (int64, error) {
	if !r.Found && len(r.Value) == 0 {
		return 0, nil
	}
	number, err := strconv.ParseInt(string(r.Value), 10, 64)
	if err != nil {
		return 0, failure(ErrInvalid, "the value is not a decimal integer of 64 bits")
	}
	return number, nil
}

// Get reads a key.
func Get(key string, options ...Option) Op { return Op{pb.ExecuteRequest_GET, key, nil, options} }

// Put writes a value and returns the old one. Without [TTL] or [KeepTTL], the
// key loses its time to live.
func Put(key string, value []byte, options ...Option) Op {
	return Op{pb.ExecuteRequest_PUT, key, value, options}
}

// Set is a faster [Put] that tells nothing about the old value.
func Set(key string, value []byte, options ...Option) Op {
	return Put(key, value, options...).with(Option{func(r *pb.ExecuteRequest) { r.Blind = true }})
}

// Append appends to a value, and creates the key if necessary.
func Append(key string, value []byte, options ...Option) Op {
	return Op{pb.ExecuteRequest_APPEND, key, value, options}
}

// Delete deletes a key.
func Delete(key string, options ...Option) Op { return Op{pb.ExecuteRequest_DELETE, key, nil, options} }

// Incr adds to a counter, which is a decimal integer. A missing key counts as 0.
// [TTL] applies only if the key is new.
func Incr(key string, delta int64, options ...Option) Op {
	return Op{pb.ExecuteRequest_INCREMENT, key, nil, options}.with(Option{func(r *pb.ExecuteRequest) {
		r.OptionalDelta = &pb.ExecuteRequest_Delta{Delta: delta}
	}})
}

// Touch sets the time to live, and keeps the value and the version.
func Touch(key string, ttl time.Duration, options ...Option) Op {
	return Op{pb.ExecuteRequest_TOUCH, key, nil, options}.with(TTL(ttl))
}

// Persist removes the time to live, and keeps the value and the version.
func Persist(key string, options ...Option) Op {
	return Op{pb.ExecuteRequest_TOUCH, key, nil, options}.with(Option{func(r *pb.ExecuteRequest) { r.Persist = true }})
}

// TTL makes the key expire. The time is rounded up to milliseconds.
func TTL(ttl time.Duration) Option {
	return Option{func(r *pb.ExecuteRequest) { r.OptionalTtlMs = &pb.ExecuteRequest_TtlMs{TtlMs: milliseconds(ttl)} }}
}

// asLease keeps wrong dates on the servers from ending a time to live early.
var asLease = Option{func(r *pb.ExecuteRequest) { r.Lease = true }}

// KeepTTL makes a [Put] keep the key's time to live.
func KeepTTL() Option { return Option{func(r *pb.ExecuteRequest) { r.KeepTtl = true }} }

// IfVersion makes a put, delete or touch fail with [ErrConflict] unless the key
// has this version. For a put, 0 means that the key must not exist. In a
// transaction, use [VersionIs] instead.
func IfVersion(version uint64) Option {
	return Option{func(r *pb.ExecuteRequest) { r.OptionalIfVersion = &pb.ExecuteRequest_IfVersion{IfVersion: version} }}
}

// Min makes an [Incr] fail with [ErrRefused] if the new value would be lower.
func Min(bound int64) Option {
	return Option{func(r *pb.ExecuteRequest) { r.OptionalMin = &pb.ExecuteRequest_Min{Min: bound} }}
}

// Max makes an [Incr] fail with [ErrRefused] if the new value would be higher.
func Max(bound int64) Option {
	return Option{func(r *pb.ExecuteRequest) { r.OptionalMax = &pb.ExecuteRequest_Max{Max: bound} }}
}

// Stale lets any replica respond to a [Get], possibly with an old value.
func Stale() Option {
	return Option{func(r *pb.ExecuteRequest) { r.Consistency = pb.Consistency_STALE }}
}

func (op Op) with(option Option) Op {
	op.options = append([]Option{option}, op.options...)
	return op
}

func (op Op) writes() bool { return op.action != pb.ExecuteRequest_GET }

func (c *Client) requestOf(op Op) *pb.ExecuteRequest {
	request := &pb.ExecuteRequest{Action: op.action, Key: c.fullKey(op.key), Value: op.value}
	for _, option := range op.options {
		if option.apply != nil {
			option.apply(request)
		}
	}
	return request
}

func resultOf(r *pb.ExecuteResponse) Result {
	return Result{r.Found, r.Value, r.Version, duration(r.TtlMs), r.Expiry, r.Hash, r.Collection}
}

func milliseconds(d time.Duration) uint64 {
	return (uint64(max(d, 0)) + uint64(time.Millisecond) - 1) / uint64(time.Millisecond)
}

func duration(milliseconds uint64) time.Duration {
	return time.Duration(milliseconds) * time.Millisecond
}
