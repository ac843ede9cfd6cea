package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	fleetTTL = 60
	// One client in this many changes its key all the time. The watchers of the others resume from far back.
	busyOneIn = 10
	busyPause = 10 * time.Second
	// How many clients connect or write at a time.
	fleetTurns = 32
	// A watcher that lacks an event after this time has lost that event.
	eventPatience = 2 * time.Minute
)

// A resident is a client with its own connections, a session, and a watcher of its own key.
type resident struct {
	client  *clientv3.Client
	session *concurrency.Session
	key     string
	// The highest revision of an acknowledged put, and that of the last event.
	written, seen atomic.Int64
	hasGap        atomic.Bool
}

// settle connects a resident, and puts its key for the first time.
func settle(key string) *resident {
	r := &resident{client: connect(flag.Args()), key: key}
	r.session = must(concurrency.NewSession(r.client, concurrency.WithTTL(fleetTTL)))
	events := r.client.Watch(context.Background(), key, clientv3.WithCreatedNotify())
	<-events
	go r.follow(events)
	r.put()
	return r
}

// follow checks that each event has the next version of the key. The client library resumes the watch by itself.
func (r *resident) follow(events clientv3.WatchChan) {
	version := int64(0)
	for response := range events {
		for _, event := range response.Events {
			if version++; event.Kv.Version != version {
				r.hasGap.Store(true)
			}
			r.seen.Store(event.Kv.ModRevision)
		}
	}
	r.hasGap.Store(true)
}

// put changes the key, and tries again after a failure.
func (r *resident) put() {
	for deadline := time.Now().Add(eventPatience); ; time.Sleep(failurePause) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		answer, err := r.client.Put(ctx, r.key, "")
		cancel()
		if err == nil {
			r.written.Store(answer.Header.Revision)
			return
		} else if time.Now().After(deadline) {
			log.Fatal(err)
		}
	}
}

func (r *resident) hasAllEvents(deadline time.Time) bool {
	for written := r.written.Load(); r.seen.Load() < written; time.Sleep(failurePause) {
		if r.hasGap.Load() || time.Now().After(deadline) {
			return false
		}
	}
	return !r.hasGap.Load()
}

// hasSession asks the servers, too, because the client notices the end of its lease late.
func (r *resident) hasSession() bool {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	select {
	case <-r.session.Done():
		return false
	default:
		return must(r.client.TimeToLive(ctx, r.session.Lease())).TTL >= 0
	}
}

// inTurns calls work with each number below count, and returns how often it has returned false.
func inTurns(count int, work func(number int) bool) int64 {
	var workers sync.WaitGroup
	var failures atomic.Int64
	for first := range fleetTurns {
		workers.Go(func() {
			for number := first; number < count; number += fleetTurns {
				if !work(number) {
					failures.Add(1)
				}
			}
		})
	}
	workers.Wait()
	return failures.Load()
}

// runFleet starts the residents, and prints an empty line. For each line of its input, it then changes the keys of all
// residents, and prints how many of them have lost an event, and how many their session.
func runFleet() {
	residents := make([]*resident, *clients)
	inTurns(*clients, func(number int) bool {
		residents[number] = settle(fmt.Sprintf("fleet/%d/%d", os.Getpid(), number))
		return true
	})
	for number := 0; number < *clients; number += busyOneIn {
		go func() {
			time.Sleep(busyPause * time.Duration(number) / time.Duration(*clients))
			for ; ; time.Sleep(busyPause) {
				residents[number].put()
			}
		}()
	}
	fmt.Println()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		inTurns(*clients, func(number int) bool { residents[number].put(); return true })
		deadline := time.Now().Add(eventPatience)
		lostEvents := inTurns(*clients, func(number int) bool { return residents[number].hasAllEvents(deadline) })
		fmt.Println(lostEvents, inTurns(*clients, func(number int) bool { return residents[number].hasSession() }))
	}
}
