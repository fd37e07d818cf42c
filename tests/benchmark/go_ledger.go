// One round of go_ledger.py: workers move money between accounts, and the
// program prints the transfers per second, and the number of all transfers.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"

	kv739 "kv739.example/kv739.git/client/go"
)

var (
	system   = flag.String("system", "kv739", "kv739 or etcd")
	servers  = flag.String("servers", "", "addresses, separated by commas")
	prefix   = flag.String("prefix", "", "of all keys; it must be new")
	workers  = flag.Int("workers", 16, "concurrent transfers")
	accounts = flag.Int("accounts", 1000, "number of accounts")
	duration = flag.Duration("duration", 3*time.Second, "of the round")
)

const startBalance = 1_000_000

// A ledger's transfer reads both accounts and the receipt, and writes all three
// if they are unchanged. Missing accounts have the start balance.
type ledger interface {
	transfer(ctx context.Context, from, to, receipt string) error
	balances(ctx context.Context, prefix string) [][]byte
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func balanceOf(value []byte) int {
	if len(value) == 0 {
		return startBalance
	}
	return must(strconv.Atoi(string(value)))
}

func plus(value []byte, amount int) string { return strconv.Itoa(balanceOf(value) + amount) }

type ours struct{ *kv739.Client }

func (l ours) transfer(ctx context.Context, from, to, receipt string) error {
	return l.Update(ctx, []string{from, to, receipt}, func(v kv739.Values) ([]kv739.Op, error) {
		if v[receipt].Found {
			return nil, errors.New("the receipt exists")
		}
		return []kv739.Op{
			kv739.Set(from, []byte(plus(v[from].Value, -5))), kv739.Set(to, []byte(plus(v[to].Value, 5))), kv739.Set(receipt, nil),
		}, nil
	})
}

func (l ours) balances(ctx context.Context, prefix string) (values [][]byte) {
	for entry, err := range l.Range(ctx, kv739.Range{Prefix: prefix}) {
		values = append(values, must(entry, err).Value)
	}
	return values
}

type theirs struct{ *etcd.Client }

func (l theirs) transfer(ctx context.Context, from, to, receipt string) error {
	for keys := []string{from, to, receipt}; ; {
		read, err := l.Txn(ctx).Then(etcd.OpGet(from), etcd.OpGet(to), etcd.OpGet(receipt)).Commit()
		if err != nil {
			return err
		}
		var values [3][]byte
		var revisions [3]int64
		var unchanged []etcd.Cmp
		for i, key := range keys {
			for _, found := range read.Responses[i].GetResponseRange().Kvs {
				values[i], revisions[i] = found.Value, found.ModRevision
			}
			unchanged = append(unchanged, etcd.Compare(etcd.ModRevision(key), "=", revisions[i]))
		}
		if revisions[2] != 0 {
			return errors.New("the receipt exists")
		}
		commit, err := l.Txn(ctx).If(unchanged...).
			Then(etcd.OpPut(from, plus(values[0], -5)), etcd.OpPut(to, plus(values[1], 5)), etcd.OpPut(receipt, "")).Commit()
		if err != nil || commit.Succeeded {
			return err
		}
	}
}

func (l theirs) balances(ctx context.Context, prefix string) (values [][]byte) {
	for _, found := range must(l.Get(ctx, prefix, etcd.WithPrefix())).Kvs {
		values = append(values, found.Value)
	}
	return values
}

// connect gives both clients the certificate files in the working directory.
func connect(ctx context.Context) ledger {
	if *system == "kv739" {
		return ours{must(kv739.Open(ctx, *servers+"?ca=ca.crt&cert=ann.crt&key=ann.key"))}
	}
	config := &tls.Config{
		RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{must(tls.LoadX509KeyPair("ann.crt", "ann.key"))},
	}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile("ca.crt")))
	return theirs{must(etcd.New(etcd.Config{Endpoints: strings.Split(*servers, ","), TLS: config}))}
}

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), *duration+time.Minute)
	defer cancel()
	bank := connect(ctx)
	account := func(number int) string { return fmt.Sprint(*prefix, "account/", number%*accounts) }
	var transfers, timed atomic.Int64
	var running sync.WaitGroup
	start := time.Now().Add(*duration / 5) // after a warm-up
	for worker := range *workers {
		running.Add(1)
		go func() {
			defer running.Done()
			for n := 0; time.Since(start) < *duration; n++ {
				from := rand.N(*accounts)
				to := from + 1 + rand.N(*accounts-1)
				must(0, bank.transfer(ctx, account(from), account(to), fmt.Sprint(*prefix, "receipt/", worker, "/", n)))
				transfers.Add(1)
				if elapsed := time.Since(start); elapsed >= 0 && elapsed < *duration {
					timed.Add(1)
				}
			}
		}()
	}
	running.Wait()
	total := 0
	for _, value := range bank.balances(ctx, *prefix+"account/") {
		total += balanceOf(value) - startBalance
	}
	if total != 0 {
		log.Fatal("the total has changed by ", total)
	}
	fmt.Println(float64(timed.Load())/duration.Seconds(), transfers.Load())
}
