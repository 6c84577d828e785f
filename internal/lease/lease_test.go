package lease

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/internal/record"
)

var (
	version = record.Version{HLC: 1 << 32, Write: record.ID{1}}
	first   = time.Now().Add(time.Hour).Truncate(time.Millisecond)
	later   = first.Add(time.Hour)
)

func options(t *testing.T) Options {
	return Options{Name: filepath.Join(t.TempDir(), "out"), Log: slog.New(slog.DiscardHandler), InUse: func(string, record.Version) bool { return false }}
}

func open(t *testing.T, o Options) *Book {
	b := NewBook(o)
	t.Cleanup(b.Close)
	return b
}

func note(b *Book, l Lease) {
	l.MayStay = true
	noteAsItIs(b, l)
}

func noteAsItIs(b *Book, l Lease) {
	l.Path, l.Version = "/a", version
	b.Note(l)
	b.Save()
}

func TestRuleSurvivesACrash(t *testing.T) {
	for name, c := range map[string]struct {
		strict bool
		leases []Lease
		end    time.Time // zero: it stays
	}{
		"unknown":                  {},
		"never renewed":            {leases: []Lease{{Expires: first}, {Expires: first}}, end: first},
		"renewed":                  {leases: []Lease{{Expires: first}, {Expires: later}}},
		"renewed before it came":   {leases: []Lease{{Expires: first, Renewed: true}, {Expires: first}}},
		"renewed, mode 0644":       {leases: []Lease{{Expires: first, Mode: 0o644, Renewed: true}}},
		"renewed and private":      {leases: []Lease{{Expires: first, Mode: 0o640}, {Expires: later, Mode: 0o640}}, end: later},
		"renewed for a short time": {leases: []Lease{{Expires: later, Mode: 0o600}, {Expires: first, Mode: 0o600}}, end: first},
		"renewed and strict":       {strict: true, leases: []Lease{{Expires: first}, {Expires: later}}, end: later},
	} {
		t.Run(name, func(t *testing.T) {
			o := options(t)
			b := open(t, o)
			for _, l := range c.leases {
				l.MayStay = !c.strict
				noteAsItIs(b, l)
			}
			end, ends := open(t, o).End("/a", version)
			if ends == c.end.IsZero() || (ends && !end.Equal(c.end)) {
				t.Errorf("it ends at %v: %v, want %v", end, ends, c.end)
			}
		})
	}
}

// The first line is what 0.9.0 has written for every renewed public value.
func TestValueThatStayedEndsOnceItsReaderIsStrict(t *testing.T) {
	o := options(t)
	stayed := `{"path":"/a","version":"` + version.String() + `","expires":1,"stays":true}` + "\n"
	if err := os.WriteFile(o.Name+suffix, []byte(stayed), 0o600); err != nil {
		t.Fatal(err)
	}
	noteAsItIs(open(t, o), Lease{Expires: later})
	b := open(t, o)
	if end, ends := b.End("/a", version); !ends || !end.Equal(later) || !b.IsRenewed("/a", version) {
		t.Errorf("it ends at %v: %v; renewed: %v", end, ends, b.IsRenewed("/a", version))
	}
}

func TestRenewalsOfAValueThatStaysWriteNothing(t *testing.T) {
	b := open(t, options(t))
	for i := range 100 {
		note(b, Lease{Expires: first.Add(time.Duration(i) * time.Second)})
	}
	if text, err := os.ReadFile(b.file); err != nil || bytes.Count(text, []byte("\n")) != 2 {
		t.Errorf("the file has %s: %v", text, err)
	}
}

func TestFileStaysSmall(t *testing.T) {
	b := open(t, options(t))
	for i := range minLines + 10 {
		note(b, Lease{Mode: 0o600, Expires: first.Add(time.Duration(i) * time.Second)})
	}
	if text, err := os.ReadFile(b.file); err != nil || bytes.Count(text, []byte("\n")) > 10 {
		t.Errorf("the file has %d bytes: %v", len(text), err)
	}
}

func TestTornLineMayBeARenewal(t *testing.T) {
	o := options(t)
	b := open(t, o)
	note(b, Lease{Mode: 0o600, Expires: first})
	note(b, Lease{Mode: 0o600, Expires: later})
	text, _ := os.ReadFile(b.file)
	if err := os.WriteFile(b.file, text[:len(text)-5], 0o600); err != nil {
		t.Fatal(err)
	}
	if ended := open(t, o).Ended(later); len(ended) > 0 {
		t.Errorf("it ends: %v", ended)
	}
}

func TestFileGoesWithTheLastValue(t *testing.T) {
	o := options(t)
	b := open(t, o)
	note(b, Lease{Expires: first})
	if !AnyIn(filepath.Dir(o.Name)) {
		t.Error("there is no file")
	}
	note(b, Lease{Expires: time.Now().Add(-time.Second)})
	b.Close()
	if AnyIn(filepath.Dir(o.Name)) {
		t.Error("the file stays")
	}
}

func TestFirstRenewalOfAPublicValueIsSyncedAtOnce(t *testing.T) {
	b := open(t, options(t))
	note(b, Lease{Expires: first})
	before := b.synced
	note(b, Lease{Expires: later})
	defer b.lock()()
	if b.syncing != nil || !b.synced.After(before) {
		t.Error("the renewal waits for a sync")
	}
}
