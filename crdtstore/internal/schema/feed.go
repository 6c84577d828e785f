package schema

import (
	"encoding/binary"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

// The change feed has one numbered row for each turn, which lists what the turn showed anew. Watches read it from the
// store, so a slow one costs the others nothing. A row names the run that wrote it: after a power cut a number can be
// given out twice, and a cursor of the lost row must be recognised.

type feedKind byte

// The kinds of changes.
const (
	FeedShown  feedKind = 1 // the path shows this slot now
	FeedGone   feedKind = 2 // the path no longer shows anything
	FeedPolicy feedKind = 3 // a policy came into force
	feedAlso   feedKind = 4 // only in rows: FeedShown for the same write as the item before, which it does not name again
)

// FeedItem is one change.
type FeedItem struct {
	Kind    feedKind
	Key     record.Tag     // shown
	Version record.Version // shown
	Path    string         // gone; for shown only in memory
}

// AddFeed adds one row.
func (c *Counters) AddFeed(r *disk.Rows, run uint64, items []FeedItem) {
	row := encodeFeed(run, items)
	c.Feed++
	c.FeedBytes += uint64(len(row))
	r.Set(FeedKey(c.Feed), row)
}

func encodeFeed(run uint64, items []FeedItem) []byte {
	b := be.AppendUint64(nil, run)
	for n, i := range items {
		if i.Kind == FeedShown && n > 0 && items[n-1].Version.Write == i.Version.Write {
			i.Kind = feedAlso
		}
		b = append(b, byte(i.Kind))
		switch i.Kind {
		case FeedShown:
			b = i.Version.Append(append(b, i.Key[:]...))
		case feedAlso:
			b = be.AppendUint16(append(b, i.Key[:]...), i.Version.Index)
		case FeedGone:
			b = binary.AppendUvarint(b, uint64(len(i.Path)))
			b = append(b, i.Path...)
		}
	}
	return b
}

// DecodeFeed reads a row f.
func DecodeFeed(b []byte) (run uint64, items []FeedItem, err error) {
	r := wire.NewReader(b, disk.ErrCorrupt)
	run = r.U64()
	var last record.Version
	for len(r.Left) > 0 && r.Err == nil {
		i := FeedItem{Kind: feedKind(r.U8())}
		switch i.Kind {
		case FeedShown:
			copy(i.Key[:], r.Bytes(len(i.Key)))
			last = record.Version{HLC: record.HLC(r.U64()), Write: r.Array(), Index: r.U16()}
			i.Version = last
		case feedAlso:
			copy(i.Key[:], r.Bytes(len(i.Key)))
			last.Index = r.U16()
			i.Kind, i.Version = FeedShown, last
		case FeedGone:
			i.Path = string(r.Blob(record.MaxPath))
		case FeedPolicy:
		default:
			r.Fail("change of kind %d", i.Kind)
		}
		items = append(items, i)
	}
	return run, items, r.End()
}
