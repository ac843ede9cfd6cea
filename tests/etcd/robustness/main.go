// Runs the traffic of etcd's robustness tests on three members with faults, and lets etcd's validators judge what
// the clients have seen. See ../README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// With this variable, Quorate stores even the short values of etcd's traffic in its value files.
const valuesInFiles = "QUORATE_TEST_VALUE_LIMITS=0,4096"

type scenario struct {
	name        string
	traffic     traffic.Traffic
	fault       fault
	environment []string
}

// Each fault meets both kinds of traffic, one of them with all values in files.
func scenarios() (all []scenario) {
	for i, fault := range faults {
		pair := []scenario{
			{name: fault.name + "-etcd", traffic: traffic.EtcdPutDeleteLease, fault: fault},
			{name: fault.name + "-kubernetes", traffic: traffic.Kubernetes, fault: fault},
		}
		pair[i%2].name += "-files"
		pair[i%2].environment = []string{valuesInFiles}
		all = append(all, pair...)
	}
	return all
}

type options struct {
	server    string
	directory string
	duration  time.Duration
	seed      uint64
}

func main() {
	var o options
	flag.StringVar(&o.server, "server", "", "a program with the flags of etcd")
	flag.StringVar(&o.directory, "out", "", "directory for the data and logs; those of a failed scenario are kept")
	flag.DurationVar(&o.duration, "duration", 6*time.Second, "how long new faults begin in each scenario")
	flag.Uint64Var(&o.seed, "seed", 1, "chooses the members and the times of the faults, but not the requests")
	only := flag.String("only", "", "runs only the scenarios whose name contains this text")
	flag.Parse()
	if o.server == "" || o.directory == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := runAll(ctx, o, *only)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "failed:", err)
		os.Exit(1)
	}
}

func runAll(ctx context.Context, o options, only string) error {
	result := fmt.Errorf("no scenario has %q in its name", only)
	for i, s := range scenarios() {
		if !strings.Contains(s.name, only) {
			continue
		}
		if err := os.MkdirAll(o.directory, 0o755); err != nil {
			return err
		}
		directory, err := os.MkdirTemp(o.directory, s.name+"-")
		if err != nil {
			return err
		}
		summary, err := run(ctx, o, s, directory, rand.New(rand.NewPCG(o.seed, uint64(i))))
		if err != nil {
			return fmt.Errorf("%s: %w; the files are in %s", s.name, err, directory)
		}
		fmt.Printf("%-28s ok: %s\n", s.name, summary)
		if result = os.RemoveAll(directory); result != nil {
			return result
		}
	}
	return result
}

func run(ctx context.Context, o options, s scenario, directory string, random *rand.Rand) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, o.duration+3*patience)
	defer cancel()
	c, err := newCluster(o.server, directory, s.environment)
	if err != nil {
		return "", err
	}
	defer c.close()
	if err := c.start(ctx); err != nil {
		return "", err
	}
	count := 0
	reports, err := record(ctx, c.endpoints(), s.traffic, func() error {
		for end := time.Now().Add(o.duration); time.Now().Before(end); count++ {
			if err := errors.Join(pause(ctx, random), s.fault.inject(ctx, c, random), c.serves(ctx)); err != nil {
				return err
			}
		}
		return pause(ctx, random)
	})
	if err != nil {
		return "", err
	}
	c.close()
	h := history{reports: reports, hasOneEventPerRevision: s.traffic.ExpectUniqueRevision()}
	if err := h.check(filepath.Join(directory, "history.html")); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d faults, %s", count, h.summary()), h.checkValidators()
}
