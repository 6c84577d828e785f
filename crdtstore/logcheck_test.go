package crdtstore

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"syncagent/crdtstore/disk/disktest"
)

// loggedStore returns the files of a store that was killed after some puts, all of which are in its log, and the log.
func loggedStore(t *testing.T, n *testNet, puts int) (dir, name string, log []byte) {
	t.Helper()
	origin := t.TempDir()
	a := n.startOn("a", nil, origin)
	a.apply(n.openPolicy())
	for i := range puts {
		a.put(fmt.Sprintf("/p/%d", i), fmt.Sprint(i, " ", n.rand.Uint64()))
	}
	dir = t.TempDir()
	if err := os.Rename(disktest.Killed(t, filepath.Join(origin, "store")), filepath.Join(dir, "store")); err != nil {
		t.Fatal(err)
	}
	a.stop()
	name = largest(t, dir+"/store/*.mem")
	log, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return dir, name, log
}

func TestFlawInALogLosesOneRow(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir, name, log := loggedStore(t, n, 50)
	value := bytes.Index(log, []byte("20 "))
	for hurt, flaw := range map[string][]byte{"two bits": {'1'}, "garbage": bytes.Repeat([]byte{0xff}, 20)} {
		image := bytes.Clone(log)
		copy(image[value:], flaw)
		if err := os.WriteFile(name, image, 0o600); err != nil {
			t.Fatal(err)
		}
		copied := t.TempDir()
		disktest.Copy(t, copied, dir)
		a := n.startOn("a", nil, copied)
		got := a.Stats()
		if !a.alarmed("store-damaged") || got.Blocks != 51 || got.Entries != 50 || a.unreadable() != 1 {
			t.Errorf("%s: alarm %t, %d blocks, %d entries", hurt, a.alarmed("store-damaged"), got.Blocks, got.Entries)
		}
		a.stop()
	}
}
