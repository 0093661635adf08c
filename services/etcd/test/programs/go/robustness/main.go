// Runs the traffic of etcd's robustness tests against an empty cluster until SIGINT, and then their validation.
//
//	robustness ENDPOINTS TRAFFIC PAGE
//
// It prints "started" when the clients run. The last line begins with "valid" or "invalid". If the history is not linearizable, the
// file PAGE shows it in a browser.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

var traffics = map[string]traffic.Traffic{
	"EtcdPut":                traffic.EtcdPut,
	"EtcdDelete":             traffic.EtcdDelete,
	"EtcdPutDeleteLease":     traffic.EtcdPutDeleteLease,
	"Kubernetes":             traffic.Kubernetes,
	"KubernetesCreateDelete": traffic.KubernetesCreateDelete,
}

var (
	background = context.Background()
	logger     = zap.NewExample(zap.IncreaseLevel(zap.ErrorLevel))
)

func check(err error) {
	if err != nil {
		log.Fatal("invalid: ", err)
	}
}

func connect(clients *client.ClientSet, endpoints []string) *client.RecordingClient {
	connected, err := clients.NewClient(endpoints)
	check(err)
	return connected
}

// compact replaces the compactions of etcd's traffic. It passes only revisions whose events it has recorded, because orderOfWrites
// needs the events of each write without a response.
func compact(running context.Context, compactor *client.RecordingClient) {
	ticks := time.Tick(traffic.CompactionDefault.Period)
	compacted, seen := int64(0), int64(1)
	responses := compactor.Watch(running, "", seen+1, true, false, false)
	for running.Err() == nil {
		select {
		case response, isOpen := <-responses:
			if !isOpen && running.Err() == nil {
				check(fmt.Errorf("a watch has closed after revision %d", seen))
			}
			for _, event := range response.Events {
				seen = event.Kv.ModRevision
			}
		case <-ticks:
			if seen > compacted {
				compacted += 1 + rand.Int64N(seen-compacted)
				// The client records the outcome. There is no deadline, because each unknown outcome doubles the work of the validation.
				_, _ = compactor.Compact(background, compacted)
			}
		}
	}
}

func runClients(endpoints []string, chosen traffic.Traffic, clients *client.ClientSet) {
	running, stop := signal.NotifyContext(background, os.Interrupt)
	defer stop()
	// The time of the validation is exponential in the number of concurrent requests. On a busy machine, each client always has one.
	profile, watchProfile := traffic.KeyValueVeryLow, traffic.WatchDefault
	profile.MemberClientCount, watchProfile.MemberClientCount, watchProfile.ClusterClientCount = len(endpoints), len(endpoints), 1
	writes := traffic.RunTrafficLoopParam{
		Finish:                             running.Done(),
		IDs:                                clients.IdentityProvider(),
		KeyStore:                           traffic.NewKeyStore(10, "key"),
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		QPSLimiter:                         rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS),
		Storage:                            traffic.NewKubernetesStorage(),
	}
	watches := traffic.RunWatchLoopParam{
		Config:     watchProfile,
		Finish:     writes.Finish,
		KeyStore:   writes.KeyStore,
		Logger:     logger,
		QPSLimiter: writes.QPSLimiter,
		Storage:    writes.Storage,
	}
	var group sync.WaitGroup
	check(traffic.SimulateKeyValueTraffic(background, &group, &profile, endpoints, clients, chosen, writes))
	check(traffic.SimulateWatchTraffic(background, &group, &watches.Config, endpoints, clients, chosen, watches))
	fmt.Println("started")
	compact(running, connect(clients, endpoints))
	group.Wait()
	// The validation needs a last write that succeeds.
	_, err := connect(clients, endpoints).Put(background, "last", "write")
	check(err)
}

func main() {
	log.SetFlags(0)
	// With the 200 ms of etcd's tests, almost no request succeeds on a busy machine. Most faults still last longer.
	traffic.RequestTimeout = time.Second
	endpoints, chosen := strings.Split(os.Args[1], ","), traffics[os.Args[2]]
	ids, start := identity.NewIDProvider(), time.Now()
	clients, watchers := client.NewSet(ids, start), client.NewSet(ids, start)
	check(traffic.CheckEmptyDatabaseAtStart(background, logger, endpoints, clients))

	lastRevision := make(chan int64, 1)
	go func() {
		runClients(endpoints, chosen, clients)
		lastRevision <- report.OperationsMaxRevision(clients.Reports())
	}()
	eachMember := client.CollectClusterWatchEventsParam{ClientSet: watchers, Endpoints: endpoints, Lg: logger, MaxRevisionChan: lastRevision}
	check(client.CollectClusterWatchEvents(background, eachMember))

	reports := slices.Concat(clients.Reports(), watchers.Reports())
	counts, events := traffic.CalculateStats(reports, 0, time.Since(start)), 0
	for _, each := range reports {
		events += each.WatchEventCount()
	}
	writes, err := orderOfWrites(reports)
	check(err)
	dropDeletionsWithoutEffect(reports, writes)
	config := validate.Config{ExpectRevisionUnique: chosen.ExpectUniqueRevision()}
	result := validate.ValidateAndReturnVisualize(logger, config, reports, writes, 5*time.Minute)
	if found := result.Linearization; found.Status == validate.Failure {
		check(porcupine.VisualizePath(found.Model, found.Info, os.Args[3]))
		fmt.Println("the history is in", os.Args[3])
	}
	check(result.Error())
	// A validation that was skipped has no error.
	if result.Watch.Status != validate.Success || result.Serializable.Status != validate.Success {
		check(fmt.Errorf("the watches or the reads of old revisions were not validated"))
	}
	fmt.Printf("valid: %d requests succeeded, %d failed, %d revisions, %d events\n",
		counts.Successes, counts.Failures, report.OperationsMaxRevision(reports), events)
}
