package journal

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/plan"
)

func openTestJournal(t *testing.T, path string) *Journal {
	t.Helper()
	j, err := Open(fsys.OS{}, path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// randomLine returns a line that may follow in a journal.
func randomLine(r *rand.Rand, seq *uint64) Record {
	path := func() string { return fmt.Sprintf("d%d/f%d", r.IntN(3), r.IntN(5)) }
	switch r.IntN(5) {
	case 0:
		return Record{Made: []string{fmt.Sprintf("d%d", r.IntN(3))}}
	case 1:
		return Record{Ran: &Ran{Trigger: fmt.Sprintf("t%d", r.IntN(2)), Seq: uint64(r.IntN(int(*seq) + 1)), Failed: []string{"", "gave up"}[r.IntN(2)]}}
	case 2:
		b := plan.Base{Version: version(1 + r.IntN(200)), Hash: plan.Hash{byte(r.IntN(256))}, Size: int64(r.IntN(100))}
		b.Kept = plan.Kept{Mode: 0o640, Owned: true, GID: uint32(b.Size)}
		return Record{Staged: []File{NewFile(path(), "temp", b), NewFile("z", "", b)}}
	default:
		*seq++
		return Record{Done: &Outcome{
			Seq: *seq, Failed: []string{path()}, Gone: []Gone{{path(), "w"}}, Unmade: []string{fmt.Sprintf("d%d", r.IntN(3))},
			Due: []string{fmt.Sprintf("t%d", r.IntN(2))},
		}}
	}
}

func equalLedgers(a, b *state) bool {
	a, b = clone(a), clone(b)
	a.Seq, b.Seq = 0, 0 // counts on from the highest that is still due
	return reflect.DeepEqual(a, b)
}

func clone(l *state) *state {
	c := *l
	if len(c.Staged) == 0 {
		c.Staged = nil
	}
	c.changes = changes{inPlace: l.changes.inPlace}
	for _, one := range l.changes.list {
		if kept := *one; len(kept.Paths) > 0 {
			kept.Verdict = kept.recorded()
			kept.Verdict.Since = time.Time{} // counts from the start
			kept.Awaits, kept.Failed = maps.Collect(maps.All(kept.Awaits)), maps.Collect(maps.All(kept.Failed))
			c.changes.list = append(c.changes.list, &kept)
		}
	}
	return &c
}

func TestJournalKeepsTheLedgerOverReopeningAndRewriting(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	if err := j.Append(Record{Mirror: &Header{Format: Format, ID: "id", Prefix: "/p", Dir: "/d"}}); err != nil {
		t.Fatal(err)
	}
	var seq uint64
	for n := range 600 {
		if err := j.Append(randomLine(r, &seq)); err != nil {
			t.Fatal(err)
		}
		if n%20 != 19 {
			continue
		}
		before := j.state
		if r.IntN(2) == 0 {
			j.broken = true // the next line rewrites it
			if err := j.Append(Record{Made: []string{"d0"}}); err != nil {
				t.Fatal(err)
			}
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		j = openTestJournal(t, path)
		if !equalLedgers(before, j.state) {
			t.Fatalf("seed %d: after %d lines:\n was %+v\n is  %+v", seed, n, before, j.state)
		}
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestJournalStaysBounded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	defer func() { _ = j.Close() }()
	if err := j.Append(Record{Mirror: &Header{Format: Format, ID: "id"}}); err != nil {
		t.Fatal(err)
	}
	var files []File
	for n := range 500 {
		files = append(files, NewFile(fmt.Sprintf("some/directory/file-%d", n), "", plan.Base{Version: version(1)}))
	}
	for n := range 50 {
		if err := j.Append(Record{Staged: files, Done: &Outcome{Seq: uint64(n), Due: []string{"t"}}}); err != nil {
			t.Fatal(err)
		}
	}
	info, err := os.Stat(path)
	if err != nil || info.Size() > 2<<20 || len(j.state.base) != 500 {
		t.Errorf("500 files written 50 times make a journal of %d bytes (%v)", info.Size(), err)
	}
}

func TestJournalCutsOffATornTail(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	var whole []int64
	for n := range 5 {
		l := Record{Made: []string{fmt.Sprintf("d%d", n)}}
		if n == 0 {
			l = Record{Mirror: &Header{Format: Format, ID: "id"}}
		}
		if err := j.Append(l); err != nil {
			t.Fatal(err)
		}
		whole = append(whole, j.size)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	full, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for cut := range len(full) {
		for _, zeros := range []int{0, 7} { // a torn page may hold zeros
			text := append(bytes.Clone(full[:cut]), make([]byte, zeros)...)
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
			lines := 0
			for lines < len(whole) && whole[lines] <= int64(cut) {
				lines++
			}
			j := openTestJournal(t, path)
			if got := len(j.state.dirs); got != max(0, lines-1) {
				t.Fatalf("cut at %d: %d lines, want %d", cut, got+1, lines)
			}
			if err := errors.Join(j.Append(Record{Made: []string{"after"}}), j.Close()); err != nil {
				t.Fatal(err)
			}
			j = openTestJournal(t, path)
			if !j.MadeDir("after") {
				t.Fatalf("cut at %d: what was appended after the repair is lost", cut)
			}
			if err := j.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestDamagedJournalIsSetAside(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	err := errors.Join(j.Append(Record{Mirror: &Header{Format: Format, ID: "id"}}), j.Append(Record{Made: []string{"d"}}), j.Close())
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text[20] ^= 1
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	j = openTestJournal(t, path)
	defer func() { _ = j.Close() }()
	if j.Summary().Header.ID != "" || len(j.state.dirs) != 0 {
		t.Error("something of a damaged journal is believed")
	}
	if aside, _ := filepath.Glob(path + ".damaged-*"); len(aside) != 1 {
		t.Errorf("set aside: %v", aside)
	}
}

func TestJournalOfANewerVersionIsRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{"mirror":{"format":2,"id":"x","prefix":"/","dir":"/d"}}`, `{"future":1}`} {
		path := filepath.Join(t.TempDir(), "j")
		raw := fmt.Appendf(nil, "%08x %s\n", checksum([]byte(text)), text)
		if err := os.WriteFile(path, raw, 0o600); err != nil {
			t.Fatal(err)
		}
		if j, err := Open(fsys.OS{}, path, slog.New(slog.DiscardHandler)); err == nil {
			t.Errorf("%s was accepted", text)
			_ = j.Close()
		}
		if left, _ := os.ReadFile(path); !bytes.Equal(left, raw) {
			t.Error("the file was changed")
		}
	}
}

func TestJournalHasOneOwner(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	defer func() { _ = j.Close() }()
	if _, err := Open(fsys.OS{}, path, slog.New(slog.DiscardHandler)); !errors.Is(err, fsys.ErrBusy) {
		t.Errorf("second open: %v, want ErrBusy", err)
	}
}

func TestOutcomeSettlesWhatWasStaged(t *testing.T) {
	t.Parallel()
	l := newState()
	b := plan.Base{Version: version(3), Hash: plan.Hash{1}, Size: 2}
	for _, n := range []Record{
		{Staged: []File{NewFile("old", "", b)}, Done: &Outcome{Seq: 1}},
		{Made: []string{"d", "e"}},
		{Staged: []File{NewFile("good", "t1", b), NewFile("bad", "t2", b)}},
		{Done: &Outcome{Seq: 2, Failed: []string{"bad"}, Gone: []Gone{{"old", "w"}}, Unmade: []string{"e"}, Due: []string{"t"}}},
	} {
		if err := l.apply(n); err != nil {
			t.Fatal(err)
		}
	}
	want := newState()
	want.Seq = 2
	want.base["good"] = b
	want.dirs["d"] = true
	want.due["t"] = map[string]Mark{"good": {2, b.Version.WriteString()}, "old": {2, "w"}}
	want.good = map[string]Good{"good": {}, "old": {Version: b.Version}} // until the trigger has run
	if !equalLedgers(l, want) {
		t.Errorf("state %+v\nwant  %+v", l, want)
	}
	l.seen(Ran{Trigger: "t", Seq: 1})
	if len(l.due["t"]) != 2 {
		t.Error("a run that saw less took a mark away")
	}
	l.seen(Ran{Trigger: "t", Seq: 2})
	if len(l.due) != 0 {
		t.Errorf("still due: %v", l.due)
	}
}

func version(n int) record.Version {
	return record.Version{HLC: record.HLC(n), Write: record.ID{byte(n)}}
}

// The rollback of a swap takes two records. Between them the base still has the version that was refused.
func TestSwapThatGoesBackIsOnTrialUntilItsOutcome(t *testing.T) {
	t.Parallel()
	j := openTestJournal(t, filepath.Join(t.TempDir(), "j"))
	defer j.Close()
	good, bad := NewFile("site", "", plan.Base{Version: version(1)}), NewFile("site", "", plan.Base{Version: version(2)})
	for _, n := range []Record{
		{Staged: []File{good}, Done: &Outcome{}},
		{Undo: []Undo{{Path: "site", Old: &good}}, Swap: &Swap{Dir: "2", Was: "1"}, Staged: []File{bad}}, {Done: &Outcome{}},
		{Decided: true, Swap: &Swap{Dir: "1", Was: "2"}, Staged: []File{good}},
	} {
		if err := j.Append(n); err != nil {
			t.Fatal(err)
		}
	}
	if _, trial, _, _ := j.Progress("site"); !trial || j.LastGood()["site"].Version != version(1) {
		t.Errorf("on trial: %t; last good: %v", trial, j.LastGood())
	}
	if err := j.Append(Record{Done: &Outcome{}}); err != nil {
		t.Fatal(err)
	}
	if v, trial, _, _ := j.Progress("site"); trial || v != version(1) || len(j.LastGood()) > 0 {
		t.Errorf("%s, on trial: %t; last good: %v", v, trial, j.LastGood())
	}
}
