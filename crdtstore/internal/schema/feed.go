package schema

import (
	"encoding/binary"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/record"
	"syncagent/crdtstore/record/wire"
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
	b := be.AppendUint64(make([]byte, 0, 8+len(items)*(1+16+record.VersionSize)), run)
	for _, i := range items {
		b = append(b, byte(i.Kind))
		switch i.Kind {
		case FeedShown:
			b = append(b, i.Key[:]...)
			b = i.Version.Append(b)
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
	for len(r.Left) > 0 && r.Err == nil {
		i := FeedItem{Kind: feedKind(r.U8())}
		switch i.Kind {
		case FeedShown:
			copy(i.Key[:], r.Bytes(len(i.Key)))
			i.Version = record.Version{HLC: record.HLC(r.U64()), Write: r.Array(), Index: r.U16()}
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
