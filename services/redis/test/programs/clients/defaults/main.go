// go-redis and rueidis in defaults.all.test.ts. The arguments are the name of the client and a URL. In failover.ts,
// rueidis gets `sentinel` and ports.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

const script = "return {redis.call('INCR', KEYS[1]), ARGV[1]}"

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func useGoRedis(url string) {
	client := redis.NewClient(must(redis.ParseURL(url)))
	fmt.Println(must(client.Set(ctx, "word", "old", 0).Result()))
	transaction := client.TxPipeline()
	transaction.HSet(ctx, "hash", "field", "1")
	transaction.HGetAll(ctx, "hash")
	fmt.Println(must(transaction.Exec(ctx)))
	fmt.Println(must(redis.NewScript(script).Run(ctx, client, []string{"count"}, "argument").Result()))
	fmt.Println(must(client.Do(ctx, "SET", "word", "new", "IFEQ", "old").Result()))
	subscriber := client.Subscribe(ctx, "news")
	fmt.Println(must(subscriber.Receive(ctx)))
	must(client.Publish(ctx, "news", "hello").Result())
	fmt.Println(must(subscriber.ReceiveMessage(ctx)))
}

func useRueidis(url string) {
	client := must(rueidis.NewClient(must(rueidis.ParseURL(url))))
	fmt.Println(must(client.Do(ctx, client.B().Set().Key("word").Value("old").Build()).ToString()))
	fmt.Println(must(rueidis.NewLuaScript(script).Exec(ctx, client, []string{"count"}, []string{"argument"}).ToAny()))
	changeCached(client, "new")
	subscriber, _ := client.Dedicate()
	received := make(chan rueidis.PubSubMessage)
	subscriber.SetPubSubHooks(rueidis.PubSubHooks{OnMessage: func(message rueidis.PubSubMessage) { received <- message }})
	must(0, subscriber.Do(ctx, client.B().Subscribe().Channel("news").Build()).Error())
	must(client.Do(ctx, client.B().Publish().Channel("news").Message("hello").Build()).ToInt64())
	fmt.Println(<-received)
}

// changeCached caches 100 keys and changes them, all at once. It prints when each read returns the new value from the cache. An
// entry lasts for an hour, so it never prints if an invalidation is missing.
func changeCached(client rueidis.Client, value string) {
	var group sync.WaitGroup
	for number := range 100 {
		key := "cached:" + strconv.Itoa(number)
		read := func() rueidis.RedisResult { return client.DoCache(ctx, client.B().Get().Key(key).Cache(), time.Hour) }
		group.Go(func() {
			for !read().IsCacheHit() {
				time.Sleep(10 * time.Millisecond)
			}
			for client.Do(ctx, client.B().Set().Key(key).Value(value).Build()).Error() != nil {
				time.Sleep(10 * time.Millisecond)
			}
			for {
				result := read()
				if text, _ := result.ToString(); text == value && result.IsCacheHit() {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	group.Wait()
	fmt.Println(value)
}

// expectCached prints the value that another client has written to the 100 keys. It exits if the cache returns an old
// value after the invalidations are due: an uncached read has returned the new value, and a later PING has its reply.
func expectCached(client rueidis.Client, value string) {
	for text := ""; text != value; time.Sleep(10 * time.Millisecond) {
		text, _ = client.Do(ctx, client.B().Get().Key("cached:0").Build()).ToString()
	}
	for client.Do(ctx, client.B().Ping().Build()).Error() != nil {
		time.Sleep(10 * time.Millisecond)
	}
	for number := range 100 {
		key := "cached:" + strconv.Itoa(number)
		for isHit := false; !isHit; {
			result := client.DoCache(ctx, client.B().Get().Key(key).Cache(), time.Hour)
			if text, err := result.ToString(); (err == nil || result.IsCacheHit()) && text != value {
				log.Fatalf("%s is %q, expected %q", key, text, value)
			}
			isHit = result.IsCacheHit()
		}
	}
	fmt.Println(value)
}

func main() {
	switch os.Args[1] {
	case "go-redis":
		useGoRedis(os.Args[2])
	case "rueidis":
		useRueidis(os.Args[2])
	case "sentinel":
		options := rueidis.ClientOption{Sentinel: rueidis.SentinelOption{MasterSet: "quorate"}}
		// Use one connection, because expectCached depends on the order of replies and invalidations.
		options.PipelineMultiplex = -1
		for _, port := range os.Args[2:] {
			options.InitAddress = append(options.InitAddress, "127.0.0.1:"+port)
		}
		client := must(rueidis.NewClient(options))
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "foreign") {
				expectCached(client, lines.Text())
				continue
			}
			// The test finds the client's replica by this command.
			client.Do(ctx, client.B().Blpop().Key("none").Timeout(0.001).Build())
			changeCached(client, lines.Text())
		}
	}
}
