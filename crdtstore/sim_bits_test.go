package crdtstore

import (
	"bytes"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// flipBit flips one bit on the disk of a host. Before it meets anybody, the host has to show all that it showed, but for one value that
// it reports as damaged. The others then send that one, if they may read it.
func (l *life) flipBit(n *simNode) {
	l.joinLate() // a new host cannot get a delete whose only copy is damaged
	l.healing = true
	before := n.values()
	n.flipped = true
	if len(n.disk.chunks.refs()) > 0 && l.chance(2) {
		l.flipInFile(n)
		n.checkRestored() // the backup is the first to read it
	} else {
		l.flipInTable(n)
	}
	after := n.values()
	paths := slices.DeleteFunc(differing(after, before), func(path string) bool {
		t := l.ledger.last(path, n.id)
		return t != nil && t.doubtful && after[path] == t.valueAt(l.now) && after[path] != "" // the rebuild found what was lost
	})
	// If the damage took the name of the path, too, the host can only report that a value is missing.
	reported := func(path string) bool {
		return after[path] == damagedValue || after[path] == "" && n.store.Stats().Missing > 0
	}
	if len(paths) > 1 || len(paths) == 1 && !reported(paths[0]) {
		l.failf("one bit changed %v on %s\n%s", paths, n.name, n.describe())
	}
	if len(paths) == 1 && l.readsAlone(n, paths[0]) {
		l.ledger.last(paths[0], n.id).doubtful = true
	}
	l.ledger.forgetShown(n.id)
	n.drive()
}

// flipped returns a copy of some bytes with one bit changed.
func (l *life) flipped(data []byte) []byte {
	data = bytes.Clone(data)
	if len(data) > 0 {
		data[l.rand.IntN(len(data))] ^= 1 << l.rand.IntN(8)
	}
	return data
}

// flipInFile damages a segment or a chunk.
func (l *life) flipInFile(n *simNode) {
	files, refs := n.disk.chunks.files, n.disk.chunks.refs()
	ref := refs[l.rand.IntN(len(refs))]
	l.tracef("a bit flips in a file of %s", n.name)
	files[ref] = l.flipped(files[ref])
}

// flushTables notes the first value of each row, as the oldest table has it.
func (n *simNode) flushTables() {
	if n.flushed == nil {
		n.flushed = map[string][]byte{}
	}
	for _, r := range sortedRows(n.disk) {
		if _, older := n.flushed[string(r.key)]; !older && r.key[0] != 'f' {
			n.flushed[string(r.key)] = r.value
		}
	}
}

// undeleteSlots brings back the oldest deleted slot of each path, as damage to the rows that deleted them does.
func (n *simNode) undeleteSlots(d *memKV) {
	done := map[record.Tag]bool{}
	for _, key := range slices.Sorted(maps.Keys(n.flushed)) {
		row := memRow{[]byte(key), n.flushed[key]}
		path, _, _ := schema.ParseSlotKey(row.key)
		if _, there := d.rows.Get(row); key[0] == 's' && !there && !done[path] {
			d.rows.Set(row)
			done[path] = true
		}
	}
}

// flipInTable damages a block of a table, and rebuilds the store. The neighbouring rows that the block holds become rubble. Older tables
// may still have rows with keys in its range, which were changed or deleted since: these count again.
func (l *life) flipInTable(n *simNode) {
	if err := n.store.loop.Sync(); err != nil {
		l.failf("%s: %v", n.name, err)
	}
	n.crash()
	rows := slices.DeleteFunc(sortedRows(n.disk), func(r memRow) bool { return r.key[0] == 'f' }) // the feed is made anew anyway
	from := l.rand.IntN(len(rows))
	block := rows[from:min(from+1+l.rand.IntN(24), len(rows))]
	hit := l.rand.IntN(len(block))
	l.tracef("a bit flips in row %.24q of %s, among %d from %.24q", block[hit].key, n.name, len(block), block[0].key)
	// Package disk undoes a single bit by the checksum. The bit stays here, which is harder, unless it hits the block that vouches for
	// the slots that are lost with it: such damage costs the whole write.
	undone := block[hit].key[0] == schema.BlockPrefix && slices.ContainsFunc(block, func(r memRow) bool { return r.key[0] == 's' })
	var rubble []byte
	for i, r := range block {
		n.disk.rows.Delete(r)
		if i == hit && !undone && r.key[0] != 'p' { // a host that is alone would have no policy left
			r.value = l.flipped(r.value)
		}
		rubble = slices.Concat(rubble, []byte{0}, r.key, r.value)
	}
	for _, key := range slices.Sorted(maps.Keys(n.flushed)) {
		if key >= string(block[0].key) && key <= string(block[len(block)-1].key) && l.chance(2) {
			n.disk.rows.Set(memRow{[]byte(key), n.flushed[key]})
		}
	}
	n.damage = &disk.Damage{Rubble: [][]byte{append(rubble, 0)}}
	l.restart(n)
}
