package main

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	burstEvents     = 1202
	burstKeepAlives = 20_000
	burstWatchers   = 30_000
)

func burst(ctx context.Context, c *clientv3.Client) error {
	put, err := c.Put(ctx, "burst", "0")
	if err != nil {
		return err
	}
	fromFirst := clientv3.WithRev(put.Header.Revision)
	live := c.Watch(ctx, "burst", fromFirst)
	return errors.Join(
		ask("burst"),
		checkBurst(ctx, live),
		checkBurst(ctx, c.Watch(ctx, "burst", fromFirst)),
		manyKeepAlives(ctx, c),
		manyWatchers(ctx, c),
	)
}

func checkBurst(ctx context.Context, watched clientv3.WatchChan) error {
	events, err := next(ctx, watched, burstEvents)
	if err != nil {
		return err
	}
	for at, event := range events {
		if err := equal("version", int(event.Kv.Version), at+1); err != nil {
			return err
		}
	}
	return equal("size of the large value", len(events[1].Kv.Value), 200_000)
}

// atOnce sends requests without waiting for their responses. It takes a plain stream, because the library would
// hide a lost connection.
func atOnce[Q, A any](count int, send func(Q) error, receive func() (A, error), request func(int64) Q) error {
	sent := make(chan error, 1)
	go func() {
		var err error
		for number := 0; number < count && err == nil; number++ {
			err = send(request(int64(number)))
		}
		sent <- err
	}()
	for number := range count {
		if response, err := receive(); err != nil {
			return fmt.Errorf("%T %d of %d: %w", response, number+1, count, err)
		}
	}
	return <-sent
}

func manyKeepAlives(ctx context.Context, c *clientv3.Client) error {
	granted, err := c.Grant(ctx, 600)
	if err != nil {
		return err
	}
	defer c.Revoke(ctx, granted.ID)
	stream, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	return atOnce(burstKeepAlives, stream.Send, stream.Recv, func(int64) *pb.LeaseKeepAliveRequest {
		return &pb.LeaseKeepAliveRequest{ID: int64(granted.ID)}
	})
}

func manyWatchers(ctx context.Context, c *clientv3.Client) error {
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err != nil {
		return err
	}
	create := func(int64) *pb.WatchRequest {
		request := &pb.WatchCreateRequest{Key: []byte("unchanged")}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
	}
	if err := atOnce(burstWatchers, stream.Send, stream.Recv, create); err != nil {
		return err
	}
	return atOnce(burstWatchers, stream.Send, stream.Recv, func(id int64) *pb.WatchRequest {
		request := &pb.WatchCancelRequest{WatchId: id}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: request}}
	})
}
