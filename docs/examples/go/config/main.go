// Live configuration: the program follows its settings, and keeps the last valid ones.
package main

import (
	"cmp"
	"fmt"
	"strconv"

	"examples/internal/etcd"
)

const prefix = "/examples/config/"

type settings struct {
	greeting string
	workers  int
}

func main() {
	client := etcd.Connect()
	defer client.Close()
	etcd.Mirror(etcd.UntilSignal(), client, prefix, func(values map[string]string) {
		next, err := parse(values)
		if err != nil {
			fmt.Println("ignored:", err)
			return
		}
		apply(next)
	})
}

// parse checks the settings as a whole. A missing key has its default.
func parse(values map[string]string) (settings, error) {
	workers, err := strconv.Atoi(cmp.Or(values["workers"], "1"))
	if err != nil || workers < 1 || workers > 999 {
		return settings{}, fmt.Errorf("workers must be from 1 to 999, not %s", values["workers"])
	}
	return settings{greeting: cmp.Or(values["greeting"], "hello"), workers: workers}, nil
}

// apply is where a server would store the settings in an atomic.Pointer that its handlers read.
func apply(s settings) {
	fmt.Printf("settings: greeting=%s workers=%d\n", s.greeting, s.workers)
}
