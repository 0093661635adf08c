// The validation replays the writes of the cluster in their order. etcd's tests read them from etcd's log. Here the revisions give
// the order: the response to a write names its revision, and the events of a revision identify a write without a response.
//
// So the watches are checked against the acknowledged writes, and only for other writes against each other.
package main

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

type history struct {
	acknowledged map[int64]model.EtcdRequest
	events       map[int64][]model.Event
	// The transactions without a response, by the events of their puts. Each put has a unique value.
	unanswered map[model.Event]model.EtcdRequest
	// For each lease, the revisions in the responses to its revocations; 0 for one without a response.
	revocations map[int64][]int64
	grants      []model.EtcdRequest
	compactions []model.EtcdRequest
	last        int64
}

func orderOfWrites(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	all := history{
		acknowledged: map[int64]model.EtcdRequest{},
		events:       map[int64][]model.Event{},
		unanswered:   map[model.Event]model.EtcdRequest{},
		revocations:  map[int64][]int64{},
	}
	for _, each := range reports {
		for _, operation := range each.KeyValue {
			all.addRequest(operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse))
		}
		for _, watch := range each.Watch {
			for _, response := range watch.Responses {
				all.addEvents(response.Events)
			}
		}
	}
	// Grants have no revision, and their places do not change the events.
	writes, leases := all.grants, map[string]int64{}
	for revision := int64(2); revision <= all.last; revision++ {
		write, err := all.writeOf(revision, leases)
		if err != nil {
			return nil, err
		}
		writes = append(writes, write)
		for _, event := range all.events[revision] {
			delete(leases, event.Key)
		}
		// Only single puts attach a lease.
		if write.Type == model.Txn && len(write.Txn.OperationsOnSuccess) == 1 {
			put := write.Txn.OperationsOnSuccess[0].Put
			leases[put.Key] = put.LeaseID
		}
	}
	// The validation discards a compaction without a response unless the list has it. At the end, it limits the time of no other write.
	return append(writes, all.compactions...), nil
}

func (all *history) addRequest(request model.EtcdRequest, response model.MaybeEtcdResponse) {
	switch {
	case request.Type == model.LeaseGrant:
		all.grants = append(all.grants, request)
	case request.Type == model.Compact && response.Error != "":
		all.compactions = append(all.compactions, request)
	case request.Type == model.LeaseRevoke:
		lease := request.LeaseRevoke.LeaseID
		all.revocations[lease] = append(all.revocations[lease], response.Revision)
	case request.Type == model.Txn && response.Error != "":
		for _, operation := range request.Txn.AllOperations() {
			all.unanswered[model.Event{Type: operation.Type, Key: operation.Put.Key, Value: operation.Put.Value}] = request
		}
	case request.Type == model.Txn && hasChanged(request.Txn, response.Txn):
		all.acknowledged[response.Revision] = request
		all.last = max(all.last, response.Revision)
	}
}

func hasChanged(request *model.TxnRequest, response *model.TxnResponse) bool {
	branch := request.OperationsOnSuccess
	if response.Failure {
		branch = request.OperationsOnFailure
	}
	for at, operation := range branch {
		if operation.Type == model.PutOperation || response.Results[at].Deleted > 0 {
			return true
		}
	}
	return false
}

func (all *history) addEvents(events []model.WatchEvent) {
	for _, event := range events {
		if !slices.Contains(all.events[event.Revision], event.Event) {
			all.events[event.Revision] = append(all.events[event.Revision], event.Event)
		}
		all.last = max(all.last, event.Revision)
	}
}

// leases has the lease of each key before the revision.
func (all *history) writeOf(revision int64, leases map[string]int64) (model.EtcdRequest, error) {
	if request, isKnown := all.acknowledged[revision]; isKnown {
		return request, nil
	}
	events := all.events[revision]
	if len(events) == 0 {
		return model.EtcdRequest{}, fmt.Errorf("revision %d has no response and no event", revision)
	}
	for _, event := range events {
		if event.Type != model.PutOperation {
			continue
		}
		if request, isKnown := all.unanswered[event]; isKnown {
			return request, nil
		}
		return model.EtcdRequest{}, fmt.Errorf("revision %d has the event %v, which no client has written then", revision, event)
	}
	key := events[0].Key
	if lease := leases[key]; all.isRevoked(lease, revision, leases) {
		return model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: lease}}, nil
	}
	deletion := model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: key}}
	return model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: []model.EtcdOperation{deletion}}}, nil
}

// isRevoked tells the revocation of a lease from a deletion without a response.
func (all *history) isRevoked(lease, revision int64, leases map[string]int64) bool {
	answers := all.revocations[lease]
	if slices.Contains(answers, revision) {
		return true
	}
	keys := 0
	for _, each := range leases {
		if each == lease {
			keys++
		}
	}
	return slices.Contains(answers, 0) && keys == len(all.events[revision]) && !all.isUsedAfter(lease, revision)
}

func (all *history) isUsedAfter(lease, revision int64) bool {
	for later := revision + 1; later <= all.last; later++ {
		request, isKnown := all.acknowledged[later]
		if events := all.events[later]; !isKnown && len(events) > 0 {
			request, isKnown = all.unanswered[events[0]]
		}
		if isKnown && slices.ContainsFunc(request.Txn.OperationsOnSuccess, func(each model.EtcdOperation) bool { return each.Put.LeaseID == lease }) {
			return true
		}
	}
	return false
}

// dropDeletionsWithoutEffect removes a deletion without a response if each deletion of its key among the writes is another request.
// That makes the validation stricter, and saves it from trying both outcomes of each such deletion.
func dropDeletionsWithoutEffect(reports []report.ClientReport, writes []model.EtcdRequest) {
	requested, deleted := map[*model.TxnRequest]bool{}, map[string]bool{}
	for _, each := range reports {
		for _, operation := range each.KeyValue {
			requested[operation.Input.(model.EtcdRequest).Txn] = true
		}
	}
	for _, write := range writes {
		if key, isDeletion := deletedKey(write); isDeletion && !requested[write.Txn] {
			deleted[key] = true
		}
	}
	for at := range reports {
		reports[at].KeyValue = slices.DeleteFunc(reports[at].KeyValue, func(operation porcupine.Operation) bool {
			key, isDeletion := deletedKey(operation.Input.(model.EtcdRequest))
			return isDeletion && !deleted[key] && operation.Output.(model.MaybeEtcdResponse).Error != ""
		})
	}
}

func deletedKey(request model.EtcdRequest) (string, bool) {
	if request.Type != model.Txn || len(request.Txn.OperationsOnSuccess) != 1 {
		return "", false
	}
	operation := request.Txn.OperationsOnSuccess[0]
	return operation.Delete.Key, operation.Type == model.DeleteOperation
}
