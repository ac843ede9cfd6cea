package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A fault lasts between these times, and so does the pause before it. Most are longer than the election timeout.
const (
	shortestFault = 300 * time.Millisecond
	longestFault  = 1800 * time.Millisecond
)

// An effect harms a member while `meanwhile` runs.
type effect func(ctx context.Context, c *cluster, m *member, meanwhile func() error) error

// A fault has one effect, or two that overlap on different members.
type fault struct {
	name    string
	effects []effect
}

var faults = []fault{
	{"kill", []effect{killed}},
	{"pause", []effect{paused}},
	{"partition", []effect{isolated}},
	{"replace", []effect{replaced}},
	{"partition-and-kill", []effect{isolated, killed}},
	{"replace-and-pause", []effect{replaced, paused}},
}

// The first effect hits the leader in two cases of three.
func (f fault) inject(ctx context.Context, c *cluster, random *rand.Rand) error {
	ring, err := c.leaderFirst(ctx)
	if err != nil {
		return err
	}
	if random.IntN(3) == 0 {
		slices.Reverse(ring)
	}
	var from func(int) error
	from = func(i int) error {
		if i == len(f.effects) {
			return nil
		}
		return f.effects[i](ctx, c, ring[i], func() error { return errors.Join(pause(ctx, random), from(i+1)) })
	}
	return from(0)
}

func pause(ctx context.Context, random *rand.Rand) error {
	return sleep(ctx, shortestFault+time.Duration(random.Int64N(int64(longestFault-shortestFault))))
}

func killed(_ context.Context, c *cluster, m *member, meanwhile func() error) error {
	m.kill()
	return errors.Join(meanwhile(), c.startMember(m, "existing"))
}

func paused(_ context.Context, _ *cluster, m *member, meanwhile func() error) error {
	return errors.Join(m.signal(syscall.SIGSTOP), meanwhile(), m.signal(syscall.SIGCONT))
}

func isolated(_ context.Context, _ *cluster, m *member, meanwhile func() error) error {
	m.isIsolated.Store(true)
	defer m.isIsolated.Store(false)
	return meanwhile()
}

// Removes the member, and adds a learner with the same URLs and an empty directory, which is then promoted.
func replaced(ctx context.Context, c *cluster, m *member, meanwhile func() error) error {
	other := c.members[(slices.Index(c.members, m)+1)%memberCount].client
	// Repeats a change until the cluster lists its result, because an attempt may succeed without an answer.
	change := func(what string, isDone func(*etcdserverpb.Member) bool, attempt func(context.Context, uint64) error) error {
		return eventually(ctx, m.name+" is "+what, func(ctx context.Context) error {
			list, err := other.MemberList(ctx)
			if err != nil {
				return err
			}
			var listed *etcdserverpb.Member
			for _, it := range list.Members {
				if slices.Contains(it.PeerURLs, m.peerURL()) {
					listed = it
				}
			}
			if isDone(listed) {
				return nil
			}
			return attempt(ctx, listed.GetID())
		})
	}
	err := change("removed", func(it *etcdserverpb.Member) bool { return it == nil }, func(ctx context.Context, id uint64) error {
		_, err := other.MemberRemove(ctx, id)
		return err
	})
	m.kill()
	if err := errors.Join(err, os.RemoveAll(m.directory), meanwhile()); err != nil {
		return err
	}
	err = change("added", func(it *etcdserverpb.Member) bool { return it != nil }, func(ctx context.Context, _ uint64) error {
		_, err := other.MemberAddAsLearner(ctx, []string{m.peerURL()})
		return err
	})
	if err := errors.Join(err, c.startMember(m, "existing")); err != nil {
		return err
	}
	return change("promoted", func(it *etcdserverpb.Member) bool { return !it.GetIsLearner() }, func(ctx context.Context, id uint64) error {
		_, err := other.MemberPromote(ctx, id)
		return err
	})
}
