// Package mend makes a store of the rows that disk.Recover has copied from a damaged one. Where the damage hit, a row is missing, has an
// earlier value, or is back although it was deleted.
//
// A store has most things twice. A write stands in its block and in its slots, and the view row of a path names the slot that it shows.
// Blocks, policies and entries also prove themselves, by signature or hash, so they are taken from the rubble wherever they are intact.
// Rows calls the steps in this order:
//
//	policies.go   policies from their second copies, and from the rubble
//	blocks.go     blocks from the rubble; which blocks follow each other without a gap
//	slots.go      missing slots come from their blocks, and slots that nothing vouches for go
//	entries.go    the entries of those slots come from the rubble and from segments, which stay where they are
//	repeat.go     own writes behind a gap are published again; then the blocks behind a gap go, so that other agents send them again
//	derived.go    rows that follow from the others, and a new incarnation
//
// The first turns of the store then judge every path again.
//
// # Guarantees
//
// A value is kept if its entry is intact, and its block or its slot. A path whose shown entry is lost does not fall back to an older
// one. After a crash, Rows can run again on what it left.
//
// # What may block
//
// Rows reads all blocks and slots, and all segments if an entry is missing. It needs some 200 bytes of memory for each block and path.
package mend

import (
	"crypto/ed25519"
	"fmt"
	"io"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/test/fault"
)

// Config is what Rows works with.
type Config struct {
	DB      schema.DB
	Files   *chunks.Store
	Damage  disk.Damage
	Network record.NetworkID
	Key     ed25519.PrivateKey
	Pins    acl.Admins
	Now     int64 // agent time, Unix milliseconds
	Rand    io.Reader
}

// Report says what the damage took. The running store reports values that it cannot read.
type Report struct {
	Policies int // that are lost
	Entries  int // that are lost, of versions that a path may show
	// Untraced is true if writes may be lost of which neither the block nor the slots are left. A delete may be among them.
	Untraced bool
	// Reverted lists the paths that are known to have lost a put in this way, and Revived those that have lost a delete.
	Reverted, Revived []string
	// Unsent counts the blocks of other agents that are lost, or follow a lost one. Their values are shown here, but are not passed on.
	Unsent int
}

// Derived reports whether Rows makes a row anew, so that it need not be copied: the change feed, the forks, and the rows of
// go-ds-crdt in a store before version 3.
func Derived(key []byte) bool {
	return key[0] == 'f' || key[0] == 'h' || key[0] == 'c' || key[0] == 'q'
}

// mender is one run of Rows.
type mender struct {
	Config
	self   record.PublicKey
	rows   *disk.Rows // that are not committed yet
	report Report

	counters   schema.Counters // of the damaged store; zero if they are lost
	chains     *chain.State
	blocks     []header                    // all that are intact
	lostBlocks int                         // that no mark replaces
	shown      map[slotID]bool             // slots that view rows name
	writes     map[shortID]standing        // of the writes that a block or a view row names
	orphans    map[record.ID]*record.Write // own writes that are kept and stand in no block
	needs      map[record.ID][]*view.Slot  // slots that should have their entry, by its ID
}

// shortID is as much of the ID of a write as tells it from all others.
type shortID [16]byte

type slotID struct {
	write shortID
	index uint16
}

func short(id record.ID) shortID     { return shortID(id[:len(shortID{})]) }
func slotOf(v record.Version) slotID { return slotID{short(v.Write), v.Index} }

// Rows mends the rows of c.DB, and syncs them. It fails with schema.ErrNetwork or schema.ErrVersion if this agent must not open them.
func Rows(c Config) (Report, error) {
	m := &mender{
		Config: c, self: record.KeyOf(c.Key), rows: disk.NewRows(), chains: chain.New(), report: Report{Untraced: c.Damage.Commits},
		shown: make(map[slotID]bool), writes: make(map[shortID]standing), orphans: make(map[record.ID]*record.Write), needs: make(map[record.ID][]*view.Slot),
	}
	for _, step := range []func(disk.View) error{
		m.readIdentity, m.takePolicies, m.takeBlocks, m.readBlocks, m.readShown, m.addSlots, m.dropSlots, m.findEntries,
		m.repeatOwn, m.writeChains, m.writeSegments, m.checkUnready, m.checkShown, m.writeIdentity,
	} {
		v := c.DB.View()
		err := step(v)
		v.Close()
		if err == nil {
			err = m.commit()
		}
		if err != nil {
			return Report{}, fmt.Errorf("mend store: %w", err)
		}
		fault.Point("rebuild.step-mended")
	}
	return m.report, c.DB.Sync()
}

// commitAtOnce is how many bytes of rows end a commit.
const commitAtOnce = 256 << 10

func (m *mender) set(key, value []byte) error {
	m.rows.Set(key, value)
	return m.commitIfMany()
}

func (m *mender) delete(key []byte) error {
	m.rows.Delete(key)
	return m.commitIfMany()
}

func (m *mender) setSlot(s *view.Slot) error {
	return m.set(schema.SlotKey(s.PathKey(), s.Version), s.Encode())
}

func (m *mender) commitIfMany() error {
	if m.rows.Size() < commitAtOnce {
		return nil
	}
	return m.commit()
}

func (m *mender) commit() error {
	rows := m.rows
	if rows.Len() == 0 {
		return nil
	}
	m.rows = disk.NewRows()
	return m.DB.Commit(rows)
}

// eachRow calls fn for the rows of a kind, until it fails. Key and value are valid during the call only.
func eachRow(v disk.View, kind byte, fn func(key, value []byte) error) error {
	return v.Scan([]byte{kind}, nil, false, func(key, value []byte) (bool, error) { return true, fn(key, value) })
}
