package kv739

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

const (
	methodGetMap      = "/kv739.v1.Cluster/GetMap"
	methodExecute     = "/kv739.v1.KeyValue/Execute"
	methodTxn         = "/kv739.v1.KeyValue/Txn"
	methodOpenSession = "/kv739.v1.KeyValue/OpenSession"
	methodRange       = "/kv739.v1.KeyValue/Range"
	methodView        = "/kv739.v1.KeyValue/View"
	methodWatch       = "/kv739.v1.KeyValue/Watch"

	errorTrailer    = "kv739-error-bin"
	clusterMetadata = "kv739-cluster"

	attemptTimeout = 2 * time.Second
	timePerMiB     = 500 * time.Millisecond
)

// rpc is one unary call.
type rpc struct {
	method            string
	request, response proto.Message
	writes            bool
}

// setback is why an attempt has failed.
type setback struct {
	err      *Error    // for the caller, if no attempt follows and none is in doubt
	reported *pb.Error // the server's trailer; nil if there is none
	cluster  string    // the server's cluster, if that is not the client's
	final    bool      // another attempt would fail too
	inDoubt  bool      // a write may have taken effect
}

// finalKinds has the rejections that a retry cannot change.
var finalKinds = map[pb.ErrorCode]error{
	pb.ErrorCode_INVALID_ARGUMENT:  ErrInvalid,
	pb.ErrorCode_PERMISSION_DENIED: ErrDenied,
	pb.ErrorCode_VALUE_TOO_LARGE:   ErrRefused,
	pb.ErrorCode_NOT_FOUND:         ErrRefused,
	pb.ErrorCode_UNSUPPORTED:       ErrRefused,
	pb.ErrorCode_NOT_A_NUMBER:      ErrRefused,
	pb.ErrorCode_OUT_OF_RANGE:      ErrRefused,
	pb.ErrorCode_GONE:              ErrGone,
}

// finalStatuses is the same for reads that fail without the trailer.
var finalStatuses = map[codes.Code]error{
	codes.InvalidArgument:  ErrInvalid,
	codes.Unauthenticated:  ErrDenied,
	codes.PermissionDenied: ErrDenied,
	codes.Unimplemented:    ErrRefused,
}

// classify interprets the failure of a request that was sent to l.
func classify(l *link, err error, trailer metadata.MD, writes bool) *setback {
	failed := status.Convert(err)
	s := &setback{err: failure(ErrTimeout, "%s: %s", l.address, failed.Message())}
	if names := trailer.Get(clusterMetadata); len(names) > 0 {
		s.cluster = names[0]
	}
	var reported pb.Error
	var kind error
	if texts := trailer.Get(errorTrailer); len(texts) > 0 && proto.Unmarshal([]byte(texts[0]), &reported) == nil &&
		reported.Code != pb.ErrorCode_OK {
		s.reported, s.inDoubt = &reported, writes && reported.Code == pb.ErrorCode_UNKNOWN
		kind = finalKinds[reported.Code]
	} else if s.inDoubt = writes; !writes {
		kind = finalStatuses[failed.Code()]
	}
	switch {
	case reported.OverQuota:
		s.err.kind, s.final = ErrNamespaceFull, true
	case failed.Code() == codes.Unauthenticated && l.accepted.Load():
		s.err.kind = ErrDenied // a new connection may find a renewed certificate
	case kind != nil:
		s.err.kind, s.final = kind, true
	case failed.Code() == codes.ResourceExhausted:
		s.err.kind = ErrOverloaded
	}
	return s
}

// attempt sends r once, and returns nil if it has succeeded.
func (l *link) attempt(ctx context.Context, r rpc) *setback {
	ctx, cancel := context.WithTimeout(ctx, timeoutOf(ctx, r))
	defer cancel()
	now := time.Now()
	l.silentSince.CompareAndSwap(nil, &now)
	if err := l.connect(ctx); err != nil {
		return &setback{err: err}
	}
	var trailer metadata.MD
	err := l.Invoke(ctx, r.method, r.request, r.response, grpc.Trailer(&trailer))
	if err == nil || len(trailer.Get(errorTrailer)) > 0 {
		l.silentSince.Store(nil)
	}
	if err == nil {
		l.accepted.Store(true)
		return nil
	}
	return classify(l, err, trailer, r.writes)
}

// isSilent also notices a frozen server whose callers all give up early.
func (l *link) isSilent() bool {
	since := l.silentSince.Load()
	return since != nil && time.Since(*since) >= attemptTimeout
}

// timeoutOf gives a large request more time, but keeps half for other servers.
func timeoutOf(ctx context.Context, r rpc) time.Duration {
	longer := attemptTimeout + time.Duration(proto.Size(r.request)>>20)*timePerMiB
	return max(attemptTimeout, min(longer, timeLeft(ctx)/2))
}
