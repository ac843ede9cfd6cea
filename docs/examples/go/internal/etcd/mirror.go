package etcd

import (
	"context"
	"errors"
	"log"
	"maps"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Mirror calls changed with all keys below prefix, at the start and after changes, until ctx ends.
// Each map is the state at one revision, so it never has half of a transaction. Its keys lack the prefix.
func Mirror(ctx context.Context, client *clientv3.Client, prefix string, changed func(map[string]string)) {
	m := mirror{client: client, prefix: prefix, changed: changed}
	Repeat(ctx, func() error {
		if m.revision == 0 {
			if err := m.load(ctx); err != nil {
				return err
			}
		}
		return m.watch(ctx)
	})
}

type mirror struct {
	client   *clientv3.Client
	prefix   string
	changed  func(map[string]string)
	values   map[string]string
	revision int64 // of values; 0 if they must be loaded
}

func (m *mirror) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	response, err := m.client.Get(ctx, m.prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	m.values = map[string]string{}
	for _, kv := range response.Kvs {
		m.values[strings.TrimPrefix(string(kv.Key), m.prefix)] = string(kv.Value)
	}
	m.revision = response.Header.Revision
	log.Println("loaded revision", m.revision)
	m.changed(maps.Clone(m.values))
	return nil
}

// watch applies changes until the watch breaks.
func (m *mirror) watch(ctx context.Context) error {
	// A member that is cut off from the others ends the watch, instead of staying silent.
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	// Starting at the next revision leaves no gap after the read, or after the previous watch.
	for response := range m.client.Watch(ctx, m.prefix, clientv3.WithPrefix(), clientv3.WithRev(m.revision+1)) {
		if response.CompactRevision != 0 {
			m.revision = 0 // The missed changes are gone.
		}
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			key := strings.TrimPrefix(string(event.Kv.Key), m.prefix)
			if event.Type == clientv3.EventTypeDelete {
				delete(m.values, key)
			} else {
				m.values[key] = string(event.Kv.Value)
			}
			m.revision = event.Kv.ModRevision
		}
		m.changed(maps.Clone(m.values))
	}
	return errors.New("the watch has ended")
}
