package record

import (
	"bytes"
	"testing"
)

// TestReceived: bytes that can be read as an entry and as a stub are either, by the ID that is asked for.
func TestReceived(t *testing.T) {
	long, short := fixedEntry(1), fixedEntry(2)
	long.Value, short.Value = make([]byte, 100), make([]byte, 32)
	otherID := func(e *Entry) ID { // of the stub that has the same bytes
		_, _, id, err := ParseStub(e.Encode())
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	for name, c := range map[string]struct {
		raw     []byte
		id      ID
		size    int64
		stub    bool
		isEntry bool
		ids     int
	}{
		"entry":                       {long.Encode(), long.ID(), 100, false, true, 1},
		"stub":                        {long.Stub(), long.ID(), 100, true, false, 1},
		"entry that could be a stub":  {short.Encode(), short.ID(), 32, false, true, 2},
		"stub that could be an entry": {short.Encode(), otherID(short), 32, true, true, 2},
	} {
		r, err := ParseReceived(c.raw)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, r := range []*Received{r, {Raw: c.raw}} {
			if e, size, stub := r.As(c.id); e == nil || size != c.size || stub != c.stub {
				t.Errorf("%s: %+v, size %d, stub %v", name, e, size, stub)
			}
			if e, _, _ := r.As(ID{1}); e != nil {
				t.Errorf("%s: has any ID", name)
			}
		}
		if _, isEntry := r.EntryID(); isEntry != c.isEntry || len(r.IDs()) != c.ids || r.Path() != long.Path && r.Path() != short.Path {
			t.Errorf("%s: entry %v, IDs %v, path %s", name, isEntry, r.IDs(), r.Path())
		}
	}
	if r, err := ParseReceived([]byte("nonsense")); err == nil || r != nil {
		t.Errorf("nonsense is read as %+v", r)
	}
}

func TestParcelIsParsedOnce(t *testing.T) {
	e := fixedEntry(1)
	p := Parcel{Block: blockOf(1), Entries: [][]byte{e.Encode()}}
	block, entries, err := p.Parse()
	if err != nil || !bytes.Equal(block.Raw, p.Block) || len(entries) != 1 {
		t.Fatalf("%+v, %v, %v", block, entries, err)
	}
	again := p
	if b, es, err := again.Parse(); b != block || es[0] != entries[0] || err != nil {
		t.Error("a copy is parsed again")
	}
	for _, bad := range []Parcel{{Block: p.Block[1:]}, {Entries: [][]byte{p.Block}}} {
		for range 2 {
			if _, _, err := bad.Parse(); err == nil {
				t.Error("nonsense is read")
			}
		}
	}
	if b, es, err := (&Parcel{Entries: p.Entries}).Parse(); b != nil || len(es) != 1 || err != nil {
		t.Errorf("entries alone: %v, %v, %v", b, es, err)
	}
}
