package kv739

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	pb "kv739.example/kv739.git/client/go/kv739v1"
)

const (
	defaultTimeout = 5 * time.Second
	// A new token, CA or namespace may need this long to reach every server.
	spreadTime = time.Second
	// How long a call outlasts its context, so that it leaves no key or view behind.
	cleanupGrace = time.Second
)

// Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	servers  *servers
	prefix   string // of the namespace
	cluster  atomic.Pointer[clusterMap]
	fetching gate   // held to replace cluster
	left     string // promotionOf the last cluster that it has left; guarded by fetching
	life     context.Context
	end      context.CancelCauseFunc

	demotionChecked atomic.Pointer[time.Time]
}

// Open connects to a cluster, and returns when it has the cluster map.
//
// The target is a list of addresses, such as "db1:50051,db2:50051", or a DNS
// name that lists the servers: "dns://NAME[:PORT]" or "dns+srv://NAME".
// Parameters may follow, as in "db1?ca=ca.crt&namespace=shop":
//
//	namespace  the namespace of all keys
//	ca         the CA's file or cluster.pem, which enables TLS
//	token      an access token
//	cert, key  the files of a client certificate
//	revoked    a revocation list for the servers' certificates
//	tls        require, prefer or off
//
// All but the first default to a variable such as KV739_CA. Without a CA, Open
// looks for cluster.pem in ~/.config/kv739 and /etc/kv739. Each new connection
// reads the files again.
//
// The options apply to every connection. They can add interceptors for tracing
// and metrics, but must not add one that retries.
func Open(ctx context.Context, target string, options ...grpc.DialOption) (*Client, error) {
	config, err := parseConfig(target)
	if err != nil {
		return nil, err
	}
	c := &Client{fetching: newGate()}
	opened := time.Now()
	c.demotionChecked.Store(&opened)
	if c.servers, err = newServers(config, options); err != nil {
		return nil, err
	}
	c.life, c.end = context.WithCancelCause(context.Background())
	ctx, cancel := c.bound(ctx)
	defer cancel()
	var pace backoff
	var last *Error
	for start := time.Now(); ctx.Err() == nil; pace.pause(ctx) {
		var failed *Error
		if !errors.As(c.join(ctx, config.namespace), &failed) {
			return c, nil
		}
		if !failed.Retryable() && time.Since(start) >= spreadTime {
			return nil, failed
		}
		if last == nil || timeLeft(ctx) > 0 {
			last = failed
		}
	}
	if last == nil {
		return nil, interruption(ctx, ErrTimeout, "")
	}
	return nil, interruption(ctx, last.kind, last.detail)
}

// join finds the cluster, and the prefix of the namespace.
func (c *Client) join(ctx context.Context, namespace string) error {
	if err := c.servers.lookUp(ctx); err != nil {
		return err
	}
	cluster, err := c.vote(ctx)
	if err != nil {
		return err
	}
	c.adopt(cluster)
	if namespace == "" {
		return nil
	}
	return c.enterNamespace(cluster.Namespaces, namespace)
}

func (c *Client) enterNamespace(all []*pb.Namespace, name string) error {
	for _, namespace := range all {
		if namespace.Name == name {
			if c.prefix = string(namespace.Prefix); c.prefix == "" {
				return failure(ErrDenied, "the caller may not read the namespace %q", name)
			}
			return nil
		}
	}
	return failure(ErrInvalid, "the cluster has no namespace %q; see `kv739 namespace list`", name)
}

// Close ends all calls and watches. Leases and locks are lost, and their keys
// expire; close them first to free the keys at once. The error is always nil.
func (c *Client) Close() error {
	c.end(ErrClosed)
	c.servers.close()
	return nil
}

// tie returns a context that also ends when the client is closed.
func (c *Client) tie(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(c.life, func() { cancel(ErrClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// bound is like tie, and adds the default deadline.
func (c *Client) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, untie := c.tie(ctx)
	if _, ok := ctx.Deadline(); ok {
		return ctx, untie
	}
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	return ctx, func() { cancel(); untie() }
}

// outlast returns a context that ends cleanupGrace after ctx, or after now if
// ctx has ended. It also adds the default deadline.
func outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	left := defaultTimeout
	if _, ok := ctx.Deadline(); ok {
		left = max(timeLeft(ctx), 0)
	}
	longer, cancel := context.WithDeadline(context.WithoutCancel(ctx), time.Now().Add(left).Add(cleanupGrace))
	stop := context.AfterFunc(ctx, func() {
		if ctx.Err() == context.Canceled {
			time.AfterFunc(cleanupGrace, cancel)
		}
	})
	return longer, func() { stop(); cancel() }
}

// fullKey adds the namespace's prefix. An empty key stays empty, and so invalid.
func (c *Client) fullKey(key string) []byte {
	if key == "" {
		return nil
	}
	return []byte(c.prefix + key)
}

// ownKey removes the prefix. The result is empty for the prefix itself, which
// is not a key of the namespace.
func (c *Client) ownKey(full []byte) string {
	return string(full[min(len(c.prefix), len(full)):])
}
