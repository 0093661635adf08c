// go-redis in failover.ts.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

var push = redis.NewScript("return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))")

func connect(mode string, ports []string) *redis.Client {
	var addresses []string
	for _, port := range ports {
		addresses = append(addresses, "127.0.0.1:"+port)
	}
	if mode == "sentinel" {
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "quorate", SentinelAddrs: addresses, MaxRetries: 10, MaxRetryBackoff: time.Second,
		})
	}
	return redis.NewClient(&redis.Options{Addr: addresses[0], MaxRetries: 10, MaxRetryBackoff: time.Second})
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := connect(os.Args[1], os.Args[2:])
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		transaction := client.TxPipeline()
		transaction.Del(ctx, "list")
		transaction.Set(ctx, "word", lines.Text(), 0)
		must(transaction.Exec(ctx))
		must(push.Run(ctx, client, []string{"word", "list"}).Result())
		fmt.Println(must(client.BLPop(ctx, time.Second, "list").Result())[1])
	}
}
