// Package embed has the part of etcd's package of this name that Kubernetes' tests use. It starts $MEMBERS processes
// of the program $SERVER, which log to members.log.
package embed

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const (
	startLimit = time.Minute
	// The tests have a network of their own, so all ports are free.
	firstPort = 10_000
)

var usedPorts atomic.Int32

// Config is what a test asks for.
type Config struct {
	Dir                         string
	WatchProgressNotifyInterval time.Duration

	// The other fields have no effect.
	Name, InitialCluster                  string
	UnsafeNoFsync                         bool
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	ListenClientUrls, AdvertiseClientUrls []url.URL
	ClientTLSInfo                         transport.TLSInfo
	ZapLoggerBuilder                      any
}

func NewConfig() *Config                             { return &Config{WatchProgressNotifyInterval: 10 * time.Minute} }
func NewZapLoggerBuilder(any) any                    { return nil }
func (*Config) InitialClusterFromName(string) string { return "" }

// Etcd is a healthy cluster. It is its own Server and Cluster.
type Etcd struct {
	Server    *Etcd
	urls      []string
	processes []*exec.Cmd
}

func (e *Etcd) Cluster() *Etcd               { return e }
func (e *Etcd) ClientURLs() []string         { return e.urls }
func (e *Etcd) ReadyNotify() <-chan struct{} { return closed[struct{}]() }
func (e *Etcd) Err() <-chan error            { return closed[error]() }
func (e *Etcd) Stop()                        { e.Close() }

// Close kills the members.
func (e *Etcd) Close() {
	for _, member := range e.processes {
		_ = member.Process.Kill()
		_ = member.Wait()
	}
}

// StartEtcd returns when all members are healthy.
func StartEtcd(config *Config) (*Etcd, error) {
	members, invalid := strconv.Atoi(os.Getenv("MEMBERS"))
	log, err := os.OpenFile("members.log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err := errors.Join(invalid, err); err != nil {
		return nil, err
	}
	defer log.Close()
	e := &Etcd{}
	e.Server = e
	var peers []string
	for number := range members {
		e.urls = append(e.urls, freeURL())
		peers = append(peers, fmt.Sprintf("m%d=%s", number, freeURL()))
	}
	for number, peer := range peers {
		name, peerURL, _ := strings.Cut(peer, "=")
		member := exec.Command(os.Getenv("SERVER"),
			"--name="+name, "--data-dir="+config.Dir+"/"+name, "--initial-cluster="+strings.Join(peers, ","),
			"--listen-client-urls="+e.urls[number], "--advertise-client-urls="+e.urls[number],
			"--listen-peer-urls="+peerURL, "--initial-advertise-peer-urls="+peerURL,
			"--watch-progress-notify-interval="+config.WatchProgressNotifyInterval.String())
		member.Stderr = log
		if err := member.Start(); err != nil {
			return nil, err
		}
		e.processes = append(e.processes, member)
	}
	deadline := time.Now().Add(startLimit)
	for _, member := range e.urls {
		for ; !isHealthy(member); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				return nil, fmt.Errorf("%s is not healthy; see members.log", member)
			}
		}
	}
	return e, nil
}

func freeURL() string {
	return fmt.Sprintf("http://127.0.0.1:%d", firstPort+usedPorts.Add(1))
}

func isHealthy(member string) bool {
	response, err := (&http.Client{Timeout: time.Second}).Get(member + "/health")
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

func closed[T any]() <-chan T {
	channel := make(chan T)
	close(channel)
	return channel
}
