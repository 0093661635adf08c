// go-redis in proxy.all.test.ts. The arguments are the name of the client, and a URL.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	options, err := redis.ParseURL(os.Args[2])
	if err != nil {
		panic(err)
	}
	client := redis.NewClient(options)
	subscriber := client.Subscribe(context.Background(), os.Args[1])
	if _, err := subscriber.Receive(context.Background()); err != nil {
		panic(err)
	}
	go func() {
		for message := range subscriber.Channel() {
			fmt.Println("message", message.Payload)
		}
	}()
	for {
		count, err := client.Incr(context.Background(), os.Args[1]).Result()
		if err != nil {
			panic(err)
		}
		if receivers, err := client.Publish(context.Background(), os.Args[1], count).Result(); receivers == 0 {
			fmt.Println("no subscriber", err)
		}
		fmt.Println(count)
		time.Sleep(2 * time.Millisecond)
	}
}
