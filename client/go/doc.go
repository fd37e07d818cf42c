// Package kv739 is the Go client of the kv739 key-value store. It needs no cgo,
// and servers of release 0.7.0 or later.
//
// [Open] returns a [Client], which sends all calls to one server, and turns to
// the next when that one fails. The servers forward each call to its leader, so
// the address of a load balancer is enough.
//
// # Retries
//
// A call retries until its context ends, and applies its write at most once. A
// context without a deadline gets 5 seconds, except where a call waits for
// others: in [Client.Lock] and [Watch.Next].
//
// A write that returns an error has had no effect, unless the error matches
// [ErrOutcomeUnknown]. That happens if the context ends while an attempt has no
// response, or if the cluster then evicts the client's session or rejects the
// next attempt. Do not repeat such a write, unless it is idempotent.
//
// # Errors
//
// Test errors with [errors.Is], for the variables of this package and for those
// of package context. [errors.As] gives an [Error]. A missing key is not an
// error; see [Result].
package kv739
