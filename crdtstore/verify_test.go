package crdtstore

import (
	"bytes"
	"context"
	"testing"
	"time"

	"syncagent/crdtstore/record"
)

// verified reads all files, after which so many values must lack a chunk.
func (nd *node) verified(lacking int) {
	nd.t.Helper()
	err := nd.verifyFiles(context.Background())
	nd.chunksMaintained()
	if got := nd.Stats().Missing; got != lacking || err != nil {
		nd.t.Errorf("%s: %d values lack a chunk, want %d: %v", nd.name, got, lacking, err)
	}
}

// TestVerifyFindsDamagedChunks holds that a chunk which rots unread is found and fetched again, and that a value which
// nobody can give back is an alarm until it is put anew.
func TestVerifyFindsDamagedChunks(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	value := largeValue(7, 3*record.ChunkSize)
	a.putLarge("/p/x", value)
	meet(a, b)
	b.fetchChunks(a)
	b.verified(0)
	if b.alarmed("corrupt") || b.alarmed("value-lost") {
		t.Error("alarms, and nothing is wrong")
	}
	ref := b.disk.chunks.refs()[1]
	b.disk.chunks.files[ref][7] ^= 1
	b.verified(1)
	if !b.alarmed("corrupt") || b.alarmed("value-lost") {
		t.Errorf("alarms of one damaged chunk: %v", b.alarms)
	}
	if got := b.fetchChunks(a); got != 1 || b.get("/p/x") != value {
		t.Errorf("%d chunks were fetched again", got)
	}
	b.verified(0)
	// Now both lose it.
	good := bytes.Clone(a.disk.chunks.files[ref])
	a.disk.chunks.files[ref][7] ^= 1
	b.disk.chunks.files[ref][7] ^= 1
	a.verified(1)
	b.verified(1)
	if got := b.fetchChunks(a); got != 0 {
		t.Errorf("%d chunks were fetched from who lost them, too", got)
	}
	if b.alarmed("value-lost") {
		t.Error("an alarm before others had the time to send the chunk")
	}
	n.clock.advance(5 * time.Minute)
	b.chunksMaintained()
	if !b.alarmed("value-lost") {
		t.Error("nobody has it, and there is no alarm")
	}
	b.stop()
	b = n.start("b", b.disk)
	if !b.alarmed("value-lost") {
		t.Error("no alarm after a restart")
	}
	a.disk.chunks.files[ref] = good
	b.fetchChunks(a)
	if b.alarmed("value-lost") || b.get("/p/x") != value {
		t.Error("a gave it back, and the alarm stays, or the value is not read")
	}
	a.verified(0)
	if a.alarmed("value-lost") {
		t.Error("the file was put back, and the alarm stays")
	}
	a.disk.chunks.files[ref][7] ^= 1
	b.disk.chunks.files[ref][7] ^= 1
	a.verified(1)
	b.verified(1)
	n.clock.advance(5 * time.Minute)
	b.chunksMaintained()
	if !b.alarmed("value-lost") {
		t.Error("it was lost again, and there is no alarm")
	}
	a.putLarge("/p/x", value)
	meet(a, b)
	b.fetchChunks(a)
	b.verified(0)
	if b.alarmed("value-lost") || b.get("/p/x") != value {
		t.Error("it was put anew, and the alarm stays, or the value is not read")
	}
}
