// Loads for the comparison with etcd, through etcd's Go client. Each one prints its figures as a line of JSON.
//
//	load ENDPOINTS rate put|txn|range SECONDS   requests of 64 callers
//	load ENDPOINTS kill PID                     kills a member that is not among the endpoints, beside writes, a watch and a lease
//	load ENDPOINTS fill KEYS BYTES              writes the keys of a list
//	load ENDPOINTS revisions COUNT              updates a few keys so often
//	load ENDPOINTS beside none|list|compact|revoke|delete   the longest write beside such work
//	load ENDPOINTS hold                         writes, and holds watches and a lock, until SIGINT
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const callers = 64

var (
	background = context.Background()
	clients    []*clientv3.Client
	value      = strings.Repeat("x", 100)
)

type figures map[string]float64

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func milliseconds(duration time.Duration) float64 { return float64(duration.Microseconds()) / 1000 }

// together calls request with the numbers from 0 on, from this many callers, until it returns false.
func together(callers int, request func(client *clientv3.Client, caller, number int) bool) {
	var next atomic.Int64
	var group sync.WaitGroup
	for caller := range callers {
		group.Go(func() {
			for request(clients[caller%len(clients)], caller, int(next.Add(1))-1) {
			}
		})
	}
	group.Wait()
}

// A transaction compares the last revision of a key and then writes it, as Kubernetes does.
func rate(kind string, seconds int) figures {
	var revisions [callers]int64
	var count atomic.Int64
	start := time.Now()
	together(callers, func(client *clientv3.Client, caller, number int) bool {
		ctx, cancel := context.WithTimeout(background, time.Minute)
		defer cancel()
		key := fmt.Sprintf("/rate/%05d", number%10_000)
		switch kind {
		case "put":
			must(client.Put(ctx, key, value))
		case "range":
			must(client.Get(ctx, key))
		default:
			key = fmt.Sprintf("/own/%d/%d", start.UnixNano(), caller)
			isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revisions[caller])
			reply := must(client.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit())
			if !reply.Succeeded {
				log.Fatal("a comparison has failed without another writer")
			}
			revisions[caller] = reply.Header.Revision
		}
		count.Add(1)
		return time.Since(start) < time.Duration(seconds)*time.Second
	})
	return figures{"requests": float64(count.Load()), "seconds": time.Since(start).Seconds()}
}

// longestPause writes while work runs, and returns the longest time between two acknowledged writes. A write gets only attemptTime,
// because etcd loses the requests that it has passed to a dead leader.
func longestPause(attemptTime time.Duration, work func()) time.Duration {
	var isDone atomic.Bool
	var group sync.WaitGroup
	var longest time.Duration
	group.Go(func() {
		last := time.Now()
		for number := 0; ; number++ {
			ctx, cancel := context.WithTimeout(background, attemptTime)
			_, err := clients[number%len(clients)].Put(ctx, "/writes", value)
			cancel()
			if err != nil {
				continue
			}
			longest, last = max(longest, time.Since(last)), time.Now()
			if isDone.Load() {
				return
			}
		}
	})
	work()
	isDone.Store(true)
	group.Wait()
	return longest
}

func kill(pid int) figures {
	client := clients[0]
	lease := must(client.Grant(background, 3)).ID
	first := must(client.Put(background, "/leased", value, clientv3.WithLease(lease))).Header.Revision + 1
	renewals := must(client.KeepAlive(background, lease))
	go func() {
		for range renewals {
		}
	}()
	events := client.Watch(background, "/writes", clientv3.WithRev(first))
	pause := longestPause(250*time.Millisecond, func() {
		time.Sleep(2 * time.Second)
		must(0, syscall.Kill(pid, syscall.SIGKILL))
		time.Sleep(6 * time.Second)
	})
	last, next, lost := must(client.Put(background, "/writes", value)).Header.Revision, first, int64(0)
	for next <= last {
		response := <-events
		must(0, response.Err())
		for _, event := range response.Events {
			lost, next = lost+max(event.Kv.ModRevision-next, next-event.Kv.ModRevision), event.Kv.ModRevision+1
		}
	}
	ended := 1 - must(client.Get(background, "/leased")).Count
	return figures{"pauseMs": milliseconds(pause), "lostEvents": float64(lost), "endedLeases": float64(ended)}
}

func fill(prefix string, keys int, value string, options ...clientv3.OpOption) figures {
	const batch = 20
	together(callers, func(client *clientv3.Client, _, number int) bool {
		var puts []clientv3.Op
		for at := batch * number; at < min(keys, batch*(number+1)); at++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s%08d", prefix, at), value, options...))
		}
		must(client.Txn(background).Then(puts...).Commit())
		return len(puts) > 0
	})
	return figures{}
}

func revisions(count int) figures {
	together(8*callers, func(client *clientv3.Client, _, number int) bool {
		must(client.Put(background, fmt.Sprintf("/updated/%03d", number%1000), value))
		return number < count
	})
	return figures{}
}

func beside(kind string) figures {
	client := clients[0]
	work := func() { time.Sleep(2 * time.Second) }
	switch kind {
	case "list":
		work = func() { must(client.Get(background, "/list/", clientv3.WithPrefix())) }
	case "compact":
		revision := must(client.Get(background, "/writes")).Header.Revision
		work = func() { must(client.Compact(background, revision, clientv3.WithCompactPhysical())) }
	case "revoke":
		lease := must(client.Grant(background, 600)).ID
		fill("/leased/", 10_000, value, clientv3.WithLease(lease))
		work = func() { must(client.Revoke(background, lease)) }
	case "delete":
		fill("/deleted/", 120_000, value)
		work = func() { must(client.Delete(background, "/deleted/", clientv3.WithPrefix())) }
	}
	// The members write what the preparation has left in memory.
	time.Sleep(3 * time.Second)
	var took time.Duration
	pause := longestPause(time.Minute, func() {
		start := time.Now()
		work()
		took = time.Since(start)
		time.Sleep(3 * time.Second)
	})
	return figures{"pauseMs": milliseconds(pause), "tookMs": milliseconds(took)}
}

func main() {
	for _, url := range strings.Split(os.Args[1], ",") {
		clients = append(clients, must(clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})))
	}
	number := func(at int) int { return must(strconv.Atoi(os.Args[at])) }
	loads := map[string]func() figures{
		"rate":      func() figures { return rate(os.Args[3], number(4)) },
		"kill":      func() figures { return kill(number(3)) },
		"fill":      func() figures { return fill("/list/", number(3), strings.Repeat("x", number(4))) },
		"revisions": func() figures { return revisions(number(3)) },
		"hold":      func() figures { return hold(strings.Split(os.Args[1], ",")) },
		"beside":    func() figures { return beside(os.Args[3]) },
	}
	must(0, json.NewEncoder(os.Stdout).Encode(loads[os.Args[2]]()))
}
