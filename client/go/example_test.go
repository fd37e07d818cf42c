package kv739_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	kv739 "kv739.example/kv739.git/client/go"
)

var servers = "db1:50051,db2:50051,db3:50051"

func connect(ctx context.Context) *kv739.Client {
	client, err := kv739.Open(ctx, servers)
	check(err)
	return client
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func Example() {
	ctx := context.Background()
	client, err := kv739.Open(ctx, servers)
	check(err)
	defer client.Close()

	_, err = client.Put(ctx, "color", []byte("blue"), kv739.TTL(time.Hour))
	check(err)
	color, err := client.Get(ctx, "color")
	check(err)
	fmt.Println(color.Found, string(color.Value))
	// Output: true blue
}

// The receipt makes the transfer safe to repeat, even after an unknown outcome.
func ExampleClient_Update() {
	ctx := context.Background()
	client := connect(ctx)
	defer client.Close()
	transfer := func(from, to, receipt string) error {
		return client.Update(ctx, []string{from, to, receipt}, func(v kv739.Values) ([]kv739.Op, error) {
			if v[receipt].Found {
				return nil, nil
			}
			return []kv739.Op{kv739.Incr(from, -5, kv739.Min(0)), kv739.Incr(to, 5), kv739.Set(receipt, nil)}, nil
		})
	}

	_, err := client.Set(ctx, "bank/ann", []byte("8"))
	check(err)
	check(transfer("bank/ann", "bank/bob", "receipt/1"))
	check(transfer("bank/ann", "bank/bob", "receipt/1"))
	if err := transfer("bank/ann", "bank/bob", "receipt/2"); errors.Is(err, kv739.ErrRefused) {
		fmt.Println("not enough money")
	}
	for account, err := range client.Range(ctx, kv739.Range{Prefix: "bank/"}) {
		check(err)
		fmt.Println(account.Key, string(account.Value))
	}
	// Output:
	// not enough money
	// bank/ann 3
	// bank/bob 5
}

// A service announces itself, and a watch follows the list of services.
func ExampleClient_NewLease() {
	ctx := context.Background()
	client := connect(ctx)
	defer client.Close()

	lease := client.NewLease(time.Minute)
	check(lease.Put(ctx, "services/api/1", []byte("app1:8000")))
	watch, err := client.Watch(ctx, kv739.WatchOptions{Prefix: "services/", List: true, Relist: true})
	check(err)
	defer watch.Close()
	for range 3 {
		event, err := watch.Next(ctx)
		check(err)
		fmt.Printf("%s %q\n", event.Type, event.Key)
		if event.Type == kv739.EventSynced {
			check(lease.Close(ctx))
		}
	}
	// Output:
	// put "services/api/1"
	// synced ""
	// delete "services/api/1"
}

func ExampleClient_Lock() {
	ctx := context.Background()
	client := connect(ctx)
	defer client.Close()

	lock, err := client.Lock(ctx, "locks/report", []byte("app1"), 10*time.Second)
	check(err)
	defer lock.Unlock(ctx)
	result, err := client.Txn(ctx, kv739.Txn{
		If:   []kv739.Compare{lock.Guard()},
		Then: []kv739.Op{kv739.Set("report", []byte("done"))},
	})
	check(err)
	fmt.Println(result.Succeeded)
	// Output: true
}

func ExampleClient_View() {
	ctx := context.Background()
	client := connect(ctx)
	defer client.Close()

	view, err := client.View(ctx, 30*time.Second)
	check(err)
	defer view.Close(ctx)
	_, err = client.Set(ctx, "later", nil)
	check(err)
	later, err := view.Get(ctx, "later")
	check(err)
	fmt.Println(later.Found)
	// Output: false
}
