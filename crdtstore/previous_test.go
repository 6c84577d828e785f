package crdtstore

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
)

// TestStoreOfThePreviousVersion holds that a data directory of the version before this one opens, shows what it showed,
// and takes part: an upgrade is a restart. The name is part of the network ID in testdata.
func TestStoreOfThePreviousVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unpack(t, "testdata/store-0.tar.gz", dir)
	n := newTestNet(t, 1)
	a := n.startOn("a", nil, dir)
	const tree = "/certs/ca= /certs/web/tls.crt=crt /certs/web/tls.key=key /config/app=second /expires=e /from/b=b /large="
	if got := a.tree(); got != tree+strings.Repeat("0123456789abcdef", 15000)+" " {
		t.Errorf("shows %.200q", got)
	}
	st := a.Stats()
	const digest = "e8f8e48fed81ec4d8fd57eccb3062f0dfab24ecd6afde8512a67b047ced1d43e"
	if got := hex.EncodeToString(st.ViewDigest[:]); got != digest || st.Blocks != 9 || st.Serial != 2 {
		t.Errorf("view digest %s, %d blocks, policy %d", got, st.Blocks, st.Serial)
	}
	a.put("/config/app", "third")
	b := n.start("b", nil)
	b.apply(a.Policies()[0])
	meet(a, b)
	if b.tree() != a.tree() || b.get("/config/app") != "third" {
		t.Errorf("a new agent shows %.200q", b.tree())
	}
}

// TestStoreOfALaterVersionIsRefused holds that a downgrade is refused with words, and touches nothing.
func TestStoreOfALaterVersionIsRefused(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	mem := newMemKV()
	a := n.start("a", mem)
	a.stop()
	v := mem.View()
	id, _, err := v.Get(schema.IdentityKey)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}
	later := disk.NewRows()
	later.Set(schema.IdentityKey, append([]byte{0, 0, 0, schema.Version + 1}, id[4:]...))
	if err := mem.Commit(later); err != nil {
		t.Fatal(err)
	}
	o := n.options("a")
	o.kv, o.chunks = mem, mem.chunks
	_, err = Open(o)
	if !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), fmt.Sprintf("it has version %d, this program knows versions 1 to %d", schema.Version+1, schema.Version)) {
		t.Errorf("opening a store of a later version: %v", err)
	}
}

// unpack writes the files of a .tar.gz below dir.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	if out, err := exec.Command("tar", "-xzof", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
