package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	servicePrefix = "service/"
	// Longer than the 7 s after which a member reports a timeout.
	requestTimeout = 10 * time.Second
	// After a failure, so that a quick refusal does not count thousands of times.
	failurePause = 100 * time.Millisecond
	sessions     = 6
	sessionTTL   = 5
	// How often each writer also changes its mark. The watch sees only the marks, so that its events are small.
	markPause = 500 * time.Millisecond
)

var watched = flag.String("watch", "", "for -work=service, the only endpoint of the watcher")

// observations is what the clients have seen in the measured time.
type observations struct {
	sync.Mutex
	from, until            time.Time
	writes, failures, lost int
	terms                  map[uint64]bool
	errors                 map[string]int
	lastWrite              time.Time
	writeGap, eventDelay   time.Duration
	// When each revision of the mark was acknowledged that the watcher has not seen yet, and the last one that it has.
	unseen map[int64]time.Time
	seen   int64
}

// note calls change under the lock, if the measurement is running.
func (o *observations) note(change func(now time.Time)) {
	o.Lock()
	defer o.Unlock()
	if now := time.Now(); now.After(o.from) && now.Before(o.until) {
		change(now)
	}
}

func (o *observations) failed(err error) {
	o.note(func(time.Time) {
		o.failures++
		o.errors[err.Error()]++
	})
	time.Sleep(failurePause)
}

// sawRevision records that the watcher has got all events up to this revision.
func (o *observations) sawRevision(revision int64, now time.Time) {
	o.seen = revision
	for written, at := range o.unseen {
		if written <= revision {
			o.eventDelay = max(o.eventDelay, now.Sub(at))
			delete(o.unseen, written)
		}
	}
}

// connect returns a client with the keep-alive of kube-apiserver. It uses all endpoints in turn.
func connect(endpoints []string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
		Logger:               zap.NewNop(),
	}))
}

// write puts one value after the other, at most at its share of -rate. Now and then, it also changes its mark.
func (o *observations) write(client *clientv3.Client, caller int) {
	value, mark, marked := strings.Repeat("v", *valueBytes), servicePrefix+strconv.Itoa(caller), time.Time{}
	if *rate > 0 {
		// The writers begin one after the other. Otherwise they would write in bursts, with gaps in between.
		time.Sleep(time.Duration(float64(caller) / *rate * float64(time.Second)))
	}
	for {
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		operations := []clientv3.Op{clientv3.OpPut("value/"+strconv.Itoa(caller), value)}
		isMarking := time.Since(marked) > markPause
		if isMarking {
			operations, marked = append(operations, clientv3.OpPut(mark, "")), began
		}
		answer, err := client.Txn(ctx).Then(operations...).Commit()
		if err == nil {
			o.note(func(now time.Time) {
				o.writes++
				o.terms[answer.Header.RaftTerm] = true
				o.writeGap, o.lastWrite = max(o.writeGap, now.Sub(o.lastWrite)), now
				if isMarking && answer.Header.Revision > o.seen {
					o.unseen[answer.Header.Revision] = now
				}
			})
		}
		cancel()
		if err != nil {
			o.failed(err)
		} else if *rate > 0 {
			time.Sleep(time.Duration(float64(*clients) / *rate * float64(time.Second)) - time.Since(began))
		}
	}
}

// read makes linearizable reads of a small key.
func (o *observations) read(client *clientv3.Client) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		_, err := client.Get(ctx, servicePrefix+"0")
		cancel()
		if err != nil {
			o.failed(err)
		}
		time.Sleep(markPause)
	}
}

// watch follows the marks, and requires a leader, as kube-apiserver does. After an error, it resumes.
func (o *observations) watch(client *clientv3.Client) {
	next := int64(0)
	for {
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
		for response := range client.Watch(ctx, servicePrefix, clientv3.WithPrefix(), clientv3.WithRev(next)) {
			for _, event := range response.Events {
				next = event.Kv.ModRevision + 1
				o.note(func(now time.Time) { o.sawRevision(event.Kv.ModRevision, now) })
			}
		}
		cancel()
		time.Sleep(failurePause)
	}
}

// keepSession holds a session, and begins another one when it has ended.
func (o *observations) keepSession(client *clientv3.Client) {
	for {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(sessionTTL))
		if err != nil {
			time.Sleep(failurePause)
			continue
		}
		<-session.Done()
		o.note(func(time.Time) { o.lost++ })
	}
}

// measureService runs writers, a reader, a watcher and sessions, none of which ends at a failure. It prints an empty
// line when the warm-up ends. After the measurement, it prints the failed requests, the longest time without a write and
// the longest delay of an event in seconds, the lost sessions, the changes of the leader, and the writes per second.
func measureService() {
	from := time.Now().Add(*warmup)
	o := &observations{
		from: from, until: from.Add(*duration), lastWrite: from,
		terms: map[uint64]bool{}, errors: map[string]int{}, unseen: map[int64]time.Time{},
	}
	endpoints := flag.Args()
	shared := connect(endpoints)
	for caller := range *clients {
		go o.write(shared, caller)
	}
	go o.read(connect(endpoints))
	if *watched != "" {
		go o.watch(connect([]string{*watched}))
	} else {
		go o.watch(connect(endpoints))
	}
	for range sessions {
		go o.keepSession(connect(endpoints))
	}
	time.Sleep(time.Until(o.from))
	fmt.Println()
	time.Sleep(time.Until(o.until))

	o.Lock()
	for text, count := range o.errors {
		log.Printf("%d times: %s", count, text)
	}
	// Events that are still missing are late by at least this much.
	o.sawRevision(1<<62, o.until)
	gap := max(o.writeGap, o.until.Sub(o.lastWrite))
	fmt.Println(o.failures, gap.Seconds(), o.eventDelay.Seconds(), o.lost, max(len(o.terms)-1, 0), float64(o.writes)/duration.Seconds())
}
