package valuecmd

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

func TestManyPathsAreDeletedInTheOrderOfTheStore(t *testing.T) {
	t.Parallel()
	network := record.NetworkID{1}
	var listed batch.Spool
	for i := range 1000 {
		listed.Add(fmt.Sprint("/", i))
	}
	var paths []string
	err := inOrderOfStore(network, &listed, 150, func(path string) error {
		paths = append(paths, path)
		return nil
	})
	if err != nil || len(paths) != 1000 {
		t.Fatalf("%d paths: %v", len(paths), err)
	}
	if !slices.IsSortedFunc(paths, func(a, b string) int {
		x, y := network.PathKey(a), network.PathKey(b)
		return bytes.Compare(y[:], x[:])
	}) {
		t.Error("the agent would read each block of its disk many times")
	}
	slices.Sort(paths)
	if len(slices.Compact(paths)) != 1000 {
		t.Error("paths are missing")
	}
}

// manyPathsAgent lists paths that it does not keep, and measures the heap at its first write and when it is asked to wait.
type manyPathsAgent struct {
	apiv1connect.UnimplementedKVHandler
	count           int
	deleted, waited atomic.Int64
	heap            atomic.Uint64 // the largest
}

func (a *manyPathsAgent) List(_ context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	if r.Msg.GetDeleted() {
		return nil
	}
	for first := 0; first < a.count; first += 1000 {
		r := &apiv1.ListResponse{}
		for i := range 1000 {
			r.Entries = append(r.Entries, &apiv1.Entry{Path: fmt.Sprintf("/many/%0200d", first+i)})
		}
		if err := stream.Send(r); err != nil {
			return err
		}
	}
	return nil
}

func (a *manyPathsAgent) Batch(_ context.Context, r *connect.Request[apiv1.BatchRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	a.add(&a.deleted, len(r.Msg.GetOps()))
	return connect.NewResponse(&apiv1.WriteResponse{Version: fmt.Sprint("v", a.deleted.Load())}), nil
}

func (a *manyPathsAgent) Wait(_ context.Context, r *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	a.add(&a.waited, len(r.Msg.GetPaths()))
	return connect.NewResponse(&apiv1.WaitResponse{Done: r.Msg.GetVersion() == fmt.Sprint("v", a.waited.Load())}), nil
}

func (a *manyPathsAgent) add(counter *atomic.Int64, paths int) {
	if counter.Add(int64(paths)) == int64(paths) {
		a.heap.Store(max(a.heap.Load(), clitest.LiveHeap()))
	}
}

// It measures the heap, so it is not parallel.
func TestRemoveTreeKeepsNoPathsInMemory(t *testing.T) {
	testkit.Slow(t)
	agent := &manyPathsAgent{count: 100_000} // 20 MB
	env := cliOf(t, agent)
	env.Timeout = time.Minute
	before := clitest.LiveHeap()
	err := runRm(t.Context(), env, []string{"/many"}, rmOptions{recursive: true, yes: true, Wait: "all", Stage: "stored"})
	if err != nil {
		t.Fatal(err)
	}
	if deleted, waited := agent.deleted.Load(), agent.waited.Load(); deleted != 100_000 || waited != 100_000 {
		t.Errorf("deleted %d paths, and waited for %d", deleted, waited)
	}
	if heap := agent.heap.Load(); heap > before+10<<20 {
		t.Errorf("the heap grew by %d MiB", (heap-before)>>20)
	}
}
