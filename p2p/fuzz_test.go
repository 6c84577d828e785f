package p2p

import (
	"bytes"
	"crypto/ed25519"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// TestEveryParserIsFuzzed holds that no message of a peer is read by a parser that nobody fuzzes.
func TestEveryParserIsFuzzed(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	codecs, err := filepath.Glob("internal/codec/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var product, targets strings.Builder
	for _, name := range append(files, codecs...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") {
			product.Write(text)
			continue
		}
		for _, target := range regexp.MustCompile(`(?ms)^func Fuzz.*?^}`).FindAll(text, -1) {
			targets.Write(target)
		}
	}
	parsers := regexp.MustCompile(`(?m)^func ([pP]arse\w+)\(\w+ \[\]byte`).FindAllStringSubmatch(product.String(), -1)
	if len(parsers) < 15 {
		t.Errorf("only %d parsers are found", len(parsers))
	}
	for _, m := range parsers {
		if !regexp.MustCompile(`\b` + m[1] + `\b`).MatchString(targets.String()) {
			t.Errorf("no target fuzzes %s", m[1])
		}
	}
}

func FuzzGossip(f *testing.F) {
	// Seeds are the same in every process of the fuzzer.
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	r := newFake(key, nil)
	e := record.Entry{Kind: record.KindPut, Path: "/a", Value: []byte("v")}
	w := &record.Write{Author: r.self, HLC: 1, Slots: []record.Slot{{Entry: e.ID(), Tags: testNetwork.Tags("/a")}}}
	block := r.seal(&record.Bundle{Origin: r.self, Incarnation: 1, Seq: 1, Writes: []*record.Write{w}}, r.sortedHeads())
	f.Add(codec.AppendParcel(make([]byte, codec.NonceSize), record.Parcel{Block: block.Raw}))
	f.Add(codec.AppendParcel(make([]byte, codec.NonceSize), record.Parcel{Block: block.Raw, Entries: [][]byte{e.Encode()}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := codec.ParseGossip(b)
		if err == nil && (len(g.Blocks) == 0 || len(g.Blocks) != len(g.Parcels)) {
			t.Fatal("a message without blocks is accepted")
		}
	})
}

func FuzzSmallControlFrames(f *testing.F) {
	f.Add([]byte{byte(firstsync.Joining)})
	f.Add([]byte("12345678"))
	f.Add(codec.Lowest{Key: 1, Hops: 2}.Encode())
	f.Add(codec.RunID(1).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if stage, err := parseStage(b); err == nil && (len(b) != 1 || stage > firstsync.Synced) {
			t.Fatalf("stage %d of %x", stage, b)
		}
		if marks, err := codec.ParseMarks(b); err == nil && len(b) > 0 && !marks[codec.RecordMark(b[len(b)-4:])] {
			t.Fatalf("the last mark of %x is missing", b)
		}
		if lowest, err := codec.ParseLowest(b); err == nil && !bytes.Equal(lowest.Encode(), b) {
			t.Fatalf("%x is read as %+v", b, lowest)
		}
		if few, err := codec.ParseFew(b); err == nil && !bytes.Equal(few.Encode(), b) {
			t.Fatalf("%x is read as %d connections", b, few)
		}
		if run, err := codec.ParseRunID(b); err == nil && !bytes.Equal(run.Encode(), b) {
			t.Fatalf("%x is read as run %d", b, run)
		}
	})
}
