package index

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

func TestIndexKeys(t *testing.T) {
	for _, c := range []struct {
		config Config
		value  string
		want   string // keys, or "left out"
	}{
		{Config{JSON: "owner"}, `{"owner":"ann"}`, "[ann]"},
		{Config{JSON: "meta.owner"}, `{"meta":{"owner":"ann"}}`, "[ann]"},
		{Config{JSON: "meta.owner"}, `{"meta":"ann"}`, "[]"},
		{Config{JSON: "meta.owner"}, `{"meta":{"owner":{"name":"ann"}}}`, "[]"},
		{Config{JSON: "port"}, `{"port":8080}`, "[8080]"},
		{Config{JSON: "port"}, `{"port":1e400}`, "[1e400]"},
		{Config{JSON: "on"}, `{"on":false}`, "[false]"},
		{Config{JSON: "on"}, `{"on":null}`, "[]"},
		{Config{JSON: "tags"}, `{"tags":["a","b","a",{},["c"],1]}`, "[a b 1]"},
		{Config{JSON: "owner"}, `{}`, "[]"},
		{Config{JSON: "owner"}, `[1,2]`, "[]"},
		{Config{JSON: "owner"}, `{"owner":"ann"} `, "[ann]"},
		{Config{JSON: "owner"}, `{"owner":"ann"}{}`, "left out"},
		{Config{JSON: "owner"}, `owner: ann`, "left out"},
		{Config{JSON: "owner"}, ``, "left out"},
		{Config{Segment: 1}, `no JSON`, "[s]"},
		{Config{Segment: 2}, `no JSON`, "[x]"},
		{Config{Segment: 3}, `no JSON`, "[]"},
	} {
		keys, ok := c.config.keys(&crdtstore.Item{Path: "/s/x", Value: []byte(c.value)})
		got := fmt.Sprint(keys)
		if !ok {
			got = "left out"
		}
		if got != c.want {
			t.Errorf("%+v of %s: %s, want %s", c.config, c.value, got, c.want)
		}
	}
}

// An index that was built anew knows nothing of what went before: a reader of an older state is told so.
func TestIndexBuiltAnewDoesNotServeOlderStates(t *testing.T) {
	x := newIndex(Config{Name: "host", Prefix: "/", Segment: 2})
	build := func(number uint64, paths ...string) {
		_ = x.event(crdtstore.Event{Type: crdtstore.EventReset}) // it has no errors
		for _, p := range paths {
			_ = x.event(crdtstore.Event{Type: crdtstore.EventPut, Item: crdtstore.Item{Path: p}})
		}
		_ = x.event(crdtstore.Event{Type: crdtstore.EventSynced})
		x.reach(number)
	}
	served := func(number uint64, want bool) {
		t.Helper()
		if _, ok := x.find("a", number); ok != want {
			t.Errorf("state %d: served %v", number, ok)
		}
	}
	build(5, "/h/a", "/h/b")
	served(4, false)
	served(5, true)
	_ = x.event(crdtstore.Event{Type: crdtstore.EventDelete, Item: crdtstore.Item{Path: "/h/a"}})
	x.reach(6)
	served(5, true)
	if paths, _ := x.find("a", 5); len(paths) != 1 {
		t.Errorf("state 5 has %v", paths)
	}
	build(9, "/h/b")
	served(8, false)
	served(9, true)
}

// openStore runs a store whose policy lets it write everything.
func openStore(t *testing.T) *crdtstore.Store {
	t.Helper()
	admin, key := ed25519.NewKeyFromSeed(make([]byte, 32)), ed25519.NewKeyFromSeed([]byte{31: 1})
	admins := []record.PublicKey{record.KeyOf(admin)}
	network := (&record.Genesis{Admins: admins}).ID()
	s, err := crdtstore.Open(crdtstore.Options{Dir: t.TempDir(), Network: network, Key: key, Admins: admins, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(<-done, s.Close()); err != nil {
			t.Error(err)
		}
	})
	policy := fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial 1\nidentity a %s\na / rw\n", network, record.KeyOf(key))
	if err := s.SetPolicy(t.Context(), acl.Sign(policy, network, admin)); err != nil {
		t.Fatal(err)
	}
	return s
}

// Lists by an index are what a filter over the whole list of the same moment gives, whatever is written meanwhile.
func TestIndexIsExactWhileWritesGoOn(t *testing.T) {
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 1))
	store := openStore(t)
	stop, done := make(chan struct{}), make(chan struct{})
	write := func(i int) error { // moves one path from one owner to another: at each moment each has its share
		_, err := store.Write(context.Background(), []crdtstore.Op{{Path: fmt.Sprintf("/s/%d", i%20), Value: fmt.Appendf(nil, `{"owner":"o%d"}`, (i/20*2+i)%3)}})
		return err
	}
	for i := range 20 {
		if err := write(i); err != nil {
			t.Fatal(err)
		}
	}
	go func() {
		defer close(done)
		for i := 20; ; i++ {
			select {
			case <-stop:
				return
			default:
				_ = write(i) // the test notices when none is made
			}
		}
	}()
	t.Cleanup(func() { close(stop); <-done })
	set := New([]Config{{Name: "owner", Prefix: "/s", JSON: "owner"}}, store, slog.New(slog.DiscardHandler))
	go func() { _ = set.Run(t.Context()) }()
	if err := set.Wait(t.Context(), "owner"); err != nil { // as a list does
		t.Fatal(err)
	}
	all := func(string) bool { return true }
	for range 100 {
		snap, err := store.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		owner := fmt.Sprintf("o%d", r.IntN(3))
		var want, got []string
		err = snap.List("/", true, func(i crdtstore.Item) error {
			if keys, _ := set.now["owner"].config.keys(&i); slices.Contains(keys, owner) {
				want = append(want, i.Path)
			}
			return nil
		})
		// The index goes on meanwhile: the snapshot is older than it.
		if _, err := set.wait(t.Context(), "owner", snap.Number()+1+r.Uint64N(4)); err != nil {
			t.Fatal(err)
		}
		if err == nil {
			err = set.List(t.Context(), "owner", owner, snap, all, false, func(i crdtstore.Item) error { got = append(got, i.Path); return nil })
		}
		snap.Close()
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %s has %v, want %v; %v", seed, owner, got, want, err)
		}
	}
}
