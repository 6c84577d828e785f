// Package erasure has the format of an order to erase versions, and what the store, the mirrors and the commands tell each other about
// it. docs/design-store.md explains an erasure. Everything here is pure.
package erasure

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"syncagent/internal/record"
)

// Kind says which versions of its path an item ends.
type Kind uint8

// The kinds. Orders have these numbers.
const (
	Below   Kind = iota + 1 // a floor: all lower versions, known or not
	Expired                 // a floor that has expired: also its own value, while its stub stays
	Single                  // one version above the floor
	None                    // no version: the item only asks for a rewrite
)

// Item is what an order says about one path.
type Item struct {
	Path    record.Tag     // the path key
	Version record.Version // zero for None, and for no other kind
	Kind    Kind
}

// IsFloor reports whether the item covers all lower versions.
func (i Item) IsFloor() bool { return i.Kind == Below || i.Kind == Expired }

func (i Item) valid() bool {
	known := i.Kind >= Below && i.Kind <= None
	return known && i.Version.IsZero() == (i.Kind == None) && i.Version.Index < record.MaxSlots
}

// Sorted returns the items by their path keys, which is the order of their rows in a store.
func Sorted(items []Item) []Item { return slices.SortedFunc(slices.Values(items), compareItems) }

func compareItems(a, b Item) int {
	return cmp.Or(bytes.Compare(a.Path[:], b.Path[:]), a.Version.Compare(b.Version), cmp.Compare(a.Kind, b.Kind))
}

// ItemSize is the number of bytes that AppendItems adds for each item.
const ItemSize = len(record.Tag{}) + record.VersionSize + 1

// AppendItems adds items for a message: the path key, the version and the kind of each.
func AppendItems(b []byte, items []Item) []byte {
	for _, i := range items {
		b = append(b, i.Path[:]...)
		b = append(i.Version.Append(b), byte(i.Kind))
	}
	return b
}

// ParseItems reads what AppendItems wrote. Errors wrap record.ErrFormat.
func ParseItems(b []byte) ([]Item, error) {
	if len(b)%ItemSize != 0 {
		return nil, fmt.Errorf("%w: %d bytes of erasure items, which have %d each", record.ErrFormat, len(b), ItemSize)
	}
	var items []Item
	for one := range slices.Chunk(b, ItemSize) {
		version, err := record.VersionFrom(one[len(record.Tag{}) : ItemSize-1])
		i := Item{Path: record.Tag(one), Version: version, Kind: Kind(one[ItemSize-1])}
		if err != nil || !i.valid() {
			return nil, fmt.Errorf("%w: erasure item %d", record.ErrFormat, len(items))
		}
		items = append(items, i)
	}
	return items, nil
}

// An order is a write with the signature of an admin key, and each of its slots is an item. Agents that do not know orders take the
// block, and see paths that they may not read. The slot has the write ID of the item's version in place of an entry ID, and five tags:
//
//	tags   = tag("/.sys") "erasure item v1\n" path detail place
//	path   = the path key with all bits inverted, so that no rule for that path covers the slot on such an agent
//	detail = hlc(u64) index(u16) kind(u8) zero[5]
//	place  = "gone", the first 12 bytes of SHA-256(pathkey detail write)
//
// All places begin alike, so a store finds the items in one range of its rows.
const (
	itemDepth   = 5
	placePrefix = "gone"
)

var itemTag = record.Tag([]byte("erasure item v1\n"))

// Range is how the path keys of the slots of all orders begin.
func Range() []byte { return []byte(placePrefix) }

// IsItem reports whether tags belong to an order, and to no path. The item may still be invalid.
func IsItem(tags []record.Tag) bool {
	return len(tags) == itemDepth && tags[1] == itemTag && string(tags[itemDepth-1][:len(placePrefix)]) == placePrefix
}

func (i Item) slot(network record.NetworkID) record.Slot {
	var detail, place record.Tag
	binary.BigEndian.PutUint64(detail[:], uint64(i.Version.HLC))
	binary.BigEndian.PutUint16(detail[8:], i.Version.Index)
	detail[10] = byte(i.Kind)
	sum := sha256.Sum256(slices.Concat(i.Path[:], detail[:], i.Version.Write[:]))
	copy(place[:], placePrefix)
	copy(place[len(placePrefix):], sum[:])
	return record.Slot{Entry: i.Version.Write, Tags: []record.Tag{network.TagOf("/.sys"), itemTag, inverted(i.Path), detail, place}}
}

func inverted(t record.Tag) record.Tag {
	for i := range t {
		t[i] = ^t[i]
	}
	return t
}

// ItemOf returns the item in a slot, if it has a valid one.
func ItemOf(network record.NetworkID, slot record.Slot) (Item, bool) {
	if !IsItem(slot.Tags) {
		return Item{}, false
	}
	detail := slot.Tags[3]
	i := Item{Path: inverted(slot.Tags[2]), Kind: Kind(detail[10])}
	i.Version = record.Version{HLC: record.HLC(binary.BigEndian.Uint64(detail[:])), Write: slot.Entry, Index: binary.BigEndian.Uint16(detail[8:])}
	if !i.valid() || !slices.Equal(i.slot(network).Tags, slot.Tags) {
		return Item{}, false
	}
	return i, true
}

// ItemsOf returns the items of a write, or nil unless every slot has one. It checks neither the author nor the signature.
func ItemsOf(network record.NetworkID, w *record.Write) (items []Item) {
	for _, slot := range w.Slots {
		i, ok := ItemOf(network, slot)
		if !ok {
			return nil
		}
		items = append(items, i)
	}
	return items
}

// Sign returns as many signed orders as the items need. An item that is given twice stands in them once.
func Sign(network record.NetworkID, admin ed25519.PrivateKey, at record.HLC, items []Item) (orders []*record.Write) {
	items = slices.Compact(Sorted(items))
	for some := range slices.Chunk(items, record.MaxSlots) {
		w := &record.Write{Author: record.KeyOf(admin), HLC: at}
		for _, i := range some {
			w.Slots = append(w.Slots, i.slot(network))
		}
		w.Sign(admin, network)
		orders = append(orders, w)
	}
	return orders
}

// Order is an order that a store has accepted.
type Order struct {
	ID     record.ID // of its write
	Author record.PublicKey
	At     record.HLC
	Items  []Item
}
