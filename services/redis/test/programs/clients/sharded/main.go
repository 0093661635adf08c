// go-redis in cluster mode, in proxy.all.test.ts. The arguments are the name of the client, and a URL.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

var increment = redis.NewScript("return redis.call('INCR', KEYS[1])")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx, name := context.Background(), os.Args[1]
	options := must(redis.ParseClusterURL(os.Args[2]))
	options.DialTimeout, options.ReadTimeout = time.Minute, time.Minute
	client := redis.NewClusterClient(options)
	subscriber := client.SSubscribe(ctx, name)
	must(subscriber.Receive(ctx))
	go func() {
		for message := range subscriber.Channel() {
			fmt.Println("message", message.Payload)
		}
	}()
	for {
		pipeline := client.Pipeline()
		a, b := pipeline.Incr(ctx, name+":a"), pipeline.Incr(ctx, name+":b")
		must(pipeline.Exec(ctx))
		count := must(increment.Run(ctx, client, []string{name + ":c"}).Int64())
		if a.Val() != count || b.Val() != count {
			fmt.Println(a, b, count)
		}
		if must(client.SPublish(ctx, name, count).Result()) == 0 {
			fmt.Println("no subscriber")
		}
		fmt.Println(count)
		time.Sleep(2 * time.Millisecond)
	}
}
