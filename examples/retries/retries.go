// Usage: go run . HOST:PORT ...
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

const workers = 100

var count = must(strconv.Atoi(cmp.Or(os.Getenv("COUNT"), "10000")))
var replicas []*redis.Client

// send sends a command to random replicas until one answers.
func send(command ...any) *redis.Cmd {
	// Stop long before the cluster forgets the id.
	deadline := time.Now().Add(2 * time.Minute)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		replica := replicas[mathrand.IntN(len(replicas))]
		result := replica.Do(context.Background(), command...)
		if isFinal(result.Err()) || time.Now().After(deadline) {
			return result
		}
		time.Sleep(pause)
	}
}

// The cluster applies the command once, however often it arrives.
func onceAs(id string, command ...any) *redis.Cmd {
	return send(append([]any{"ONCE", id}, command...)...)
}

func once(command ...any) *redis.Cmd { return onceAs(rand.Text(), command...) }

func isFinal(err error) bool {
	var reply redis.Error
	isPassing := func(word string) bool { return redis.HasErrorPrefix(err, word) }
	return err == nil ||
		errors.As(err, &reply) && !slices.ContainsFunc([]string{"TRYAGAIN", "LOADING", "INDETERMINATE"}, isPassing)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func check(holds bool, problem string) {
	if !holds {
		log.Fatal(problem)
	}
}

func countUp() {
	fmt.Printf("sends %d INCR commands, each at least twice\n", count)
	numbers := make([]int, count)
	var group sync.WaitGroup
	for worker := range workers {
		group.Go(func() {
			for at := worker; at < count; at += workers {
				id := rand.Text()
				numbers[at] = must(onceAs(id, "INCR", "go:count").Int())
				// As if the reply had been lost.
				check(must(onceAs(id, "INCR", "go:count").Int()) == numbers[at], "a retry got another reply")
				if numbers[at]%(count/4) == 0 {
					fmt.Println("has counted to", numbers[at])
				}
			}
		})
	}
	group.Wait()
	slices.Sort(numbers)
	for at, number := range numbers {
		check(number == at+1, "a number is missing")
	}
	fmt.Println("the counter is", must(once("GET", "go:count").Text()))
}

// Ann stops for longer than her lease of 100 ms lasts.
func fence() {
	ann := must(once("LOCK.TRY", "go:door", "ann", 100).Int())
	bob, err := 0, error(redis.Nil)
	for err == redis.Nil {
		time.Sleep(50 * time.Millisecond)
		bob, err = once("LOCK.TRY", "go:door", "bob", 600_000).Int()
	}
	must(once("FENCE", "go:door", must(bob, err), "RPUSH", "go:room", "bob").Int())
	fmt.Println("ann is too late:", once("FENCE", "go:door", ann, "RPUSH", "go:room", "ann").Err())
	check(slices.Equal(must(once("LRANGE", "go:room", 0, -1).StringSlice()), []string{"bob"}), "ann has written")
}

// Without ONCE, a retry could open a second vote. A ballot is safe to repeat without it.
func vote() {
	must(once("PANEL.SET", "go:release", "VOTERS", "ann", "bob", "cy").Int())
	id := must(once("VOTE.OPEN", "go:release", "ship it", 600_000, "THEN", 2, "INCR", "go:releases").Int())
	first := must(send("VOTE.CAST", id, "ann", "yes").Text())
	second := must(send("VOTE.CAST", id, "cy", "yes").Text())
	fmt.Printf("the vote is %s, then %s; releases: %s\n", first, second, must(once("GET", "go:releases").Text()))
}

func main() {
	logging.Disable()
	for _, address := range os.Args[1:] {
		// send tries another replica instead.
		options := redis.Options{Addr: address, MaxRetries: -1, DialerRetries: 1, PoolSize: workers, ReadTimeout: 15 * time.Second}
		replicas = append(replicas, redis.NewClient(&options))
	}
	countUp()
	fence()
	vote()
}
