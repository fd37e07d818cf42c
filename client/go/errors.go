package kv739

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// The kinds of errors. Only after ErrOutcomeUnknown may a write have taken effect.
var (
	ErrOutcomeUnknown = errors.New("outcome unknown, the write may take effect")
	ErrTimeout        = errors.New("deadline exceeded, nothing took effect")
	ErrUnavailable    = errors.New("no server could be reached")
	ErrOverloaded     = errors.New("the cluster is overloaded")
	ErrInvalid        = errors.New("invalid argument")
	ErrDenied         = errors.New("authentication failed or permission denied")
	ErrNamespaceFull  = fmt.Errorf("%w, because the namespace is full", ErrDenied)
	ErrClosed         = errors.New("closed")
	ErrInternal       = errors.New("internal error")

	// ErrRefused means that the stored value does not allow the call, as with a
	// counter that would leave its bounds, or that some servers are too old.
	ErrRefused = errors.New("request rejected by the cluster")
	// ErrConflict means that the key does not have the expected version.
	ErrConflict = errors.New("version mismatch")
	// ErrGone means that a view, or the events that a watch needs, are lost.
	ErrGone = errors.New("no longer stored")
	// ErrLocked means that TryLock found another holder.
	ErrLocked = errors.New("the lock has another holder")
	// ErrLost means that a lease or lock no longer protects its keys.
	ErrLost = errors.New("lease lost")
)

// Error is the type of all errors of this package.
type Error struct {
	kind   error
	detail string
	ended  error // of the context, if its end has caused this error
}

func failure(kind error, format string, arguments ...any) *Error {
	return &Error{kind: kind, detail: fmt.Sprintf(format, arguments...)}
}

// interruption describes a call without effect whose context has ended. The
// kind applies if the reason is the deadline.
func interruption(ctx context.Context, kind error, detail string) *Error {
	if context.Cause(ctx) == ErrClosed {
		return &Error{kind: ErrClosed, detail: detail}
	}
	if ctx.Err() == context.Canceled {
		kind = context.Canceled
	}
	return &Error{kind, detail, ctx.Err()}
}

func (e *Error) Error() string {
	if e.detail == "" {
		return "kv739: " + e.kind.Error()
	}
	return "kv739: " + e.kind.Error() + ": " + e.detail
}

// Unwrap returns the error's kind, and the context's error if that was the cause.
func (e *Error) Unwrap() []error {
	if e.ended == nil {
		return []error{e.kind}
	}
	return []error{e.kind, e.ended}
}

// MaybeApplied reports whether the write may have taken effect, or still may.
func (e *Error) MaybeApplied() bool { return e.kind == ErrOutcomeUnknown }

// Retryable reports whether a retry may succeed. If MaybeApplied is true as
// well, only an idempotent write is safe to retry.
func (e *Error) Retryable() bool {
	return slices.Contains([]error{ErrOutcomeUnknown, ErrTimeout, ErrUnavailable, ErrOverloaded}, e.kind)
}

func isRetryable(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Retryable()
}
