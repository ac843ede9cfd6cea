// Follows the service "web" with Consul's Go client, and prints its passing instances after each change.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hashicorp/consul/api"
)

func main() {
	client, err := api.NewClient(&api.Config{Address: os.Args[1]})
	if err != nil {
		log.Fatal(err)
	}
	var index uint64
	for {
		entries, meta, err := client.Health().Service("web", "", true, &api.QueryOptions{WaitIndex: index})
		if err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		// No test lasts as long as a query waits.
		if meta.LastIndex <= index || !meta.KnownLeader {
			log.Fatalf("the answer after the index %d has %+v", index, meta)
		}
		index = meta.LastIndex
		line := "passing"
		for _, entry := range entries {
			line += fmt.Sprintf(" %s:%d", entry.Service.Address, entry.Service.Port)
		}
		fmt.Println(line)
	}
}
