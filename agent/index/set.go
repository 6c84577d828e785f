// Package index finds entries by a field of their values, or by a segment of their paths.
//
// A Set has the indexes of a configuration, and follows the store while Run runs. Indexes are local: they are neither stored
// nor replicated, and are rebuilt at each start. List returns exactly what a filter over the same snapshot would. If an index
// is still being built, List waits for a few seconds.
package index

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/sys/pause"
)

const (
	buildTimeout = 5 * time.Second // a list waits so long for an index that is being built
	retry        = 5 * time.Second // after an index could not read the store
)

// Set is the indexes of a configuration. It is safe for concurrent use.
type Set struct {
	store   Store
	log     *slog.Logger
	changed pause.Signal // the configuration did

	mu    sync.Mutex
	lists []Config
	now   map[string]*index
}

// Store is what indexes are built from, a crdtstore.Store.
type Store interface {
	Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error
}

// Snapshot is the state of the store that a list is of, a crdtstore.Snapshot.
type Snapshot interface {
	Get(path string, value bool) (crdtstore.Item, error)
	Number() uint64
}

// New returns the indexes of a configuration whose names differ.
func New(list []Config, s Store, log *slog.Logger) *Set {
	set := &Set{store: s, log: log, changed: pause.NewSignal(), now: map[string]*index{}}
	set.Replace(list)
	return set
}

// Replace puts another configuration in force. Indexes that it leaves as they are need not be built again.
func (s *Set) Replace(list []Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lists = list
	old := s.now
	s.now = map[string]*index{}
	for _, c := range list {
		if x := old[c.Name]; x != nil && x.config == c {
			s.now[c.Name] = x
		} else {
			s.now[c.Name] = newIndex(c)
		}
	}
	s.changed.Notify()
}

func (s *Set) current() map[string]*index {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

// Run builds the indexes and follows the store until ctx ends.
func (s *Set) Run(ctx context.Context) error {
	running := map[*index]context.CancelFunc{}
	var done sync.WaitGroup
	defer done.Wait()
	for s.changed.Wait(ctx) {
		now := s.current()
		for x, cancel := range running {
			if now[x.config.Name] != x {
				cancel()
				delete(running, x)
			}
		}
		for _, x := range now {
			if running[x] == nil {
				own, cancel := context.WithCancel(ctx)
				running[x] = cancel
				done.Go(func() { defer cancel(); s.follow(own, x) })
			}
		}
	}
	return nil // those that run have contexts of ctx
}

func (s *Set) follow(ctx context.Context, x *index) {
	for ctx.Err() == nil {
		o := crdtstore.WatchOptions{Prefixes: []string{x.config.Prefix}, Values: x.config.JSON != "", Reached: x.reach}
		err := s.store.Watch(ctx, o, x.event)
		if ctx.Err() != nil {
			return
		}
		s.log.Error("index cannot be built, trying again", "index", x.config.Name, "error", err)
		x.mu.Lock()
		x.clear()
		x.mu.Unlock()
		pause.For(ctx, retry)
	}
}

// Wait returns when an index has the state of the store that was there when it was built. A snapshot that is opened after
// that can be listed, however long the index was being built.
func (s *Set) Wait(ctx context.Context, name string) error {
	_, err := s.wait(ctx, name, 0)
	return err
}

// wait returns an index when it has a snapshot with this number.
func (s *Set) wait(ctx context.Context, name string, number uint64) (*index, error) {
	x := s.current()[name]
	if x == nil {
		return nil, s.unknown(name)
	}
	for late := time.After(buildTimeout); ; {
		has, next := x.has(number)
		if has {
			return x, nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-late:
			return nil, &api.Error{Code: api.CodeBusy, Message: "index " + name + " is still being built", Hint: "try again in a moment; syncagent status shows it"}
		}
	}
}

// List calls fn for what an index has under a key in a snapshot, ascending by path. It skips paths that visible refuses.
func (s *Set) List(ctx context.Context, name, key string, snap Snapshot, visible func(path string) bool, values bool, fn func(crdtstore.Item) error) error {
	x, err := s.wait(ctx, name, snap.Number())
	if err != nil {
		return err
	}
	paths, ok := x.find(key, snap.Number())
	if !ok {
		return &api.Error{Code: api.CodeBusy, Message: "index " + name + " changes too fast to read it", Hint: "try again"}
	}
	for _, path := range paths {
		if !visible(path) {
			continue
		}
		item, err := snap.Get(path, values || x.config.JSON != "")
		if errors.Is(err, crdtstore.ErrNotFound) {
			continue // it came after this snapshot
		} else if err != nil {
			return err
		}
		if keys, _ := x.config.keys(&item); !slices.Contains(keys, key) {
			continue
		}
		if !values {
			item.Value = nil
		}
		if err := fn(item); err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) unknown(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var names []string
	for _, c := range s.lists {
		names = append(names, c.Name)
	}
	hint := "its configuration names them under indexes"
	if len(names) > 0 {
		hint = "it has " + strings.Join(names, ", ")
	}
	return &api.Error{Code: api.CodeBadRequest, Message: fmt.Sprintf("this agent has no index %q", name), Hint: hint}
}

// Status describes each index, in the order of the configuration.
func (s *Set) Status() (list []*apiv1.Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.lists {
		list = append(list, s.now[c.Name].status())
	}
	return list
}
