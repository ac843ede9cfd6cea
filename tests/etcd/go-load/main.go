// Command go-load sends requests with the official client and TLS, for `ci/bench go-client`.
//
// It prints an empty line when the warm-up ends. After the measurement, it prints the number of requests, their p50
// and p99 in microseconds, and its own CPU time in seconds. Any failed request ends it.
//
// With -work=service, for `ci/conditions`, it counts failures instead, and uses no TLS; see measureService.
// With -work=fleet, for `ci/bench fleet`, each caller is a client of its own; see runFleet.
package main

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writtenKeys          = 100_000
	readKeys             = 5_000
	pageKeys             = 500
	fillKeys             = 100
	clientsPerConnection = 16
	// For everything but the warm-up and the measurement.
	patience = time.Minute
)

var (
	work       = flag.String("work", "put", "put, get, list, txn, service or fleet")
	clients    = flag.Int("clients", 1, "number of callers")
	valueBytes = flag.Int("value-bytes", 256, "size of a value")
	rate       = flag.Float64("rate", 0, "requests per second of all callers; 0 is as many as possible")
	warmup     = flag.Duration("warmup", time.Second, "time before the measurement")
	duration   = flag.Duration("duration", 2*time.Second, "measured time")
)

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func key(number int) string {
	return fmt.Sprintf("key/%012d", number)
}

// fill writes the keys in random order, because neighbours in a list are rarely written together.
func fill(ctx context.Context, kv clientv3.KV, value string) {
	for numbers := range slices.Chunk(rand.New(rand.NewPCG(0, 0)).Perm(readKeys), fillKeys) {
		var puts []clientv3.Op
		for _, number := range numbers {
			puts = append(puts, clientv3.OpPut(key(number), value))
		}
		must(kv.Txn(ctx).Then(puts...).Commit())
	}
}

// request returns a function that sends the next request of a caller, and says whether its answer is right.
func request(ctx context.Context, kv clientv3.KV, caller int, value string) func() bool {
	random := rand.New(rand.NewPCG(uint64(caller), 0))
	switch *work {
	case "put":
		return func() bool { return must(kv.Put(ctx, key(random.IntN(writtenKeys)), value)).Header.Revision > 1 }
	case "get":
		return func() bool { return len(must(kv.Get(ctx, key(random.IntN(readKeys)))).Kvs) == 1 }
	case "list":
		return func() bool {
			first := key(random.IntN(readKeys - pageKeys))
			page := must(kv.Get(ctx, first, clientv3.WithRange(key(readKeys)), clientv3.WithLimit(pageKeys)))
			return len(page.Kvs) == pageKeys
		}
	case "txn":
		own, revision := key(caller), int64(0)
		return func() bool {
			unchanged := clientv3.Compare(clientv3.ModRevision(own), "=", revision)
			answer := must(kv.Txn(ctx).If(unchanged).Then(clientv3.OpPut(own, value)).Else(clientv3.OpGet(own)).Commit())
			revision = answer.Header.Revision
			return answer.Succeeded
		}
	}
	log.Fatalf("unknown work %q", *work)
	return nil
}

// call returns the latencies of the requests that end in the measured time. At a fixed rate, they include the time
// for which a request was overdue.
func call(send func() bool, caller int, start time.Time) (latencies []time.Duration) {
	for turn := caller; ; turn += *clients {
		began := time.Since(start)
		if *rate > 0 {
			due := time.Duration(float64(turn) / *rate * float64(time.Second))
			time.Sleep(due - began)
			began = time.Since(start) - max(0, began-due)
		}
		if !send() {
			log.Fatal("an answer is wrong")
		}
		switch ended := time.Since(start); {
		case ended > *warmup+*duration:
			return latencies
		case ended > *warmup:
			latencies = append(latencies, ended-began)
		}
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func main() {
	flag.Parse()
	switch *work {
	case "service":
		measureService()
		return
	case "fleet":
		runFleet()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), *warmup+*duration+patience)
	defer cancel()
	// Each one uses all members in turn. Their certificates are made for this run.
	var connections []*clientv3.Client
	for len(connections)*clientsPerConnection < *clients {
		config := clientv3.Config{Endpoints: flag.Args(), TLS: &tls.Config{InsecureSkipVerify: true}}
		connections = append(connections, must(clientv3.New(config)))
	}
	value := strings.Repeat("v", *valueBytes)
	if *work == "get" || *work == "list" {
		fill(ctx, connections[0], value)
	}

	var callers sync.WaitGroup
	start, results := time.Now(), make([][]time.Duration, *clients)
	for caller := range results {
		send := request(ctx, connections[caller%len(connections)], caller, value)
		callers.Go(func() { results[caller] = call(send, caller, start) })
	}
	time.Sleep(*warmup - time.Since(start))
	fmt.Println()
	before := cpuTime()
	callers.Wait()

	all := slices.Concat(results...)
	if len(all) == 0 {
		log.Fatal("no request has ended in the measured time")
	}
	slices.Sort(all)
	fmt.Println(len(all), all[len(all)/2].Microseconds(), all[len(all)*99/100].Microseconds(), (cpuTime() - before).Seconds())
}
