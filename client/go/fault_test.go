package kv739_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	kv739 "kv739.example/kv739.git/client/go"
)

const (
	accounts = 16
	workers  = 8
)

// ledger increments a counter and moves money, and remembers what was acknowledged.
// Neither is idempotent, so a write that is applied twice changes the totals.
type ledger struct {
	counter  atomic.Int64
	balances [accounts]atomic.Int64
	rounds   [workers]atomic.Int64
}

func account(number int) string { return fmt.Sprint("account/", number) }

func (l *ledger) round(ctx context.Context, client *kv739.Client) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := client.Incr(ctx, "counter", 1); err != nil {
		return err
	}
	l.counter.Add(1)
	pair := rand.Perm(accounts)
	_, err := client.Txn(ctx, kv739.Txn{Then: []kv739.Op{kv739.Incr(account(pair[0]), -1), kv739.Incr(account(pair[1]), 1)}})
	l.balances[pair[0]].Add(-1)
	l.balances[pair[1]].Add(1)
	return err
}

// proceed waits until every worker has finished a whole round.
func (l *ledger) proceed(t *testing.T) {
	for i := range l.rounds {
		want := l.rounds[i].Load() + 2
		waitFor(t, "progress", func() bool { return l.rounds[i].Load() >= want || t.Failed() })
	}
}

// lossyDialer breaks a connection instead of delivering its next data, when asked to.
type lossyDialer struct{ breaks atomic.Bool }

type lossyConn struct {
	net.Conn
	dialer *lossyDialer
}

func (d *lossyDialer) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	return lossyConn{conn, d}, err
}

func (c lossyConn) Read(buffer []byte) (int, error) {
	count, err := c.Conn.Read(buffer)
	if c.dialer.breaks.Swap(false) {
		return 0, errors.New("the test has broken the connection")
	}
	return count, err
}

// behindHAProxy returns the address of a load balancer that follows /readyz.
func (c *cluster) behindHAProxy() string {
	address := fmt.Sprint("127.0.0.1:", freePort())
	config := "listen grpc\n mode tcp\n maxconn 100\n bind " + address + "\n option httpchk GET /readyz\n" +
		" timeout connect 1s\n timeout client 1m\n timeout server 1m\n"
	for i, server := range c.addresses {
		config += fmt.Sprintf(" server s%d %s check port %d inter 1s\n", i, server, c.httpPorts[i])
	}
	c.write("haproxy.cfg", "global\n maxconn 100\n"+config)
	c.spawn(address, "haproxy", "-f", "haproxy.cfg")
	return address
}

// cutOff drops all packets of connections to a server, but not of those that it opens.
func cutOff(address string) (heal func()) {
	_, port, _ := net.SplitHostPort(address)
	rule := func(verb string) { outputOf(exec.Command("ip", "rule", verb, "pref", "1", "dport", port, "blackhole")) }
	rule("add")
	return func() { rule("del") }
}

func TestFaultsLeaveExactTotals(t *testing.T) {
	if testing.Short() {
		t.Skip("it is long")
	}
	t.Parallel()
	for _, route := range []string{"directly", "through haproxy"} {
		t.Run(route, func(t *testing.T) {
			c := ownCluster(t, "groups_per_five=2")
			c.start()
			c.kv739("rebalance", "pause")
			target := c.target()
			if route != "directly" {
				target = c.behindHAProxy()
			}
			testTotals(t, c, target)
		})
	}
}

func testTotals(t *testing.T, c *cluster, target string) {
	var dialer lossyDialer
	client := open(t, target, grpc.WithContextDialer(dialer.dial))
	var l ledger
	var stop atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	defer stop.Store(true)
	for i := range workers {
		running.Add(1)
		go func() {
			defer running.Done()
			for ; !stop.Load(); time.Sleep(10 * time.Millisecond) { // leave CPU for the servers
				if err := l.round(t.Context(), client); err != nil {
					t.Error(err)
					return
				}
				l.rounds[i].Add(1)
			}
		}()
	}
	for range 20 {
		l.proceed(t)
		dialer.breaks.Store(true)
	}
	for i, server := range c.addresses {
		c.kill(server)
		l.proceed(t)
		c.start()
		c.signal(server, syscall.SIGSTOP)
		l.proceed(t)
		c.signal(server, syscall.SIGCONT)
		c.start()
		if os.Getenv("TEST_MAY_CHANGE_ROUTES") != "" {
			heal := cutOff(server)
			l.proceed(t)
			heal()
			c.start()
		}
		c.kv739("move", "0-4000", fmt.Sprint((i+1)%2))
		l.proceed(t)
	}
	stop.Store(true)
	running.Wait()

	wantEqual(t, must(must(client.Get(patient(t), "counter")).Int()), l.counter.Load())
	for i := range accounts {
		wantEqual(t, must(must(client.Get(patient(t), account(i))).Int()), l.balances[i].Load())
	}
	t.Log(l.counter.Load(), "increments and as many transfers")
}

// The client's server also leads the keys' group, which is the worst case.
func TestLeaseAndWatchSurviveAFrozenServer(t *testing.T) {
	t.Parallel()
	c, ctx := ownCluster(t, ""), patient(t)
	c.start()
	var server atomic.Value
	client := open(t, c.target(), afterEachCall(func(method, address string) {
		if method == "Execute" {
			server.Store(address)
		}
	}))
	must(client.Put(ctx, "first", nil))
	frozen := server.Load().(string)
	if c.leader(0) != frozen {
		c.kv739("leader", "move", "0", frozen)
	}
	writer := open(t, strings.Trim(strings.Replace(c.target()+",", frozen+",", "", 1), ","))
	watch := must(client.Watch(ctx, kv739.WatchOptions{}))
	lease := client.NewLease(10 * time.Second)
	wantError(t, lease.Put(ctx, "leased", nil), nil)
	wantEqual(t, must(watch.Next(ctx)).Key, "leased")

	c.signal(frozen, syscall.SIGSTOP)
	must(writer.Put(ctx, "news", nil))
	written := time.Now()
	// The third renewal comes after the put's time to live.
	for renewals, late := 0, time.Duration(0); renewals < 3 || late == 0; {
		switch event := must(watch.Next(ctx)); event.Type {
		case kv739.EventTouched:
			renewals++
		case kv739.EventPut:
			late = time.Since(written)
			if t.Log("the event was late by", late); late > 4*time.Second {
				t.Error("the limit is 4 s")
			}
		default:
			t.Fatal(event, lease.Err())
		}
	}
	wantError(t, lease.Err(), nil)
}
