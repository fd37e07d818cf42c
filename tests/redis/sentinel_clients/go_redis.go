// Increments a counter for each line of its input. The arguments are the ports of the sentinels.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"

	"gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster", MaxRetries: 3}
	for _, port := range os.Args[1:] {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(&options)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		count, err := client.Incr(lines.Text()).Result()
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(count)
	}
}
