package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// The changes of one revision, by key.
type changes map[string]model.Event

// What watchers have seen of a revision, and when the first one did.
type sighting struct {
	changes changes
	at      int64
}

// Returns the writes in the order of their effects, which etcd's own harness takes from its log.
//
// An answer names the revision of its write. Only if that is missing or ambiguous do the events decide; the
// validators then still check that the chosen write explains all reads.
func orderOfWrites(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	operations, sightings := operationsOf(reports), sightingsOf(reports)
	state := model.DeterministicModel(model.ModelKeys(operations)).Init().(model.EtcdState)
	var order, compactions []model.EtcdRequest
	apply := func(request model.EtcdRequest) {
		state, _ = state.Step(request)
		order = append(order, request)
	}
	answered, last := map[int64]model.EtcdRequest{}, int64(0)
	var revocations, unanswered []porcupine.Operation
	for _, operation := range operations {
		request, response := parts(operation)
		last = max(last, response.Revision)
		switch {
		case request.IsRead():
		case response.Error != "" && request.Type == model.Compact:
			compactions = append(compactions, request)
		case response.Error != "":
			unanswered = append(unanswered, operation)
		case request.Type == model.LeaseGrant:
			apply(request)
		case request.Type == model.LeaseRevoke:
			// Without keys, its answer has the revision of another write.
			revocations = append(revocations, operation)
		case hasWritten(request, response):
			if _, isTaken := answered[response.Revision]; isTaken {
				return nil, fmt.Errorf("two writes have the revision %d", response.Revision)
			}
			answered[response.Revision] = request
		}
	}
	for revision := range sightings {
		last = max(last, revision)
	}
	candidates := slices.Concat(revocations, unanswered)
	for revision := state.Revision + 1; revision <= last; revision++ {
		request, isAnswered := answered[revision]
		if !isAnswered {
			at := slices.IndexFunc(candidates, func(it porcupine.Operation) bool { return explains(it, state, sightings[revision]) })
			if at < 0 {
				return nil, fmt.Errorf("no request explains revision %d, with the events %v", revision, sightings[revision].changes)
			}
			request, _ = parts(candidates[at])
			candidates = slices.Delete(candidates, at, at+1)
		}
		if apply(request); state.Revision != revision {
			return nil, fmt.Errorf("the write of revision %d has no effect in etcd's model", revision)
		}
	}
	// The validators ignore a compaction without an answer unless it is listed.
	return append(order, compactions...), nil
}

func hasWritten(request model.EtcdRequest, response model.MaybeEtcdResponse) bool {
	if response.Txn == nil {
		return false
	}
	branch := request.Txn.OperationsOnSuccess
	if response.Txn.Failure {
		branch = request.Txn.OperationsOnFailure
	}
	return slices.ContainsFunc(branch, func(it model.EtcdOperation) bool { return it.Type == model.PutOperation }) ||
		slices.ContainsFunc(response.Txn.Results, func(it model.EtcdOperationResult) bool { return it.Deleted > 0 })
}

// Whether the operation can have made the revision after this state.
func explains(operation porcupine.Operation, before model.EtcdState, seen sighting) bool {
	request, response := parts(operation)
	if operation.Call > seen.at || response.Error == "" && response.Revision != before.Revision+1 {
		return false
	}
	after, _ := before.Step(request)
	made := changes{}
	for _, key := range before.Keys {
		_, existed := before.GetValue(key)
		if value, exists := after.GetValue(key); exists && value.ModRevision > before.Revision {
			made[key] = model.Event{Type: model.PutOperation, Key: key, Value: value.Value}
		} else if existed && !exists {
			made[key] = model.Event{Type: model.DeleteOperation, Key: key}
		}
	}
	return len(made) > 0 && maps.Equal(made, seen.changes)
}

func sightingsOf(reports []report.ClientReport) map[int64]sighting {
	all := map[int64]sighting{}
	for _, report := range reports {
		for _, watch := range report.Watch {
			for _, response := range watch.Responses {
				for _, event := range response.Events {
					seen, isKnown := all[event.Revision]
					if !isKnown {
						seen = sighting{changes{}, int64(response.Time)}
					}
					seen.changes[event.Key] = event.Event
					all[event.Revision] = sighting{seen.changes, min(seen.at, int64(response.Time))}
				}
			}
		}
	}
	return all
}

func operationsOf(reports []report.ClientReport) (all []porcupine.Operation) {
	for _, report := range reports {
		all = append(all, report.KeyValue...)
	}
	return all
}

func parts(operation porcupine.Operation) (model.EtcdRequest, model.MaybeEtcdResponse) {
	return operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
}
