package hostlock

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/pause"
)

// This file has a cluster of hosts in memory, for tests in virtual time. Each host is the Store and the Network of its own Locks.

// operator is the author of the values that no host has written.
var operator = record.PublicKey{99}

// cluster is some hosts, each with one mirror that has testLock.
type cluster struct {
	t     *testing.T
	hosts []*host
	delay time.Duration // how long a write takes to reach the other hosts

	mu     sync.Mutex // guards the fields below, and every field of a host that changes during a test
	policy *acl.Policy
	writes []crdtstore.Item // of all hosts, oldest first
}

type host struct {
	*cluster
	name, file string
	key        record.PublicKey

	locks   *Locks // nil while its agent is off
	stop    func() // ends its agent, which saves nothing then
	mirrors []Mirror
	follows int // how often its agent has asked for them
	denied  map[string]holdup.Reason
}

// newCluster returns two hosts whose agents are off.
func newCluster(t *testing.T, delay time.Duration) (web1, web2 *host) {
	c := &cluster{t: t, delay: delay}
	for _, name := range []string{"web1", "web2"} {
		seed := sha256.Sum256([]byte(name))
		h := &host{cluster: c, name: name, key: record.KeyOf(ed25519.NewKeyFromSeed(seed[:])), file: filepath.Join(t.TempDir(), "locks.json")}
		h.mirrors = []Mirror{{Dir: testDir, Lock: testLock}}
		c.hosts = append(c.hosts, h)
	}
	c.allow("*")
	return c.hosts[0], c.hosts[1]
}

// startCluster returns two hosts that run, and have met.
func startCluster(t *testing.T) (web1, web2 *host) {
	web1, web2 = newCluster(t, 10*time.Millisecond)
	web1.start()
	web2.start()
	time.Sleep(5 * time.Second)
	return web1, web2
}

// allow puts a policy in force that gives the rights for the lock to one host, or to all for "*".
func (c *cluster) allow(who string) {
	text := "syncagent-policy 1\nserial 1\n"
	for _, h := range c.hosts {
		text += fmt.Sprintf("identity %s %s\n", h.name, h.key)
	}
	f, err := acl.Parse([]byte(text + "* peer\n" + who + " " + testLock + " rw\n"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.change(func() { c.policy = acl.CompileFile(record.NetworkID{}, f) })
}

// change calls f with mu locked.
func (c *cluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) commit(author record.PublicKey, ops ...crdtstore.Op) record.Version {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := record.Version{HLC: record.HLC(time.Now().UnixMilli()<<16 + int64(len(c.writes)))}
	for _, op := range ops {
		c.writes = append(c.writes, crdtstore.Item{Path: op.Path, Version: v, Author: author, Value: op.Value, Deleted: op.Delete})
	}
	return v
}

// start starts the agent of the host.
func (h *host) start() {
	locks := Open(Options{
		File: h.file, Store: h, Network: h, Log: slog.New(slog.DiscardHandler),
		AwaitCatchUp: func(context.Context) bool { return true },
		Mirrors:      func() (all []Mirror) { h.change(func() { all = h.mirrors; h.follows++ }); return all },
		SetDenied:    func(denied map[string]holdup.Reason) { h.change(func() { h.denied = denied }) },
	})
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() { locks.Run(ctx) })
	h.change(func() { h.locks = locks })
	h.stop = func() {
		h.change(func() { h.locks = nil })
		cancel()
		running.Wait()
	}
	h.t.Cleanup(h.stop)
}

// request sends one request of the host's mirror.
func (h *host) request(need apiv1.LockRequest_Need) *apiv1.LockAnswer {
	answer, err := h.locks.Serve(h.t.Context(), &apiv1.LockRequest{Prefix: testLock, Dir: testDir, Need: need}, Purpose{})
	if err != nil {
		h.t.Error(err)
	}
	return answer
}

// want asks for the lock until it is granted, or for half a minute. It returns the last answer.
func (h *host) want() *apiv1.LockAnswer {
	for end := time.Now().Add(30 * time.Second); ; {
		answer := h.request(apiv1.LockRequest_NEED_WANT)
		if answer.GetGranted() || time.Now().After(end) {
			return answer
		}
	}
}

func (h *host) mustGet() *apiv1.LockAnswer {
	h.t.Helper()
	answer := h.want()
	if !answer.GetGranted() {
		h.t.Fatalf("%s does not get the lock: %v", h.name, answer)
	}
	return answer
}

// mustWait fails unless the host waits for a reason that has some text.
func (h *host) mustWait(why string) *apiv1.LockAnswer {
	h.t.Helper()
	answer := h.want()
	if answer.GetGranted() || !strings.Contains(reasons.Of(answer.GetReason()).String(), why) {
		h.t.Fatalf("%s got %v, but should wait with %q", h.name, answer, why)
	}
	return answer
}

// path returns the path of the host's value, and value its text, which is empty if there is none.
func (h *host) path() string  { return restartlock.Path(testLock, h.name) }
func (h *host) value() string { return string(h.snapshot().last(h.path()).Value) }

func (h *host) Self() record.PublicKey               { return h.key }
func (h *host) Snapshot() (Snapshot, error)          { return h.snapshot(), nil }
func (h *host) VersionAt(path string) record.Version { return h.snapshot().last(path).Version }
func (h *host) Connected() []record.PublicKey        { return nil }
func (h *host) LastHeard(record.PublicKey) time.Time { return time.Time{} }

func (h *host) Policy() (p *acl.Policy) {
	h.change(func() { p = h.policy })
	return p
}

func (h *host) Write(_ context.Context, ops []crdtstore.Op) (record.Version, error) {
	return h.commit(h.key, ops...), nil
}

func (h *host) Ask(ctx context.Context, key record.PublicKey, of []progress.PathVersion) (p progress.Progress, err error) {
	other := h.hosts[slices.IndexFunc(h.hosts, func(other *host) bool { return other.key == key })]
	var locks *Locks
	h.change(func() { locks = other.locks })
	if locks == nil {
		pause.For(ctx, 3*time.Second)
		return p, errors.New("no answer")
	}
	snap := other.snapshot()
	p.Of = slices.Grow(p.Of, len(of))[:len(of)]
	for i, asked := range of {
		p.Of[i].Shown = snap.last(asked.Path).Version
		if !locks.VouchesFor(asked.Path, p.Of[i].Shown) {
			p.Fault = holdup.Fault("it has yet to write its value")
		}
	}
	return p, nil
}

// snapshot is the writes that have reached a host, oldest first.
type snapshot []crdtstore.Item

func (h *host) snapshot() (s snapshot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.writes {
		if w.Author == h.key || time.Since(w.Version.HLC.Time()) >= h.delay {
			s = append(s, w)
		}
	}
	return s
}

// last returns the last write to a path, or zero.
func (s snapshot) last(path string) (last crdtstore.Item) {
	for _, w := range s {
		if w.Path == path {
			last = w
		}
	}
	return last
}

func (s snapshot) Close()                                          {}
func (s snapshot) Get(path string, _ bool) (crdtstore.Item, error) { return s.last(path), nil }

func (s snapshot) Shown(path string) (v record.Version, visible bool, err error) {
	w := s.last(path)
	return w.Version, w.Path != "" && !w.Deleted, nil
}

func (s snapshot) LastWriteBy(author record.PublicKey, path string) (v record.Version, void, deletes bool, err error) {
	w := slices.DeleteFunc(slices.Clone(s), func(w crdtstore.Item) bool { return w.Author != author }).last(path)
	return w.Version, false, w.Deleted, nil
}

func (s snapshot) List(prefix string, _ bool, fn func(crdtstore.Item) error) error {
	return s.Names(prefix, fn)
}

func (s snapshot) Names(prefix string, fn func(crdtstore.Item) error) (err error) {
	shown := map[string]crdtstore.Item{}
	for _, w := range s {
		shown[w.Path] = w
	}
	for _, path := range slices.Sorted(maps.Keys(shown)) {
		if err == nil && record.Covers(prefix, path) && !shown[path].Deleted {
			err = fn(shown[path])
		}
	}
	return err
}
