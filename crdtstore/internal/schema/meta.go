package schema

import (
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// Version is the version of the row layouts. A store of an earlier version is upgraded (upgrade.go), one of a
// later version is refused.
const Version = 6

// Identity is row mi: written once, when the store is made, and when it takes a new incarnation.
type Identity struct {
	Version     uint32
	Network     record.NetworkID
	Key         record.PublicKey
	Incarnation uint64
}

// Encode returns the value of the row.
func (r Identity) Encode() []byte {
	b := be.AppendUint32(nil, r.Version)
	b = append(b, r.Network[:]...)
	b = append(b, r.Key[:]...)
	return be.AppendUint64(b, r.Incarnation)
}

func decodeIdentity(b []byte) (id Identity, err error) {
	r := wire.NewReader(b, disk.ErrCorrupt)
	id.Version = r.U32()
	if r.Err == nil && (id.Version < 1 || id.Version > Version) {
		return id, fmt.Errorf("%w: it has version %d, this program knows versions 1 to %d", ErrVersion, id.Version, Version)
	}
	id.Network, id.Key, id.Incarnation = r.Array(), r.Array(), r.U64()
	return id, r.End()
}

// ReadIdentity reads whose store it is. It refuses a store of another network or of a later version.
func ReadIdentity(v disk.View, network record.NetworkID) (id Identity, found bool, err error) {
	row, found, err := v.Get(IdentityKey)
	if err != nil || !found {
		return id, false, err
	}
	id, err = decodeIdentity(row)
	if err != nil {
		return id, true, err
	}
	if id.Network != network {
		err = fmt.Errorf("%w: it holds %s, the config says %s", ErrNetwork, id.Network, network)
	}
	return id, true, err
}

// Counters is row ms: counts and times that change with every turn. They are in the same commit as the rows that they
// describe.
type Counters struct {
	AgentTime  int64 // Unix milliseconds
	Blocks     uint64
	Entries    uint64     // visible
	Withheld   uint64     // slots of others that this agent may not read
	ViewDigest [32]byte   // sum modulo 2^256 over the visible entries
	Feed       uint64     // last number of the change feed
	FeedFirst  uint64     // lowest number that is kept
	FeedBytes  uint64     // size of the rows that are kept
	Voided     int64      // when a policy last made a held entry void, Unix milliseconds
	Generation uint64     // counts policy switches
	Judged     uint64     // generation by which all rows were judged; lower while they are being judged again
	Place      record.Tag // where that pass continues
}

// JudgeAnew makes later turns judge all rows again.
func (c *Counters) JudgeAnew() {
	c.Generation++
	c.Place = record.Tag{}
	c.Withheld = 0
}

// Judging reports whether some rows still have to be judged again.
func (c *Counters) Judging() bool { return c.Judged != c.Generation }

// Encode returns the value of the row.
func (c *Counters) Encode() []byte {
	b := make([]byte, 0, countersSize)
	b = be.AppendUint64(b, uint64(c.AgentTime))
	b = be.AppendUint64(b, c.Blocks)
	b = be.AppendUint64(b, c.Entries)
	b = be.AppendUint64(b, c.Withheld)
	b = append(b, c.ViewDigest[:]...)
	b = be.AppendUint64(b, c.Feed)
	b = be.AppendUint64(b, c.FeedFirst)
	b = be.AppendUint64(b, c.FeedBytes)
	b = be.AppendUint64(b, uint64(c.Voided))
	b = be.AppendUint64(b, c.Generation)
	b = be.AppendUint64(b, c.Judged)
	return append(b, c.Place[:]...)
}

const countersSize = 8*10 + 32 + 16

func decodeCounters(b []byte) (c Counters, err error) {
	r := wire.NewReader(b, disk.ErrCorrupt)
	c.AgentTime = int64(r.U64())
	c.Blocks = r.U64()
	c.Entries = r.U64()
	c.Withheld = r.U64()
	c.ViewDigest = r.Array()
	c.Feed = r.U64()
	c.FeedFirst = r.U64()
	c.FeedBytes = r.U64()
	c.Voided = int64(r.U64())
	c.Generation = r.U64()
	c.Judged = r.U64()
	copy(c.Place[:], r.Bytes(len(c.Place)))
	return c, r.End()
}

// ReadCounters reads the counters of a view.
func ReadCounters(v disk.View) (Counters, error) {
	raw, err := Get(v, CountersKey)
	if err != nil {
		return Counters{}, err
	}
	return decodeCounters(raw)
}
