package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const keyCount = 10

// Runs clients of all kinds until `meanwhile` returns, and returns what they have seen.
func record(ctx context.Context, endpoints []string, kind traffic.Traffic, meanwhile func() error) ([]report.ClientReport, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	if err := traffic.CheckEmptyDatabaseAtStart(ctx, zap.NewNop(), endpoints, clients); err != nil {
		return nil, err
	}
	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	defer close(lastRevision)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: endpoints, MaxRevisionChan: lastRevision, ClientSet: clients,
		})
	}()

	var running sync.WaitGroup
	finish := make(chan struct{})
	err := errors.Join(startTraffic(ctx, &running, endpoints, clients, kind, finish), meanwhile())
	close(finish)
	if err != nil {
		return nil, err
	}
	running.Wait()

	// The watcher of each member must reach this put.
	last, err := clients.NewClient(endpoints)
	if err != nil {
		return nil, err
	}
	put, err := last.Put(ctx, "last", "last")
	if err != nil {
		return nil, err
	}
	lastRevision <- put.Header.Revision
	select {
	case err := <-watched:
		return clients.Reports(), err
	case <-ctx.Done():
		return nil, errors.New("a watcher has not reached the last revision")
	}
}

func startTraffic(ctx context.Context, running *sync.WaitGroup, endpoints []string, clients *client.ClientSet, kind traffic.Traffic, finish <-chan struct{}) error {
	load, watches, compactions := traffic.KeyValueMedium, traffic.WatchDefault, traffic.CompactionDefault
	requests := traffic.RunTrafficLoopParam{
		QPSLimiter:                         rate.NewLimiter(rate.Limit(load.MaximalQPS), 1),
		IDs:                                clients.IdentityProvider(),
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(load.MaxNonUniqueRequestConcurrency),
		KeyStore:                           traffic.NewKeyStore(keyCount, "key"),
		Storage:                            traffic.NewKubernetesStorage(),
		Finish:                             finish,
	}
	return errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, running, &load, endpoints, clients, kind, requests),
		traffic.SimulateWatchTraffic(ctx, running, &watches, endpoints, clients, kind, traffic.RunWatchLoopParam{
			Config: watches, QPSLimiter: requests.QPSLimiter, KeyStore: requests.KeyStore, Storage: requests.Storage,
			Finish: finish, Logger: zap.NewNop(),
		}),
		traffic.SimulateCompactionTraffic(ctx, running, &compactions, endpoints, clients, kind, traffic.RunCompactLoopParam{
			Period: compactions.Period, Finish: finish,
		}),
	)
}
