package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

const validationTime = 5 * time.Minute

// A history is what the clients of one scenario have seen.
type history struct {
	reports                []report.ClientReport
	hasOneEventPerRevision bool
}

func (h history) validate(order []model.EtcdRequest, logger *zap.Logger) validate.RobustnessResult {
	config := validate.Config{ExpectRevisionUnique: h.hasOneEventPerRevision}
	return validate.ValidateAndReturnVisualize(logger, config, h.reports, order, validationTime)
}

// Fails unless each validator has run and passed. If one refuses the history, it is drawn in the file `picture`.
func (h history) check(picture string) error {
	order, err := orderOfWrites(h.reports)
	if err != nil {
		return err
	}
	logger, err := zap.NewDevelopment(zap.IncreaseLevel(zap.ErrorLevel))
	if err != nil {
		return err
	}
	result := h.validate(order, logger)
	if err := result.Error(); err != nil {
		return errors.Join(err, result.Linearization.Visualize(logger, picture))
	}
	for _, part := range []validate.Result{result.Assumptions, result.Linearization.Result, result.Watch, result.Serializable} {
		if part.Status != validate.Success {
			return errors.New("a validator was skipped")
		}
	}
	return nil
}

// Shows that the validators judge this very history: it must fail with a dropped event, and with a false read.
func (h history) checkValidators() error {
	order, err := orderOfWrites(h.reports)
	if err != nil {
		return err
	}
	// A validator prints the difference that it finds, which is expected here.
	defer func(stdout *os.File) { os.Stdout = stdout }(os.Stdout)
	os.Stdout = nil
	restore := h.dropEvent()
	if h.validate(order, zap.NewNop()).Watch.Status != validate.Failure {
		return errors.New("the validators accept a dropped event, or there was none to drop")
	}
	restore()
	restore = h.falsifyRead()
	defer restore()
	if h.validate(order, zap.NewNop()).Linearization.Status != validate.Failure {
		return errors.New("the validators accept a false read, or there was none to falsify")
	}
	return nil
}

// Removes the events of a response between two others. Returns a function that puts them back.
func (h history) dropEvent() (restore func()) {
	isEmpty := func(it model.WatchResponse) bool { return len(it.Events) == 0 }
	for _, report := range h.reports {
		for _, watch := range report.Watch {
			for i := 1; i+1 < len(watch.Responses); i++ {
				if !slices.ContainsFunc(watch.Responses[i-1:i+2], isEmpty) {
					events := watch.Responses[i].Events
					watch.Responses[i].Events = nil
					return func() { watch.Responses[i].Events = events }
				}
			}
		}
	}
	return func() {}
}

// Changes a value in a linearizable read: the earliest one, because the search must exhaust all orders before it.
// Returns a function that changes it back.
func (h history) falsifyRead() (restore func()) {
	reads := slices.DeleteFunc(operationsOf(h.reports), func(it porcupine.Operation) bool {
		request, response := parts(it)
		return response.Range == nil || len(response.Range.KVs) == 0 || request.Range.Revision != 0
	})
	if len(reads) == 0 {
		return func() {}
	}
	_, response := parts(slices.MinFunc(reads, func(a, b porcupine.Operation) int { return int(a.Return - b.Return) }))
	value := &response.Range.KVs[0].Value
	written := *value
	*value = model.ValueOrHash{Value: "never written"}
	return func() { *value = written }
}

func (h history) summary() string {
	operations, failed, events := operationsOf(h.reports), 0, 0
	for _, operation := range operations {
		if _, response := parts(operation); response.Error != "" {
			failed++
		}
	}
	for _, report := range h.reports {
		events += report.WatchEventCount()
	}
	return fmt.Sprintf("%d requests, of which %d failed, %d events", len(operations), failed, events)
}
