package record

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// Parcel is a block on its way with the entries that its receiver may read, or entries alone if Block is empty.
type Parcel struct {
	Block   []byte
	Entries [][]byte // entries or stubs
	More    bool     // others of the same block follow; it says nothing on the wire

	parsed *parsedParcel
}

type parsedParcel struct {
	block    *Block
	entries  []*Received
	verified bool // the signatures of the block are valid
}

// Parse reads the block, which is nil if there is none, and the entries. It checks no signatures. The parcel and later copies
// of it keep the result, so that all who handle it parse it once. Block and Entries must not change afterwards.
func (p *Parcel) Parse() (*Block, []*Received, error) {
	if p.parsed != nil {
		return p.parsed.block, p.parsed.entries, nil
	}
	parsed := &parsedParcel{entries: make([]*Received, len(p.Entries))}
	var err error
	if len(p.Block) > 0 {
		parsed.block, err = ParseBlock(p.Block)
		if err != nil {
			return nil, nil, err
		}
	}
	for i, raw := range p.Entries {
		parsed.entries[i], err = ParseReceived(raw)
		if err != nil {
			return nil, nil, fmt.Errorf("entry: %w", err)
		}
	}
	p.parsed = parsed
	return parsed.block, parsed.entries, nil
}

// Verify checks the signatures of a parsed parcel's block, which later need not be checked again.
func (p *Parcel) Verify(network NetworkID) error {
	if err := p.parsed.block.Verify(network); err != nil {
		return err
	}
	p.parsed.verified = true
	return nil
}

// Verified reports whether Verify was called and found no fault.
func (p *Parcel) Verified() bool { return p.parsed != nil && p.parsed.verified }

// Received is an entry or a stub as it was received. An entry whose value has 32 bytes can also be read as a stub, which ends
// in a hash: the ID that a slot names decides which of them it is.
type Received struct {
	Raw   []byte
	forms []form // without them As parses Raw each time: that takes less memory
}

// form is one way to read the bytes.
type form struct {
	*Entry
	id   ID
	stub bool
	size int64 // of the value that a stub had
}

// ParseReceived reads an entry or a stub strictly.
func ParseReceived(raw []byte) (*Received, error) {
	r := &Received{Raw: raw}
	e, err := ParseEntry(raw)
	if err == nil {
		r.forms = append(make([]form, 0, 1), form{Entry: e, id: e.ID()})
		if len(e.Value) != sha256.Size {
			return r, nil
		}
	}
	stub, size, id, stubErr := ParseStub(raw)
	if stubErr == nil {
		r.forms = append(r.forms, form{stub, id, true, int64(size)})
	}
	if len(r.forms) == 0 {
		return nil, err
	}
	return r, nil
}

// ReceivedAt returns the entry that data begins with, and the stub, as far as it can be read as either. Anything may follow them.
func ReceivedAt(data []byte) (found []*Received) {
	d := newReader(data)
	_, size := parseEntryHead(&d)
	for _, n := range slices.Compact([]int{size, sha256.Size}) {
		if d.Err != nil || n > len(d.Left) {
			continue
		}
		if r, err := ParseReceived(data[:len(data)-len(d.Left)+n]); err == nil {
			found = append(found, r)
		}
	}
	return found
}

// As returns the entry with this ID, or its stub, and the size of its value. It returns nil if it is neither.
func (r *Received) As(id ID) (e *Entry, size int64, isStub bool) {
	if r.forms == nil {
		parsed, err := ParseReceived(r.Raw)
		if err != nil {
			return nil, 0, false
		}
		r = parsed
	}
	for _, f := range r.forms {
		if f.id == id {
			if f.stub {
				return f.Entry, f.size, true
			}
			return f.Entry, f.Entry.Size(), false
		}
	}
	return nil, 0, false
}

// Path returns the path of a parsed entry or stub.
func (r *Received) Path() string { return r.forms[0].Path }

// Tags returns the tags of the path of a parsed entry or stub.
func (r *Received) Tags(network NetworkID) []Tag { return r.forms[0].Tags(network) }

// IDs returns the one or two IDs that a parsed entry or stub can have.
func (r *Received) IDs() []ID {
	ids := make([]ID, len(r.forms))
	for i, f := range r.forms {
		ids[i] = f.id
	}
	return ids
}

// EntryID returns the ID of a parsed entry. It returns false for a stub.
func (r *Received) EntryID() (id ID, isEntry bool) { return r.forms[0].id, !r.forms[0].stub }
