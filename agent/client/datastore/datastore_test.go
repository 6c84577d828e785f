package datastore_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	dstest "github.com/ipfs/go-datastore/test"

	"syncagent/agent/agenttest"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/client/datastore"
	"syncagent/internal/test/testkit"
)

var long = flag.Bool("long", false, "run all of go-datastore's suite, not a sample")

func TestMain(m *testing.M) {
	flag.Parse()
	dstest.ElemCount = 20 // the least that the suite allows: it syncs the disk for each
	if !*long {           // the others write 40,000 values to try filters, orders and limits, which are go-datastore's own code
		dstest.BasicSubtests = []func(*testing.T, ds.Datastore){
			dstest.SubtestBasicPutGet, dstest.SubtestNotFounds, dstest.SubtestPrefix, dstest.SubtestManyKeysAndQuery,
			dstest.SubtestReturnSizes, dstest.SubtestBasicSync,
		}
	}
	os.Exit(m.Run())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// network runs an agent for each name, and returns their clients.
func network(t *testing.T, names ...string) (clients []*client.Client) {
	t.Helper()
	dir, err := os.MkdirTemp("", "datastore-") // the path of a socket has to be short
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	hosts, err := agenttest.NewHosts(dir, names...)
	check(t, err)
	var addresses []string
	for _, host := range hosts {
		host.Bootstrap = addresses
		stop, err := agenttest.Run(host)
		check(t, err)
		t.Cleanup(func() { check(t, stop()) })
		c, err := client.Dial(host.API.Socket)
		check(t, err)
		t.Cleanup(c.Close)
		id, err := c.Agent.ID(t.Context(), connect.NewRequest(&apiv1.IDRequest{}))
		check(t, err)
		clients, addresses = append(clients, c), id.Msg.GetAddrs()
	}
	return clients
}

func open(t *testing.T, c *client.Client, namespace string, o *datastore.Options) *datastore.Datastore {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // the hooks outlive it
	d, err := datastore.New(ctx, c, ds.NewKey(namespace), o)
	check(t, err)
	t.Cleanup(func() { check(t, d.Close()) })
	return d
}

func all(t *testing.T, d ds.Datastore) []query.Entry {
	t.Helper()
	results, err := d.Query(t.Context(), query.Query{})
	check(t, err)
	entries, err := results.Rest()
	check(t, err)
	return entries
}

func TestSuiteOfGoDatastore(t *testing.T) {
	testkit.Slow(t)
	c := network(t, "a")[0]
	for _, path := range []string{"/app", "/apple/a", "/prefix/a"} { // none of them is a key
		_, err := c.Put(t.Context(), path, []byte("foreign"))
		check(t, err)
	}
	dstest.SubtestAll(t, open(t, c, "/app", nil))
}

var large = bytes.Repeat([]byte("large"), 60_000)

func TestLargeAndEmptyValuesWithoutANamespace(t *testing.T) {
	d := open(t, network(t, "a")[0], "/", nil)
	check(t, d.Put(t.Context(), ds.NewKey("empty"), nil))
	b, err := d.Batch(t.Context())
	check(t, err)
	check(t, b.Commit(t.Context()))
	check(t, b.Put(t.Context(), ds.NewKey("large"), large))
	check(t, b.Commit(t.Context()))
	got := all(t, d)
	if len(got) != 2 || got[0].Key != "/empty" || len(got[0].Value) != 0 || got[1].Key != "/large" || !bytes.Equal(got[1].Value, large) {
		t.Errorf("%.20v", got)
	}
	if size, err := d.GetSize(t.Context(), ds.NewKey("large")); size != len(large) {
		t.Error(size, err)
	}
}

func TestKeysThatAreNoPaths(t *testing.T) {
	c, ctx := network(t, "a")[0], t.Context()
	d := open(t, c, "/app", nil)
	b, err := d.Batch(ctx)
	check(t, err)
	for _, key := range []string{
		"/", "/a\nb", "/\xff", "/../outside", "/a//b", "/" + strings.Repeat("x", 256), strings.Repeat("/x", 32), "/.syncagent-rollout/x",
	} {
		k := ds.RawKey(key)
		_, get := d.Get(ctx, k)
		_, has := d.Has(ctx, k)
		for i, err := range []error{get, has, d.Put(ctx, k, nil), d.Delete(ctx, k), b.Put(ctx, k, nil), b.Delete(ctx, k)} {
			if !errors.Is(err, client.ErrBadPath) {
				t.Errorf("call %d with %.20q: %v", i, key, err)
			}
		}
	}
	if _, err := d.Query(ctx, query.Query{Prefix: "/\xff"}); !errors.Is(err, client.ErrBadPath) {
		t.Error("query:", err)
	}
	if _, err := datastore.New(ctx, c, ds.NewKey("a\tb"), nil); !errors.Is(err, client.ErrBadPath) {
		t.Error("namespace:", err)
	}
}

func TestBatchThatDoesNotFitWritesNothing(t *testing.T) {
	d := open(t, network(t, "a")[0], "/app", nil)
	for _, tc := range []struct{ keys, size int }{{1025, 1}, {2, len(large)}, {64, 256 << 10}} {
		b, err := d.Batch(t.Context())
		check(t, err)
		for i := range tc.keys {
			check(t, b.Put(t.Context(), ds.NewKey(fmt.Sprint(i)), large[:tc.size]))
		}
		if err := b.Commit(t.Context()); !errors.Is(err, client.ErrTooLarge) || len(all(t, d)) > 0 {
			t.Errorf("%d keys of %d bytes: %v", tc.keys, tc.size, err)
		}
	}
}

func TestAgentThatIsAwayIsAnError(t *testing.T) {
	c, err := client.Dial(t.TempDir() + "/none")
	check(t, err)
	defer c.Close()
	d := open(t, c, "/app", nil)
	_, has := d.Has(t.Context(), ds.NewKey("a"))
	results, err := d.Query(t.Context(), query.Query{})
	check(t, err)
	_, listed := results.Rest()
	_, hooked := datastore.New(t.Context(), c, ds.NewKey("app"), &datastore.Options{DeleteHook: func(ds.Key) {}})
	for i, err := range []error{has, listed, hooked} {
		if !errors.Is(err, client.ErrUnreachable) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestHooksReportChangesOfAllHosts(t *testing.T) {
	clients, ctx := network(t, "a", "b"), t.Context()
	there := open(t, clients[1], "/app", nil)
	_, err := clients[0].Put(ctx, "/app/before", []byte("no change"), client.Wait(2))
	check(t, err)
	calls := make(chan string, 10)
	here := open(t, clients[0], "/app", &datastore.Options{
		PutHook:    func(k ds.Key, v []byte) { calls <- fmt.Sprint("put ", k, " ", len(v)) },
		DeleteHook: func(k ds.Key) { calls <- fmt.Sprint("delete ", k) },
	})
	next := func(err error, want string) {
		t.Helper()
		check(t, err)
		select {
		case got := <-calls:
			if got != want {
				t.Fatalf("%s, want %s", got, want)
			}
		case <-time.After(time.Minute):
			t.Fatal("no call:", want)
		}
	}
	next(here.Put(ctx, ds.NewKey("own"), []byte("1")), "put /own 1")
	next(there.Put(ctx, ds.NewKey("large"), large), "put /large 300000")
	check(t, there.Delete(ctx, ds.NewKey("never")))
	next(there.Delete(ctx, ds.NewKey("before")), "delete /before")
}
