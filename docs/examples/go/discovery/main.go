// Service discovery: each instance keeps a key alive, and its callers watch these keys.
package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"examples/internal/etcd"
)

const prefix = "/examples/services/web/"

func main() {
	ctx, client := etcd.UntilSignal(), etcd.Connect()
	defer client.Close()
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "register":
		register(ctx, client, args[1])
	case len(args) == 1 && args[0] == "watch":
		etcd.Mirror(ctx, client, prefix, show)
	default:
		log.Fatal("usage: discovery register ADDRESS | discovery watch")
	}
}

// register announces the address for as long as this process runs. A lost lease takes the key with
// it, so each new session puts it again.
func register(ctx context.Context, client *clientv3.Client, address string) {
	etcd.InSessions(ctx, client, func(ctx context.Context, session *concurrency.Session) error {
		if _, err := client.Put(ctx, prefix+address, "", clientv3.WithLease(session.Lease())); err != nil {
			return err
		}
		fmt.Println("registered", address)
		<-ctx.Done()
		return context.Cause(ctx)
	})
}

func show(instances map[string]string) {
	fmt.Printf("instances: [%s]\n", strings.Join(slices.Sorted(maps.Keys(instances)), ", "))
}
