package engine

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	ipld "github.com/ipfs/go-ipld-format"

	"syncagent/internal/record"
)

// TestGoDSCRDTIsUsedAsItWorks holds what the engine relies on in go-ds-crdt. If it fails after an upgrade of that library, the
// new version works differently: read what it changed, and adapt engine.go and this test, or keep the old version.
func TestGoDSCRDTIsUsedAsItWorks(t *testing.T) {
	t.Parallel()
	raw := record.GenesisBlock(record.NetworkID{7}, 0)
	e, blocks := &Engine{}, &mapDAG{nodes: map[string]ipld.Node{}}
	calls := &recorder{Datastore: scratch{e: e, top: &record.Block{Digest: record.DigestOf(raw), Raw: raw, Priority: 1}}}
	library, err := startLibrary(calls, blocks, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for i, value := range []string{"first", "second"} {
		want := record.EncodeBlock([]record.Digest{record.DigestOf(raw)}, uint64(i+2), []byte(value))
		if err := library.Put(t.Context(), elementKey, []byte(value)); err != nil || len(blocks.nodes) != i+1 {
			t.Fatalf("go-ds-crdt made %d blocks in %d puts: %v", len(blocks.nodes), i+1, err)
		}
		raw = blocks.newest.RawData()
		if !bytes.Equal(raw, want) {
			t.Errorf("go-ds-crdt does not put one block on top of the one before: it made\n%x, want\n%x", raw, want)
		}
	}
	if err := library.Close(); err != nil || e.dirty {
		t.Errorf("go-ds-crdt could not finish a step: %v", err)
	}
	// scratch drops all that is written, and answers for the heads and for processed blocks only.
	want := []string{
		"delete /c/h", "get /c/crdt_version", "get /c/s", "has /c/b", "has /c/d", "has /c/s", "put /c/b", "put /c/crdt_version",
		"put /c/h", "put /c/s", "query /c/h", "query /c/s",
	}
	slices.Sort(calls.calls)
	if !slices.Equal(calls.calls, want) {
		t.Errorf("go-ds-crdt uses its datastore in another way:\n%q, want\n%q", calls.calls, want)
	}
}

// recorder notes which of its calls go to which part of the datastore.
type recorder struct {
	ds.Datastore
	mu    sync.Mutex
	calls []string
}

func (r *recorder) note(call, key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	parts := strings.SplitN(key, "/", 4)
	call += " " + strings.Join(parts[:min(3, len(parts))], "/")
	if !slices.Contains(r.calls, call) {
		r.calls = append(r.calls, call)
	}
}

func (r *recorder) Get(ctx context.Context, k ds.Key) ([]byte, error) {
	r.note("get", k.String())
	return r.Datastore.Get(ctx, k)
}

func (r *recorder) Has(ctx context.Context, k ds.Key) (bool, error) {
	r.note("has", k.String())
	return r.Datastore.Has(ctx, k)
}

func (r *recorder) Query(ctx context.Context, q query.Query) (query.Results, error) {
	r.note("query", q.Prefix)
	return r.Datastore.Query(ctx, q)
}

func (r *recorder) Put(ctx context.Context, k ds.Key, value []byte) error {
	r.note("put", k.String())
	return r.Datastore.Put(ctx, k, value)
}

func (r *recorder) Delete(ctx context.Context, k ds.Key) error {
	r.note("delete", k.String())
	return r.Datastore.Delete(ctx, k)
}
