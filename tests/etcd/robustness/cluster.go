package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	memberCount = 3
	// How long the cluster may take to recover from a fault.
	patience = 60 * time.Second
	// Time limit for each attempt meanwhile, and the pause after it.
	attemptTime  = 2 * time.Second
	attemptPause = 100 * time.Millisecond
)

// A cluster has members on the loopback interface, which reach each other through proxies.
type cluster struct {
	program     string
	environment []string
	members     []*member
}

type member struct {
	name      string
	directory string
	clientURL string
	peerAddr  string
	// Listens at the advertised peer URL.
	proxy  net.Listener
	client *clientv3.Client
	// Nil while the member is down.
	process    atomic.Pointer[os.Process]
	isIsolated atomic.Bool
}

func newCluster(program, directory string, environment []string) (*cluster, error) {
	c := &cluster{program: program, environment: environment}
	for i := range memberCount {
		// No outgoing connection takes a port of these addresses while their member is down.
		host := fmt.Sprintf("127.0.0.%d:0", i+2)
		var ports [3]net.Listener
		for j := range ports {
			var err error
			if ports[j], err = net.Listen("tcp", host); err != nil {
				return nil, err
			}
		}
		name := fmt.Sprintf("m%d", i+1)
		m := &member{
			name:      name,
			directory: filepath.Join(directory, name),
			clientURL: "http://" + ports[0].Addr().String(),
			peerAddr:  ports[1].Addr().String(),
			proxy:     ports[2],
		}
		var err error
		m.client, err = clientv3.New(clientv3.Config{Endpoints: []string{m.clientURL}, Logger: zap.NewNop()})
		if err := errors.Join(err, ports[0].Close(), ports[1].Close()); err != nil {
			return nil, err
		}
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		go c.forward(m)
	}
	return c, nil
}

func (c *cluster) endpoints() (urls []string) {
	for _, m := range c.members {
		urls = append(urls, m.clientURL)
	}
	return urls
}

func (c *cluster) start(ctx context.Context) error {
	for _, m := range c.members {
		if err := c.startMember(m, "new"); err != nil {
			return err
		}
	}
	return c.serves(ctx)
}

func (c *cluster) startMember(m *member, state string) error {
	var all []string
	for _, other := range c.members {
		all = append(all, other.name+"="+other.peerURL())
	}
	log, err := os.OpenFile(m.directory+".log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	command := exec.Command(c.program,
		"--name="+m.name, "--data-dir="+m.directory,
		"--listen-client-urls="+m.clientURL, "--advertise-client-urls="+m.clientURL,
		"--listen-peer-urls=http://"+m.peerAddr, "--initial-advertise-peer-urls="+m.peerURL(),
		"--initial-cluster="+strings.Join(all, ","), "--initial-cluster-state="+state,
		"--heartbeat-interval=50", "--election-timeout=500",
		// A member that was away then needs a snapshot, and idle watchers are told their revision.
		"--snapshot-count=100", "--snapshot-catchup-entries=100", "--watch-progress-notify-interval=100ms")
	command.Env = append(os.Environ(), c.environment...)
	command.Stdout, command.Stderr = log, log
	if err := command.Start(); err != nil {
		return err
	}
	m.process.Store(command.Process)
	return nil
}

// Waits until each member answers a linearizable read.
func (c *cluster) serves(ctx context.Context) error {
	for _, m := range c.members {
		err := eventually(ctx, m.name+" serves", func(ctx context.Context) error {
			_, err := m.client.Get(ctx, "health")
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Returns the members in a ring that begins with the leader.
func (c *cluster) leaderFirst(ctx context.Context) (ring []*member, err error) {
	err = eventually(ctx, "a member leads", func(ctx context.Context) error {
		for i, m := range c.members {
			status, err := m.client.Status(ctx, m.clientURL)
			if err == nil && status.Leader == status.Header.MemberId {
				ring = append(append(ring, c.members[i:]...), c.members[:i]...)
				return nil
			}
		}
		return errors.New("none says so")
	})
	return ring, err
}

// May be called more than once.
func (c *cluster) close() {
	for _, m := range c.members {
		m.kill()
		m.isIsolated.Store(false)
		_, _ = m.client.Close(), m.proxy.Close()
	}
}

func (m *member) peerURL() string {
	return "http://" + m.proxy.Addr().String()
}

func (m *member) kill() {
	if process := m.process.Swap(nil); process != nil {
		_ = process.Kill() // A removed member has ended by itself.
		_, _ = process.Wait()
	}
}

func (m *member) signal(signal syscall.Signal) error {
	return m.process.Load().Signal(signal)
}

func eventually(ctx context.Context, what string, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		limited, cancel := context.WithTimeout(ctx, attemptTime)
		err := attempt(limited)
		cancel()
		if err == nil {
			return nil
		}
		if sleep(ctx, attemptPause) != nil {
			return fmt.Errorf("waited in vain until %s: %w", what, err)
		}
	}
}

func sleep(ctx context.Context, duration time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(duration):
		return nil
	}
}
