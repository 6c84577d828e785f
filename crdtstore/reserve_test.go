package crdtstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// withReserve restarts a node with a reserve of so many percent of the free space.
func (n *testNet) withReserve(nd *node, percent uint64) *node {
	nd.stop()
	o := n.options(nd.name)
	o.kv, o.chunks, o.Dir = nd.disk, nd.disk.chunks, n.t.TempDir()
	if err := os.WriteFile(filepath.Join(o.Dir, "file"), make([]byte, 8192), 0o600); err != nil {
		n.t.Fatal(err)
	}
	free, _ := disk.Free(o.Dir)
	o.MinFree = free / 100 * percent
	return n.run(nd.name, o)
}

func TestReserveStopsLargeValuesFirst(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/old", "1")
	b.pull(a)
	b = n.withReserve(b, 125)
	dump := strings.Repeat("x", 2*record.ChunkSize)
	a.putLarge("/dump", dump)
	a.put("/cert", "renewed")
	a.deletePath("/old")
	b.pull(a)
	b.fetchChunks(a)
	if got := b.tree(); got != "/cert=renewed " {
		t.Errorf("within the reserve: %.40q", got)
	}
	eventually(t, "the size in the alarm", func() bool {
		n.clock.advance(day / 1000)
		b.forgetsOld()
		return strings.HasSuffix(b.alarmText("disk-full"), "data_dir takes 1 MiB")
	})
	b = n.withReserve(b, 0)
	b.fetchChunks(a)
	eventually(t, "the large value", func() bool { return b.get("/dump") == dump })
}

func TestOrderThatAFullDiskKeepsOutHasThatReason(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.leak("/x", 0, time.Time{})
	item := n.floor("/x", a.remove("/x"))
	if got := n.withReserve(b, 1000).obstacles(item); got != "behind no-room" {
		t.Errorf("obstacles: %q", got)
	}
}

func TestReserveTakesLocalDeletesAlone(t *testing.T) {
	t.Parallel()
	for _, percent := range []uint64{125, 1000} {
		n, a, _, _ := three(t, 1)
		a.put("/old", "1")
		a = n.withReserve(a, percent)
		_, err := a.Write(t.Context(), []Op{{Path: "/old", Delete: true}, {Path: "/new"}})
		if !errors.Is(err, ErrDiskFull) {
			t.Errorf("%d %%: a put beside a delete: %v", percent, err)
		}
		_, err = a.Write(t.Context(), []Op{{Path: "/old", Delete: true, Mirrored: true}})
		if !errors.Is(err, ErrDiskFull) {
			t.Errorf("%d %%: the delete of a mirror: %v", percent, err)
		}
		eventually(t, "the alarm names rm", func() bool { return strings.Contains(a.alarmText("disk-full"), "syncagent rm") })
		a.deletePath("/old")
		if got := a.tree(); got != "" {
			t.Errorf("%d %%: %q is left", percent, got)
		}
	}
}

func TestLastHalfOfTheReserveTakesNothingOfOthers(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b = n.withReserve(b, 1000)
	a.put("/cert", "renewed")
	err := a.Missing(t.Context(), nil, b.self, func(p record.Parcel) error {
		_, err := b.Ingest(t.Context(), a.self, []record.Parcel{p})
		return err
	})
	if !errors.Is(err, ErrDiskFull) {
		t.Errorf("sync: %v", err)
	}
}

func TestValueWithoutRoomIsNamedAndDeleted(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b = n.withReserve(b, 125)
	dump := strings.Repeat("x", 2*record.ChunkSize)
	a.putLarge("/backup/1", dump, "/other", dump)
	b.pull(a)
	snap := b.snapshot()
	defer snap.Close()
	named, err := snap.WithoutRoom(t.Context(), GapQuery{Prefixes: []string{"/backup"}})
	if err != nil || !slices.Equal(named, []string{"/backup/1"}) {
		t.Errorf("without room: %q, %v", named, err)
	}
	b.write(Op{Path: "/backup/1", Delete: true, MustExist: true})
	a.pull(b)
	if a.get("/backup/1") != "-" {
		t.Error("the writer still shows it")
	}
}

func TestRegistrationIsWrittenAsLongAsSmallWritesOfOthers(t *testing.T) {
	t.Parallel()
	for percent, want := range map[uint64]error{125: nil, 400: ErrDiskFull} {
		n, a, _, _ := three(t, 1)
		a = n.withReserve(a, percent)
		beat := Op{Path: "/backend", Value: []byte("up"), Expires: a.AgentTime().Add(time.Minute), Registration: true}
		if _, err := a.Write(t.Context(), []Op{beat}); !errors.Is(err, want) {
			t.Errorf("with a reserve of %d%% of the free space: got %v, want %v", percent, err, want)
		}
	}
}
