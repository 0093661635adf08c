package main

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	watchCount  = 1000
	writerCount = 8
	// With the default of 60 s, the lock would stay even without renewals.
	lockSeconds = 10
)

// watched is a key with its watch.
type watched struct {
	sync.Mutex
	name                   string
	acknowledged, received []int64
	// The events whose version does not follow that of the event before.
	gaps     int
	isClosed bool
}

// follow returns after the event with the value "last", or when the watch closes.
func (key *watched) follow(responses clientv3.WatchChan) {
	for response := range responses {
		for _, event := range response.Events {
			key.received = append(key.received, event.Kv.ModRevision)
			if event.Kv.Version != int64(len(key.received)) {
				key.gaps++
			}
			if string(event.Kv.Value) == "last" {
				return
			}
		}
	}
	key.isClosed = true
}

func count(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

// hold uses one client with all endpoints and default settings. It prints "started" when it has its watches and its lock, and
// writes until SIGINT. Half of the keys stay unchanged until then, so their watches resume from an old revision.
func hold(endpoints []string) figures {
	running, stop := signal.NotifyContext(background, os.Interrupt)
	defer stop()
	client := must(clientv3.New(clientv3.Config{Endpoints: endpoints}))
	var watchers, writers sync.WaitGroup
	keys := make([]watched, watchCount)
	for at := range keys {
		key := &keys[at]
		key.name = fmt.Sprintf("/watched/%04d", at)
		responses := client.Watch(background, key.name, clientv3.WithCreatedNotify())
		<-responses
		watchers.Go(func() { key.follow(responses) })
	}
	newLock := func() *concurrency.Mutex {
		return concurrency.NewMutex(must(concurrency.NewSession(client, concurrency.WithTTL(lockSeconds))), "/lock")
	}
	holder, waiter, handedOver := newLock(), newLock(), make(chan error, 1)
	must(0, holder.Lock(background))
	go func() { handedOver <- waiter.Lock(background) }()

	var written, broken, refused, longest atomic.Int64
	write := func(key *watched, value string) {
		start := time.Now()
		response, err := client.Put(background, key.name, value)
		for took := int64(time.Since(start)); took > longest.Load(); {
			longest.Store(took)
		}
		switch {
		case err == nil:
			written.Add(1)
			key.Lock()
			defer key.Unlock()
			key.acknowledged = append(key.acknowledged, response.Header.Revision)
		case strings.Contains(err.Error(), "etcdserver:"):
			refused.Add(1)
		default:
			broken.Add(1)
		}
	}
	for writer := range writerCount {
		writers.Go(func() {
			for at := writer; running.Err() == nil; at += writerCount {
				write(&keys[at%(watchCount/2)], value)
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	fmt.Println("started")
	writers.Wait()
	together(writerCount, func(_ *clientv3.Client, _, at int) bool {
		if at < watchCount {
			write(&keys[at], "last")
		}
		return at < watchCount
	})
	watchers.Wait()

	result := figures{"writers": writerCount, "writes": float64(written.Load()), "longestMs": milliseconds(time.Duration(longest.Load()))}
	result["brokenWrites"], result["refusedWrites"] = float64(broken.Load()), float64(refused.Load())
	for at := range keys {
		key := &keys[at]
		result["closedWatches"] += count(key.isClosed)
		result["wrongEvents"] += float64(key.gaps)
		for _, revision := range key.acknowledged {
			result["wrongEvents"] += count(!slices.Contains(key.received, revision))
		}
	}
	isHeld := len(handedOver) == 0 && must(client.Txn(background).If(holder.IsOwner()).Commit()).Succeeded
	must(0, holder.Unlock(background))
	result["keptLock"], result["passedLock"] = count(isHeld), count(<-handedOver == nil)
	return result
}
