package kv739

import (
	"context"
	"net"
	"time"
)

const attemptDelay = 150 * time.Millisecond

// dialAny connects to whichever address of a name accepts first, as in RFC 8305.
// net.Dialer does so only across families, and waits seconds for a dead address.
func dialAny(ctx context.Context, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	hosts, err := net.DefaultResolver.LookupHost(ctx, name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	winner, failures := make(chan net.Conn), make(chan error, len(hosts))
	for started, failed := 0, 0; failed < len(hosts); {
		var delay <-chan time.Time
		if started < len(hosts) {
			go dialOne(ctx, net.JoinHostPort(hosts[started], port), winner, failures)
			started++
			delay = time.After(attemptDelay)
		}
		select {
		case conn := <-winner:
			return conn, nil
		case err = <-failures:
			failed++
		case <-delay:
		}
	}
	return nil, err
}

// dialOne closes its connection if ctx ends before somebody takes it.
func dialOne(ctx context.Context, address string, winner chan<- net.Conn, failures chan<- error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		failures <- err
		return
	}
	select {
	case winner <- conn:
	case <-ctx.Done():
		conn.Close()
		failures <- ctx.Err()
	}
}
