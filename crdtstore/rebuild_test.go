package crdtstore

import (
	"os"
	"path/filepath"
	"testing"

	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// TestRebuildGoesOnAfterACrash holds that a rebuild that an earlier release began loses nothing of the damaged store.
func TestRebuildGoesOnAfterACrash(t *testing.T) {
	t.Parallel()
	for name, left := range map[string]func(t *testing.T, n *testNet, dir string){
		"listed, not renamed": func(t *testing.T, _ *testNet, dir string) {
			if err := os.Rename(filepath.Join(dir, asideName+"1"), filepath.Join(dir, "store")); err != nil {
				t.Fatal(err)
			}
		},
		"renamed": func(*testing.T, *testNet, string) {},
		"new store made": func(_ *testing.T, n *testNet, dir string) {
			n.startOn("a", nil, dir).stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNet(t, 1)
			dir := t.TempDir()
			a := n.startOn("a", nil, dir)
			a.apply(n.openPolicy())
			a.put("/only", "here")
			a.stop()
			if err := os.WriteFile(filepath.Join(dir, "store", schema.DamagedFile), []byte("for a test"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(filepath.Join(dir, "store"), filepath.Join(dir, asideName+"1")); err != nil {
				t.Fatal(err)
			}
			left(t, n, dir)
			if err := os.WriteFile(filepath.Join(dir, rebuildList), []byte(asideName+"1\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			a = n.startOn("a", nil, dir)
			if got := a.get("/only"); got != "here" || !a.alarmed("store-damaged") {
				t.Fatalf("it shows %q, alarms %v", got, a.alarms)
			}
			a.stop()
			if _, err := os.Stat(filepath.Join(dir, rebuildList)); err == nil {
				t.Error("the rebuild is not over")
			}
		})
	}
}

// damaged leaves a store in dir that the next start builds anew, and returns what it has to show then.
func (n *testNet) damaged(dir string) (tree string) {
	a := n.startOn("a", nil, dir)
	a.apply(n.openPolicy())
	a.put("/p/small", "only here")
	a.putLarge("/p/large", largeValue(1, 3*record.ChunkSize))
	tree = a.tree()
	a.stop()
	if err := os.WriteFile(filepath.Join(dir, "store", schema.DamagedFile), []byte("for a test"), 0o600); err != nil {
		n.t.Fatal(err)
	}
	return tree
}

// TestG1_RebuildNeedsNoRoomForASecondCopy holds that nothing of a damaged store is given up because the disk is nearly full.
func TestG1_RebuildNeedsNoRoomForASecondCopy(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := t.TempDir()
	want := n.damaged(dir)
	o := n.options("a")
	o.Dir, o.MinFree = dir, 1<<62
	a := n.run("a", o)
	if a.tree() != want {
		t.Errorf("without room it shows %.100q", a.tree())
	}
	a.stop()
	if left, err := filepath.Glob(filepath.Join(dir, asideName+"*", "*.sst")); err != nil || len(left) > 0 {
		t.Errorf("intact tables take room twice: %v, %v", left, err)
	}
	if a := n.startOn("a", nil, dir); a.tree() != want {
		t.Errorf("with room it shows %.100q", a.tree())
	}
}

// TestG1_RebuildInAnyDirectory holds that a damaged store is carried over whatever characters the data directory has in its name.
func TestG1_RebuildInAnyDirectory(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := filepath.Join(t.TempDir(), "data[1]")
	want := n.damaged(dir)
	if a := n.startOn("a", nil, dir); a.tree() != want || !a.alarmed("store-damaged") {
		t.Errorf("it shows %.100q, alarms %v", a.tree(), a.alarms)
	}
}
