// Package etcd has what the examples share: a client, sessions, and a local copy of a prefix.
package etcd

import (
	"cmp"
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Timeout limits a request. Without a limit, the client waits for a cluster forever.
const Timeout = 5 * time.Second

// Connect returns a client for the members in ETCD_ENDPOINTS.
func Connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: strings.Split(cmp.Or(os.Getenv("ETCD_ENDPOINTS"), "http://127.0.0.1:2379"), ","),
		// Pings detect a member that vanished without closing its connections.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: Timeout,
		Logger:               zap.NewNop(),
	})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

// UntilSignal returns a context that ends with Ctrl-C or SIGTERM. A second signal ends the process.
func UntilSignal() context.Context {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx
}

// Repeat calls attempt until ctx ends, and pauses after each failure.
func Repeat(ctx context.Context, attempt func() error) {
	for ctx.Err() == nil {
		if err := attempt(); err != nil && ctx.Err() == nil {
			log.Println("trying again:", err)
			time.Sleep(time.Second)
		}
	}
}
