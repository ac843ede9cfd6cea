// Leader election: of all candidates, the one with the oldest key leads.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"go.etcd.io/etcd/client/v3/concurrency"

	"examples/internal/etcd"
)

const electionName = "/examples/election"

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: election NAME")
	}
	name, client := os.Args[1], etcd.Connect()
	defer client.Close()
	etcd.InSessions(etcd.UntilSignal(), client, func(ctx context.Context, session *concurrency.Session) error {
		fmt.Println(name, "is a candidate")
		election := concurrency.NewElection(session, electionName)
		if err := election.Campaign(ctx, name); err != nil {
			return err
		}
		// Campaign returns when all older keys are gone, even if our own has expired meanwhile.
		own, err := client.Get(ctx, election.Key())
		if err != nil {
			return err
		}
		if own.Count == 0 {
			return etcd.ErrLeaseLost
		}
		lead(ctx, name)
		return context.Cause(ctx)
	})
}

// lead does the leader's work, which must stop when ctx ends. Only then is the lease revoked.
func lead(ctx context.Context, name string) {
	fmt.Println(name, "leads")
	<-ctx.Done()
	fmt.Println(name, "stopped leading")
}
