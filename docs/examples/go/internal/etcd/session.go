package etcd

import (
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// Long enough to outlast an election of the cluster's leader.
const ttlSeconds = 10

// ErrLeaseLost says that the lease has ended, or could not be renewed in time.
var ErrLeaseLost = errors.New("the lease is lost")

// Work uses a session. Its context ends when the lease is lost.
type Work func(ctx context.Context, session *concurrency.Session) error

// InSessions calls work again and again until ctx ends, each time with a new lease. The lease is
// renewed while work runs, and revoked afterwards, which deletes its keys.
func InSessions(ctx context.Context, client *clientv3.Client, work Work) {
	Repeat(ctx, func() error {
		granting, cancel := context.WithTimeout(ctx, Timeout)
		defer cancel()
		lease, err := client.Grant(granting, ttlSeconds)
		if err != nil {
			return err
		}
		// The session does not get ctx, because it must still revoke the lease after ctx has ended.
		session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID), concurrency.WithTTL(ttlSeconds))
		if err != nil {
			return err
		}
		defer session.Close()

		working, end := context.WithCancelCause(ctx)
		defer end(nil)
		context.AfterFunc(session.Ctx(), func() { end(ErrLeaseLost) })
		return work(working, session)
	})
}
