// A client of sentinel.py, which describes its arguments and output. This version of go-redis
// cannot combine Sentinel with TLS.
package main

import (
	"bufio"
	"fmt"
	"os"
	"time"

	"gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster", DialTimeout: 2 * time.Second,
		ReadTimeout: 2 * time.Second}
	for _, host := range os.Args[2:] {
		options.SentinelAddrs = append(options.SentinelAddrs, host+":26379")
	}
	client := redis.NewFailoverClient(&options)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		info, err := redis.NewStringCmd("client", "info"), client.Incr("go").Err()
		if err == nil {
			err = client.Process(info)
		}
		fmt.Printf("%q %v\n", info.Val(), err)
	}
}
