// gRPC's resolver for etcd: calls are spread over the passing instances of the service "api".
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"examples/internal/etcd"
)

const service = "/services/api"

func main() {
	ctx, client := etcd.UntilSignal(), etcd.Connect()
	defer client.Close()
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "register":
		register(ctx, client, args[1])
	case len(args) == 1 && args[0] == "call":
		call(ctx, client)
	default:
		log.Fatal("usage: resolver register ADDRESS | resolver call")
	}
}

// register does what `quorate register api --address ADDRESS` does.
func register(ctx context.Context, client *clientv3.Client, address string) {
	manager, err := endpoints.NewManager(client, service)
	if err != nil {
		log.Fatal(err)
	}
	etcd.InSessions(ctx, client, func(ctx context.Context, session *concurrency.Session) error {
		lease := clientv3.WithLease(session.Lease())
		if err := manager.AddEndpoint(ctx, service+"/"+address, endpoints.Endpoint{Addr: address}, lease); err != nil {
			return err
		}
		<-ctx.Done()
		return context.Cause(ctx)
	})
}

// call prints the instance that has answered each call.
func call(ctx context.Context, client *clientv3.Client) {
	builder, err := resolver.NewBuilder(client)
	if err != nil {
		log.Fatal(err)
	}
	connection, err := grpc.NewClient("etcd:///"+service, grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`))
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		var instance peer.Peer
		if _, err := health.NewHealthClient(connection).Check(ctx, &health.HealthCheckRequest{}, grpc.Peer(&instance)); err != nil {
			log.Print(err)
		} else {
			fmt.Println(instance.Addr)
		}
	}
}
