package p2p

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	envelope "github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
	"syncagent/p2p/internal/codec"
)

const (
	maxBook       = 2048 // peers
	maxBookOnDisk = maxBook * codec.MaxAddrRecord * 2
)

// book holds the newest signed address record of each known peer, and ours. It is kept in a file.
type book struct {
	mu    sync.Mutex
	peers map[peer.ID]addrRecord
	held  map[string]peer.ID // whose record these bytes are: all neighbours send the same ones, and to verify them takes long
	dirty bool
	file  string // empty: memory only
}

// addrRecord is a verified address record.
type addrRecord struct {
	signed []byte
	seq    uint64
	addrs  []ma.Multiaddr
}

// bookFile is the layout of the file. The records prove themselves.
type bookFile struct {
	Records [][]byte `json:"records"`
}

// openBook reads the file. If it is missing or damaged the book is empty: addresses can be learned again.
func openBook(file string) (*book, error) {
	b := &book{peers: map[peer.ID]addrRecord{}, held: map[string]peer.ID{}, file: file}
	if file == "" {
		return b, nil
	}
	raw, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err != nil {
		return b, fmt.Errorf("read known peers: %w", err)
	}
	var f bookFile
	if len(raw) > maxBookOnDisk {
		return b, fmt.Errorf("read known peers: %s is too large", file)
	}
	if err := json.Unmarshal(raw, &f); err != nil {
		return b, fmt.Errorf("read known peers: %s: %w", file, err)
	}
	for _, r := range f.Records {
		_, _, _ = b.add(r) // a bad record does not spoil the others
	}
	b.dirty = false
	return b, nil
}

// openRecord verifies a signed address record.
func openRecord(signed []byte) (peer.ID, addrRecord, error) {
	if len(signed) > codec.MaxAddrRecord {
		return "", addrRecord{}, codec.Invalidf("address record of %d bytes", len(signed))
	}
	var r peer.PeerRecord
	env, err := envelope.ConsumeTypedEnvelope(signed, &r)
	if err != nil {
		return "", addrRecord{}, codec.Invalidf("address record: %v", err)
	}
	if !r.PeerID.MatchesPublicKey(env.PublicKey) {
		return "", addrRecord{}, codec.Invalidf("address record is signed by another key")
	}
	if len(r.Addrs) > peeraddr.MaxPerPeer {
		r.Addrs = r.Addrs[:peeraddr.MaxPerPeer]
	}
	return r.PeerID, addrRecord{signed: bytes.Clone(signed), seq: r.Seq, addrs: r.Addrs}, nil
}

// open verifies a record, unless it is held.
func (b *book) open(signed []byte) (peer.ID, addrRecord, error) {
	b.mu.Lock()
	id, held := b.held[string(signed)]
	r := b.peers[id]
	b.mu.Unlock()
	if held {
		return id, r, nil
	}
	return openRecord(signed)
}

// add keeps a record if it is newer than the one held. IsNew reports whether it was.
func (b *book) add(signed []byte) (id peer.ID, isNew bool, err error) {
	id, r, err := b.open(signed)
	return id, err == nil && b.keep(id, r), err
}

// keep is add for a record that was verified.
func (b *book) keep(id peer.ID, r addrRecord) (isNew bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, known := b.peers[id]
	if known && old.seq >= r.seq || !known && len(b.peers) >= maxBook {
		return false
	}
	delete(b.held, string(old.signed))
	b.peers[id], b.held[string(r.signed)] = r, id
	b.dirty = true
	return true
}

func (b *book) get(id peer.ID) (addrRecord, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r, ok := b.peers[id]
	return r, ok
}

// signOwn keeps a new record of our own addresses if they changed, and reports whether they did. It is newer than the last one
// even if the clock was set back. If there are more than fit, those that connections use come first, then those of the last record.
func (b *book) signOwn(key crypto.PrivKey, self peer.ID, addrs []ma.Multiaddr, inUse func(ma.Multiaddr) bool) (changed bool, err error) {
	old, known := b.get(self)
	addrs = mostUseful(addrs, old.addrs, inUse)
	if known && sameAddrs(old.addrs, addrs) {
		return false, nil
	}
	r := &peer.PeerRecord{PeerID: self, Addrs: addrs, Seq: max(uint64(time.Now().UnixNano()), old.seq+1)}
	env, err := envelope.Seal(r, key)
	if err != nil {
		return false, fmt.Errorf("sign address record: %w", err)
	}
	signed, err := env.Marshal()
	if err != nil {
		return false, fmt.Errorf("sign address record: %w", err)
	}
	_, changed, err = b.add(signed)
	return changed, err
}

// mostUseful returns at most maxAddrs of the addresses. A host with many container networks has more, and which of them others
// can reach is known from those that did.
func mostUseful(addrs, last []ma.Multiaddr, inUse func(ma.Multiaddr) bool) []ma.Multiaddr {
	if len(addrs) <= peeraddr.MaxPerPeer {
		return addrs
	}
	rank := func(a ma.Multiaddr) int {
		switch {
		case inUse(a):
			return 0
		case slices.ContainsFunc(last, a.Equal):
			return 1
		default:
			return 2
		}
	}
	addrs = slices.Clone(addrs)
	slices.SortStableFunc(addrs, func(a, b ma.Multiaddr) int { return rank(a) - rank(b) })
	return addrs[:peeraddr.MaxPerPeer]
}

// sameAddrs reports whether both have the same addresses, in any order.
func sameAddrs(a, b []ma.Multiaddr) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(x ma.Multiaddr) bool { return !slices.ContainsFunc(b, x.Equal) })
}

// forget removes all peers but those to keep.
func (b *book) forget(keep func(peer.ID) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, r := range b.peers {
		if !keep(id) {
			delete(b.peers, id)
			delete(b.held, string(r.signed))
			b.dirty = true
		}
	}
}

// save writes the file if anything changed. It renames a temporary file, so that a crash leaves the old one, and does not
// sync it: what is lost can be learned again.
func (b *book) save() error {
	b.mu.Lock()
	if !b.dirty || b.file == "" {
		b.mu.Unlock()
		return nil
	}
	b.dirty = false
	f := bookFile{Records: make([][]byte, 0, len(b.peers))}
	for _, r := range b.peers {
		f.Records = append(f.Records, r.signed)
	}
	b.mu.Unlock()

	err := writeFile(b.file, f)
	if err != nil {
		b.mu.Lock()
		b.dirty = true
		b.mu.Unlock()
		return fmt.Errorf("write known peers: %w", err)
	}
	return nil
}

func writeFile(name string, f bookFile) error {
	raw, err := json.MarshalIndent(f, "", " ")
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*") // mode 0600
	if err != nil {
		return err
	}
	_, err = tmp.Write(raw)
	err = errors.Join(err, tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}
