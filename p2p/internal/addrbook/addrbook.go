// Package addrbook remembers where peers can be reached. Each host signs a record of its own addresses, so members can pass records
// on without being trusted, and the file needs no protection.
//
// The book only holds records whose signature was verified, and never replaces one by an older one. Open and Save block on the
// disk; nothing else blocks.
package addrbook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	envelope "github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
	"syncagent/internal/sys/atomicfile"
	"syncagent/p2p/internal/codec"
)

const (
	maxPeers    = 2048 // peers
	maxFileSize = maxPeers * codec.MaxAddrRecord * 2
)

// Book holds the newest signed address record of each known peer, including this host. It is safe for concurrent use.
type Book struct {
	file   string     // empty: memory only
	saving sync.Mutex // held during Save, and taken before mu

	mu    sync.Mutex
	peers map[peer.ID]Record
	held  map[string]peer.ID // whose record these bytes are: all neighbours send the same ones, and to verify them takes long
	met   uint64             // the highest Record.Met
	with  int                // peers at the last call of Meet
	dirty bool
}

// Record is a verified address record.
type Record struct {
	Signed []byte // as it is sent to others
	Addrs  []ma.Multiaddr
	Met    uint64 // higher for a peer that was connected more recently
	// ReachedAt is the IP address that the peer had in a connection with this host; empty: there was none.
	ReachedAt string
	// Witness is set if the last connection with the peer was given up by agreement, because both sides were connected to this member.
	Witness peer.ID
	// FollowsHandovers is set if the record was signed by a release that can follow a handover of the admin keys.
	FollowsHandovers bool

	seq uint64
}

// Time returns when the record was signed, by the clock of its host.
func (r Record) Time() time.Time { return time.Unix(0, int64(r.seq)) }

// bookFile is the layout of the file. The records prove themselves. The peer that was connected most recently comes first.
type bookFile struct {
	Records [][]byte          `json:"records"`
	Reached map[string]string `json:"reached,omitempty"` // Record.ReachedAt, by peer ID
	Witness map[string]string `json:"witness,omitempty"` // Record.Witness, by peer ID
}

// Open reads the file, or keeps the book in memory if the name is empty. It always returns a usable Book: if the file is missing or
// damaged the book is empty, because addresses can be learned again.
func Open(file string) (*Book, error) {
	b := &Book{peers: map[peer.ID]Record{}, held: map[string]peer.ID{}, file: file}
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
	if len(raw) > maxFileSize {
		return b, fmt.Errorf("read known peers: %s is too large", file)
	}
	if err := json.Unmarshal(raw, &f); err != nil {
		return b, fmt.Errorf("read known peers: %s: %w", file, err)
	}
	for _, r := range slices.Backward(f.Records) {
		if id, _, err := b.add(r); err == nil { // a bad record does not spoil the others
			b.Meet([]peer.ID{id})
		}
	}
	for id, r := range b.peers {
		r.ReachedAt = f.Reached[id.String()]
		r.Witness, _ = peer.Decode(f.Witness[id.String()]) // without one, the peer is dialled again
		b.peers[id] = r
	}
	b.dirty = false
	return b, nil
}

// verify verifies a signed address record.
func verify(signed []byte) (peer.ID, Record, error) {
	if len(signed) > codec.MaxAddrRecord {
		return "", Record{}, codec.Invalidf("address record of %d bytes", len(signed))
	}
	var r payload
	env, err := envelope.ConsumeTypedEnvelope(signed, &r)
	if err != nil {
		return "", Record{}, codec.Invalidf("address record: %v", err)
	}
	if !r.PeerID.MatchesPublicKey(env.PublicKey) {
		return "", Record{}, codec.Invalidf("address record is signed by another key")
	}
	if len(r.Addrs) > peeraddr.MaxPerPeer {
		r.Addrs = r.Addrs[:peeraddr.MaxPerPeer]
	}
	return r.PeerID, Record{Signed: bytes.Clone(signed), seq: r.Seq, Addrs: r.Addrs, FollowsHandovers: r.followsHandovers}, nil
}

// Verify checks the signature of a record and returns whose it is. It skips the check for a record that the book holds.
func (b *Book) Verify(signed []byte) (peer.ID, Record, error) {
	b.mu.Lock()
	id, held := b.held[string(signed)]
	r := b.peers[id]
	b.mu.Unlock()
	if held {
		return id, r, nil
	}
	return verify(signed)
}

// add verifies a record and keeps it.
func (b *Book) add(signed []byte) (id peer.ID, isNew bool, err error) {
	id, r, err := b.Verify(signed)
	return id, err == nil && b.Keep(id, r), err
}

// Keep stores a verified record if it is newer than the one held and the book has room. It reports whether it did.
func (b *Book) Keep(id peer.ID, r Record) (isNew bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, known := b.peers[id]
	if known && old.seq >= r.seq || !known && len(b.peers) >= maxPeers {
		return false
	}
	r.Met = old.Met
	r.ReachedAt = old.ReachedAt
	r.Witness = old.Witness
	delete(b.held, string(old.Signed))
	b.peers[id], b.held[string(r.Signed)] = r, id
	b.dirty = true
	return true
}

// Meet notes that these peers are connected now. It changes nothing if they were all connected at the last call, and no others.
func (b *Book) Meet(ids []peer.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	isNew := func(id peer.ID) bool {
		r, known := b.peers[id]
		return known && (r.Met == 0 || r.Met < b.met)
	}
	oneHasGone := len(ids) < b.with
	b.with = len(ids)
	if !oneHasGone && !slices.ContainsFunc(ids, isNew) {
		return
	}
	b.met++
	b.dirty = true
	for _, id := range ids {
		if r, known := b.peers[id]; known {
			r.Met = b.met
			b.peers[id] = r
		}
	}
}

// Get returns the newest record of a peer.
func (b *Book) Get(id peer.ID) (Record, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r, ok := b.peers[id]
	return r, ok
}

// Len returns the number of records.
func (b *Book) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.peers)
}

// SignedWithin counts the records that were signed at most so long ago.
func (b *Book) SignedWithin(d time.Duration) (count int) {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, r := range b.peers {
		if now.Sub(r.Time()).Abs() <= d {
			count++
		}
	}
	return count
}

// All returns the newest record of each peer.
func (b *Book) All() map[peer.ID]Record {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.peers)
}

// SignOwn keeps a new record of this host's addresses if they changed, or an earlier release signed the last one, and reports whether
// it did. The record is newer than the last one even if the clock was set back. If not all addresses fit, those in use come first, then
// those in the last record.
func (b *Book) SignOwn(key crypto.PrivKey, self peer.ID, addrs []ma.Multiaddr, inUse func(ma.Multiaddr) bool) (changed bool, err error) {
	old, known := b.Get(self)
	addrs = mostUseful(addrs, old.Addrs, inUse)
	if known && old.FollowsHandovers && sameAddrs(old.Addrs, addrs) {
		return false, nil
	}
	r := &payload{followsHandovers: true}
	r.PeerID, r.Addrs, r.Seq = self, addrs, max(uint64(time.Now().UnixNano()), old.seq+1)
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

// mostUseful returns at most peeraddr.MaxPerPeer addresses. A host with many container networks has more, and which of them others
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

// Forget removes the peers for which keep returns false. It calls keep with the book locked.
func (b *Book) Forget(keep func(peer.ID) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, r := range b.peers {
		if !keep(id) {
			delete(b.peers, id)
			delete(b.held, string(r.Signed))
			b.dirty = true
		}
	}
}

// Save writes the file if anything changed. After an error the next call tries again.
func (b *Book) Save() error {
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	if !b.dirty || b.file == "" {
		b.mu.Unlock()
		return nil
	}
	b.dirty = false
	f := bookFile{Records: make([][]byte, 0, len(b.peers)), Reached: map[string]string{}, Witness: map[string]string{}}
	for id, r := range b.peers {
		if r.ReachedAt != "" {
			f.Reached[id.String()] = r.ReachedAt
		}
		if r.Witness != "" {
			f.Witness[id.String()] = r.Witness.String()
		}
	}
	for _, r := range slices.SortedFunc(maps.Values(b.peers), func(x, y Record) int { return cmp.Compare(y.Met, x.Met) }) {
		f.Records = append(f.Records, r.Signed)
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
	return atomicfile.Write(name, raw, 0o600)
}
