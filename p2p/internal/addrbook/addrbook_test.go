package addrbook

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	envelope "github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"
)

func newIdentity(t *testing.T) (crypto.PrivKey, peer.ID) {
	t.Helper()
	key, _, err := crypto.GenerateEd25519Key(nil)
	if err != nil {
		t.Fatal(err)
	}
	id, err := peer.IDFromPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return key, id
}

func TestBook(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	b, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	key, id := newIdentity(t)
	one, two := []ma.Multiaddr{ma.StringCast("/ip4/10.0.0.1/tcp/1")}, []ma.Multiaddr{ma.StringCast("/ip4/10.0.0.2/tcp/2")}
	sign := func(addrs []ma.Multiaddr) (changed bool) {
		changed, err := b.SignOwn(key, id, addrs, func(ma.Multiaddr) bool { return false })
		if err != nil {
			t.Fatal(err)
		}
		return changed
	}
	if !sign(one) || sign(one) {
		t.Error("no address is signed, or the same are signed anew")
	}
	first, _ := b.Get(id)
	if !sign(two) {
		t.Error("another address is not signed")
	}
	if _, isNew, err := b.add(first.Signed); isNew || err != nil {
		t.Errorf("an older record replaces a newer one (%v)", err)
	}
	held, _ := b.Get(id)
	if n := testing.AllocsPerRun(10, func() { _, _, _ = b.add(held.Signed) }); n > 0 {
		t.Errorf("a record that is held is verified again: %v allocations", n)
	}
	if err := b.Save(); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("file mode: %v, %v", info, err)
	}
	back, err := Open(file)
	if r, ok := back.Get(id); err != nil || !ok || !sameAddrs(r.Addrs, two) {
		t.Errorf("read back: %v, %v", r, err)
	}

	// A record about somebody else, signed by us.
	_, other := newIdentity(t)
	env, err := envelope.Seal(&peer.PeerRecord{PeerID: other, Addrs: one, Seq: 9}, key)
	if err != nil {
		t.Fatal(err)
	}
	forged, err := env.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.add(forged); err == nil {
		t.Error("a record signed by another key is taken")
	}
	if _, ok := b.Get(other); ok {
		t.Error("a forged record is kept")
	}
	if err := os.WriteFile(file, []byte("{damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := Open(file); err == nil || b == nil {
		t.Errorf("damaged file: book %v, error %v; want an empty book and an error", b, err)
	}
	b.Forget(func(peer.ID) bool { return false })
	if _, ok := b.Get(id); ok {
		t.Error("a forgotten peer is still known")
	}
}

// TestAddressesThatWorkAreKept holds that a host with many container networks tells others where they reached it.
func TestAddressesThatWorkAreKept(t *testing.T) {
	b, err := Open("")
	if err != nil {
		t.Fatal(err)
	}
	key, id := newIdentity(t)
	var addrs []ma.Multiaddr
	for i := range 20 {
		addrs = append(addrs, ma.StringCast(fmt.Sprintf("/ip4/172.%d.0.1/tcp/1", 18+i)))
	}
	lan := ma.StringCast("/ip4/192.168.9.3/tcp/1")
	addrs = append(addrs, lan)
	told := func(inUse ma.Multiaddr) (changed, hasLAN bool) {
		changed, err := b.SignOwn(key, id, addrs, inUse.Equal)
		if err != nil {
			t.Fatal(err)
		}
		r, _ := b.Get(id)
		return changed, slices.ContainsFunc(r.Addrs, lan.Equal)
	}
	loopback := ma.StringCast("/ip4/127.0.0.1/tcp/1")
	if _, has := told(loopback); has {
		t.Fatal("the test needs more addresses than fit")
	}
	if changed, has := told(lan); !changed || !has {
		t.Error("others are not told the address that a connection uses")
	}
	if changed, has := told(loopback); changed || !has {
		t.Error("the address is forgotten with the connection")
	}
}

func FuzzAddressRecord(f *testing.F) {
	f.Add([]byte("x"))
	f.Fuzz(func(t *testing.T, b []byte) { _, _, _ = verify(b) })
}

func TestOrderOfMeetingsIsKept(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	b, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	var ids []peer.ID
	for range 8 {
		key, id := newIdentity(t)
		if _, err := b.SignOwn(key, id, nil, nil); err != nil {
			t.Fatal(err)
		}
		b.Meet([]peer.ID{id})
		ids = append(ids, id)
	}
	if err := b.Save(); err != nil {
		t.Fatal(err)
	}
	b.Meet(ids[7:])
	if b.dirty {
		t.Error("the file is written again though nobody new was met")
	}
	b, err = Open(file)
	if err != nil {
		t.Fatal(err)
	}
	var last uint64
	for i, id := range ids {
		r, _ := b.Get(id)
		if r.Met <= last {
			t.Errorf("peer %d was met at %d, the one before at %d", i, r.Met, last)
		}
		last = r.Met
	}
}
