// A lock with a fencing token: a storage service rejects a holder that has been replaced.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"

	"go.etcd.io/etcd/client/v3/concurrency"

	"examples/internal/etcd"
)

const lockName = "/examples/lock"

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "storage":
		log.Fatal(serve("127.0.0.1:" + args[1]))
	case len(args) == 2 && args[0] == "write":
		writeLines("http://127.0.0.1:" + args[1])
	default:
		log.Fatal("usage: lock storage PORT | lock write PORT")
	}
}

// writeLines takes the lock, writes one line of input, releases the lock, and starts over.
func writeLines(url string) {
	client := etcd.Connect()
	defer client.Close()
	input := bufio.NewScanner(os.Stdin)
	ctx, quit := context.WithCancel(context.Background())
	defer quit()
	etcd.InSessions(ctx, client, func(ctx context.Context, session *concurrency.Session) error {
		fmt.Println("waiting for the lock")
		token, err := lock(ctx, session)
		if err != nil {
			return err
		}
		fmt.Printf("locked with token %d; type a line\n", token)
		if !input.Scan() {
			quit()
			return nil
		}
		// The lock may be lost by now. Checking would not be enough: a pause can follow the check.
		return write(url, token, input.Text())
	})
}

// lock waits for the lock, which is held until the session ends. The token is the revision that
// created the holder's key. Holders follow each other in this order, so tokens only grow.
func lock(ctx context.Context, session *concurrency.Session) (token int64, err error) {
	mutex := concurrency.NewMutex(session, lockName)
	if err := mutex.Lock(ctx); err != nil {
		return 0, err
	}
	own, err := session.Client().Get(ctx, mutex.Key())
	if err != nil {
		return 0, err
	}
	if own.Count == 0 {
		return 0, etcd.ErrLeaseLost
	}
	return own.Kvs[0].CreateRevision, nil
}

func write(url string, token int64, line string) error {
	request, err := http.NewRequest(http.MethodPut, url, strings.NewReader(line))
	if err != nil {
		return err
	}
	request.Header.Set("Fencing-Token", strconv.FormatInt(token, 10))
	response, err := (&http.Client{Timeout: etcd.Timeout}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(os.Stdout, response.Body)
	return err
}
