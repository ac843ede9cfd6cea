package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// How often a held connection checks whether its partition is over.
const partitionTick = 10 * time.Millisecond

// Passes the connections of the other members on to this one, until its proxy is closed.
func (c *cluster) forward(to *member) {
	for {
		in, err := to.proxy.Accept()
		if err != nil {
			return
		}
		go func() {
			defer in.Close()
			from := c.owner(in.RemoteAddr().(*net.TCPAddr).Port)
			out, err := net.Dial("tcp", to.peerAddr)
			if err != nil {
				return
			}
			isCut := func() bool { return to.isIsolated.Load() || from != nil && from.isIsolated.Load() }
			go pass(in, out, isCut)
			pass(out, in, isCut)
		}()
	}
}

// During a partition, data is held back, as if TCP were repeating lost packets.
func pass(from, to net.Conn, isCut func() bool) {
	defer to.Close()
	buffer := make([]byte, 64<<10)
	for {
		count, err := from.Read(buffer)
		for isCut() {
			time.Sleep(partitionTick)
		}
		if _, failed := to.Write(buffer[:count]); err != nil || failed != nil {
			return
		}
	}
}

// Returns the member that has a socket with this local port, or nil if it is gone. All of them connect from the same
// address, so only Linux can tell.
func (c *cluster) owner(port int) *member {
	const localColumn, inodeColumn = 1, 9
	table, _ := os.ReadFile("/proc/net/tcp")
	sockets := map[string]bool{}
	for line := range strings.Lines(string(table)) {
		columns := strings.Fields(line)
		if len(columns) > inodeColumn && strings.HasSuffix(columns[localColumn], fmt.Sprintf(":%04X", port)) {
			sockets["socket:["+columns[inodeColumn]+"]"] = true
		}
	}
	for _, m := range c.members {
		process := m.process.Load()
		if process == nil {
			continue
		}
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", process.Pid))
		for _, file := range files {
			if target, _ := os.Readlink(file); sockets[target] {
				return m
			}
		}
	}
	return nil
}
