package kv739

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

// servers chooses the server that gets all calls until it fails.
type servers struct {
	config  *config
	options []grpc.DialOption

	mu        sync.Mutex
	addresses []string // never empty after the first lookUp
	position  int      // of the current server, modulo len(addresses)
	current   *link    // nil until the next call
	closed    bool
	resolving atomic.Bool
}

// link is a connection to one server. It is closed when the client has turned
// to another, and the calls and watches that still use it have ended.
type link struct {
	*grpc.ClientConn
	address string
	users   atomic.Int64
	// A call has succeeded, so the credentials were good when it was opened.
	accepted atomic.Bool
	// When the oldest attempt was sent that no response has followed.
	silentSince atomic.Pointer[time.Time]
}

func newServers(c *config, extra []grpc.DialOption) (*servers, error) {
	security, err := securityOptions(c)
	const largestResponse, streamWindow, connectionWindow = 64 << 20, 4 << 20, 16 << 20
	options := slices.Concat(security, []grpc.DialOption{
		grpc.WithNoProxy(),
		grpc.WithContextDialer(dialAny),
		// To find these sizes itself, gRPC would follow most responses with a ping.
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connectionWindow),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(largestResponse)),
	}, extra, []grpc.DialOption{
		// A retry that gRPC hides could make an applied write look rejected.
		grpc.WithDisableRetry(),
	})
	return &servers{config: c, options: options, position: rand.IntN(1 << 30)}, err
}

// lookUp resolves the servers' name again, and keeps the old addresses if that fails.
func (s *servers) lookUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	addresses, err := s.config.resolve(ctx)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.addresses = addresses
	}
	return err
}

// inOrder returns all addresses, beginning with the current one.
func (s *servers) inOrder() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.position % len(s.addresses)
	return slices.Concat(s.addresses[first:], s.addresses[:first])
}

// dial returns a new link, which the caller must release. It does not wait.
func (s *servers) dial(address string) (*link, *Error) {
	conn, err := grpc.NewClient("passthrough:///"+address, s.options...)
	if err != nil {
		return nil, failure(ErrInvalid, "%v", err)
	}
	l := &link{ClientConn: conn, address: address}
	l.users.Store(1)
	return l, nil
}

// acquire returns the current link, which the caller must release.
func (s *servers) acquire() (_ *link, err *Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, &Error{kind: ErrClosed}
	}
	if s.current == nil {
		if s.current, err = s.dial(s.addresses[s.position%len(s.addresses)]); err != nil {
			return nil, err
		}
	}
	s.current.users.Add(1)
	return s.current, nil
}

// turnFrom moves on to the next server, unless another call already has. A new
// connection also lets a load balancer choose again.
func (s *servers) turnFrom(failed *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != failed {
		return
	}
	failed.release()
	s.current = nil
	s.position++
	if s.config.scheme != "" && s.resolving.CompareAndSwap(false, true) {
		go func() {
			defer s.resolving.Store(false)
			_ = s.lookUp(context.Background())
		}()
	}
}

// prefer makes the address the first that is tried, if no link is in use.
func (s *servers) prefer(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if position := slices.Index(s.addresses, address); position >= 0 && s.current == nil {
		s.position = position
	}
}

func (s *servers) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		s.current.release()
	}
	s.current, s.closed = nil, true
}

func (l *link) release() {
	if l.users.Add(-1) == 0 {
		go l.Close() // which can wait for a frozen server
	}
}

// connect waits for the connection. After an error, no request has been sent.
func (l *link) connect(ctx context.Context) *Error {
	for state := l.GetState(); state != connectivity.Ready; state = l.GetState() {
		l.Connect()
		if state != connectivity.TransientFailure && l.WaitForStateChange(ctx, state) {
			continue
		}
		// Only a call reveals the reason, and only as text.
		err := l.Invoke(ctx, methodGetMap, &pb.GetMapRequest{}, &pb.GetMapResponse{})
		kind, reason := ErrUnavailable, status.Convert(err).Message()
		if strings.Contains(reason, "tls: failed to verify") || strings.Contains(reason, "remote error: tls") {
			kind = ErrDenied
		} else if strings.Contains(reason, "server preface") {
			reason += "; check the port, and if the cluster uses TLS, name its CA with ca= or KV739_CA"
		}
		return failure(kind, "cannot connect to %s: %s", l.address, reason)
	}
	return nil
}
