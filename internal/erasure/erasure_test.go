package erasure

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"syncagent/internal/record"
)

var (
	network = record.NetworkID{1}
	admin   = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	path    = record.Tag([]byte("0123456789abcdef"))
)

func at(hlc record.HLC) record.Version {
	return record.Version{HLC: hlc, Write: record.ID{0xee}, Index: 0x102}
}

func TestItemHasItsBytes(t *testing.T) {
	slot := Item{path, at(0x1122334455667788), Expired}.slot(network)
	detail, _ := hex.DecodeString("1122334455667788" + "0102" + "02" + "0000000000")
	notPath, _ := hex.DecodeString("cfcecdcccbcac9c8c7c69e9d9c9b9a99")
	write := record.ID{0xee}
	sum := sha256.Sum256(slices.Concat(path[:], detail, write[:]))
	want := []record.Tag{
		network.TagOf("/.sys"), record.Tag([]byte("erasure item v1\n")), record.Tag(notPath), record.Tag(detail),
		record.Tag(append([]byte("gone"), sum[:12]...)),
	}
	if slot.Entry != write || !slices.Equal(slot.Tags, want) {
		t.Errorf("got %x, want %x", slot, want)
	}
}

func TestOrdersCarryTheirItems(t *testing.T) {
	items := []Item{{path, record.Version{}, None}}
	for i := range record.MaxSlots {
		items = append(items, Item{path, at(record.HLC(i)), Below + Kind(i%3)})
	}
	var got []Item
	orders := Sign(network, admin, 7, append(items, items[:9]...))
	for _, w := range orders {
		parsed, err := record.ParseWrite(w.Append(nil), record.PublicKey{})
		if err != nil || !parsed.Verify(network) || parsed.Author != record.KeyOf(admin) {
			t.Fatalf("not a signed write: %v", err)
		}
		got = append(got, ItemsOf(network, parsed)...)
	}
	if len(orders) != 2 || !slices.Equal(got, items) {
		t.Errorf("%d orders with %d of %d items", len(orders), len(got), len(items))
	}
}

func TestMalformedItemMakesNoOrder(t *testing.T) {
	good := Item{path, at(5), Below}
	changed := func(change func(*record.Slot)) record.Slot {
		slot := good.slot(network)
		change(&slot)
		return slot
	}
	for name, slot := range map[string]record.Slot{
		"other network":         good.slot(record.NetworkID{2}),
		"other tag":             changed(func(s *record.Slot) { s.Tags[1][0]++ }),
		"other path":            changed(func(s *record.Slot) { s.Tags[2][0]++ }),
		"padding":               changed(func(s *record.Slot) { s.Tags[3][15]++ }),
		"other place":           changed(func(s *record.Slot) { s.Tags[4][15]++ }),
		"other write":           changed(func(s *record.Slot) { s.Entry[0]++ }),
		"too deep":              changed(func(s *record.Slot) { s.Tags = append(s.Tags, s.Tags[4]) }),
		"kind 0":                Item{path, at(5), 0}.slot(network),
		"kind 5":                Item{path, at(5), None + 1}.slot(network),
		"none with a version":   Item{path, at(5), None}.slot(network),
		"floor without version": Item{Path: path, Kind: Below}.slot(network),
		"index of no slot":      Item{path, record.Version{HLC: 5, Index: record.MaxSlots}, Single}.slot(network),
	} {
		if items := ItemsOf(network, &record.Write{Slots: []record.Slot{good.slot(network), slot}}); items != nil {
			t.Errorf("%s: got %v", name, items)
		}
	}
}

func FuzzParseItems(f *testing.F) {
	two := AppendItems(nil, []Item{{path, at(5), Single}, {Path: path, Kind: None}})
	f.Add(two)
	f.Add(two[1:])
	f.Add(make([]byte, ItemSize))
	f.Fuzz(func(t *testing.T, b []byte) {
		items, err := ParseItems(b)
		if err != nil && errors.Is(err, record.ErrFormat) && !bytes.Equal(b, two) {
			return
		}
		if err != nil || !bytes.Equal(AppendItems(nil, items), b) {
			t.Fatalf("%x gives %v, %v", b, items, err)
		}
		for _, i := range items {
			if back, ok := ItemOf(network, i.slot(network)); !ok || back != i {
				t.Errorf("%v comes back as %v", i, back)
			}
		}
	})
}

func TestSetIsTheSameInAnyOrder(t *testing.T) {
	items := []Item{{path, at(3), Expired}, {path, at(4), Single}, {path, at(5), Below}, {path, at(5), Expired}, {path, at(9), Single}, {path, at(7), Single}}
	want := []Item{{path, at(5), Expired}, {path, at(7), Single}, {path, at(9), Single}}
	for range 2 * len(items) {
		items = append(items[1:], items[0])
		if items[0].Version == at(3) {
			slices.Reverse(items)
		}
		first := NewSet(items[:3])
		before := first.Items()
		s := first.With(items[3:])
		if !slices.Equal(s.Items(), want) || !slices.Equal(first.Items(), before) {
			t.Fatalf("%v gives %v, and leaves %v of %v", items, s.Items(), first.Items(), before)
		}
		for _, i := range items {
			if !s.Implies(i) {
				t.Errorf("%v is not implied", i)
			}
		}
	}
}

func TestSetEndsOnlyWhatItNames(t *testing.T) {
	other := record.Tag{1}
	s := NewSet([]Item{{path, at(5), Expired}, {path, at(7), Single}, {other, at(5), Below}})
	for _, c := range []struct {
		path         record.Tag
		hlc          record.HLC
		covers, ends bool
	}{
		{path, 4, true, true}, {path, 5, false, true}, {path, 6, false, false}, {path, 7, true, true}, {path, 8, false, false},
		{other, 4, true, true}, {other, 5, false, false}, {record.Tag{2}, 4, false, false},
	} {
		if s.Covers(c.path, at(c.hlc)) != c.covers || s.Ends(c.path, at(c.hlc)) != c.ends {
			t.Errorf("not as in %+v", c)
		}
	}
	for _, i := range []Item{{path, at(6), Below}, {path, at(5), Single}, {other, at(5), Expired}, {Path: path, Kind: None}} {
		if s.Implies(i) || NewSet(nil).Implies(i) {
			t.Errorf("%v is implied", i)
		}
	}
}

func TestSetCopiesOnlyTheShardsThatChange(t *testing.T) {
	var items []Item
	for first := range 256 {
		items = append(items, Item{record.Tag{byte(first)}, at(5), Below})
	}
	before := NewSet(items[1:])
	var after *Set
	if allocs := testing.AllocsPerRun(10, func() { after = before.With(items[:1]) }); allocs >= shardCount {
		t.Errorf("%v allocations for one item", allocs)
	}
	if !slices.Equal(after.Items(), items) || !slices.Equal(before.Items(), items[1:]) {
		t.Errorf("the new set has %d items, and the old one %d", len(after.Items()), len(before.Items()))
	}
}
