package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
)

// storage is the resource that the lock protects. It knows nothing of the cluster.
type storage struct {
	mutex   sync.Mutex
	highest int64 // A real resource saves this together with the data.
}

func serve(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Println("listening on", address)
	return http.Serve(listener, &storage{})
}

// store checks the token and writes in one atomic step.
func (s *storage) store(token int64, line []byte) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if token < s.highest {
		return false
	}
	s.highest = token
	fmt.Printf("stored with token %d: %s\n", token, line)
	return true
}

func (s *storage) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	token, badToken := strconv.ParseInt(request.Header.Get("Fencing-Token"), 10, 64)
	line, badBody := io.ReadAll(request.Body)
	switch {
	case badToken != nil || badBody != nil:
		http.Error(response, "bad request", http.StatusBadRequest)
	case s.store(token, line):
		fmt.Fprintln(response, "accepted")
	default:
		http.Error(response, fmt.Sprintf("rejected: token %d is stale", token), http.StatusConflict)
	}
}
