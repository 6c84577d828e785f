package crdtstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// mode returns the mode that a path shows, in octal.
func (nd *node) mode(path string) string {
	nd.t.Helper()
	n, err := nd.Snapshot()
	if err != nil {
		nd.t.Fatal(err)
	}
	defer n.Close()
	item, err := n.Get(path, false)
	if err != nil {
		nd.t.Fatal(err)
	}
	return fmt.Sprintf("%#o", item.Mode)
}

// TestPutKeepsMode: a key that is renewed is readable for nobody who could not read it before.
func TestPutKeepsMode(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	soon := func() time.Time { return time.UnixMilli(n.clock.wall).Add(time.Minute) }
	key := []byte("-----BEGIN PRIVATE KEY-----\nmadeup\n-----END PRIVATE KEY-----\n")
	published := func(mode uint16, value []byte) Op {
		return Op{Mode: mode, Value: value, Mirrored: true, IfVersion: &record.Version{}}
	}
	for _, c := range []struct {
		name string
		ops  []Op // of one path, each a write
		want string
	}{
		{"named by none", []Op{{}, {}}, "0"},
		{"renewed", []Op{{Mode: 0o600}, {}, {}}, "0600"},
		{"named anew", []Op{{Mode: 0o600}, {Mode: 0o644}, {}}, "0644"},
		{"taken off", []Op{{Mode: 0o600}, {Mode: NoMode}, {}}, "0"},
		{"put again after a delete", []Op{{Mode: 0o600}, {Delete: true}, {Delete: true}, {}}, "0600"},
		{"put again after it expired", []Op{{Mode: 0o600, Expires: soon()}, {}}, "0600"},
		{"of an entry with a row of its own", []Op{{Mode: 0o600, Value: make([]byte, apply.DefaultSizes.SegmentFrom+1)}, {}}, "0600"},
		{"a new key", []Op{{Value: key}}, "0600"},
		{"a key that is meant to be public", []Op{{Value: key, Mode: NoMode}, {Value: key}}, "0"},
		{"a key that is restored", []Op{{Value: key, Mode: NoMode}, {Delete: true}, {Value: key, Narrow: true}}, "0"},
		{"a published script", []Op{published(0o755, nil)}, "0755"},
		{"a published script after a delete", []Op{{Mode: 0o600}, {Delete: true}, published(0o755, nil)}, "0700"},
		{"a published chmod after a delete", []Op{{Mode: 0o600}, {Delete: true}, published(0o644, nil)}, "0644"},
		{"a published read-only key", []Op{published(0o444, key)}, "0600"},
		{"the conflict copy of a key", []Op{published(0o644, key)}, "0600"},
		{"a published chmod of a key", []Op{{Value: key}, {Value: key, Mode: 0o644, Mirrored: true}}, "0644"},
		{"a published key that is public already", []Op{{Value: key, Mode: 0o644}, {Value: key, Mode: 0o755, Mirrored: true}}, "0755"},
		{"narrowed", []Op{{Mode: 0o644}, {Mode: 0o600, Narrow: true}}, "0600"},
		{"not widened", []Op{{Mode: 0o600}, {Mode: 0o644, Narrow: true}}, "0600"},
		{"not widened by none", []Op{{Mode: 0o600}, {Mode: NoMode, Narrow: true}}, "0600"},
		{"none again", []Op{{Mode: 0o777}, {Mode: NoMode, Narrow: true}}, "0"},
		{"a script again", []Op{{Mode: 0o644}, {Mode: 0o755, Narrow: true}}, "0755"},
		{"not widened beyond the mirror's", []Op{{Mode: NoMode}, {Mode: 0o644, Narrow: true}}, "0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := "/" + c.name
			for _, op := range c.ops {
				op.Path = path
				a.write(op)
				if !op.Expires.IsZero() {
					n.clock.advance(2 * time.Minute)
				}
			}
			if got := a.mode(path); got != c.want {
				t.Errorf("mode %s, want %s", got, c.want)
			}
		})
	}
}

// TestLargeValueKeepsMode: its entry is made anew with the chunks that it has.
func TestLargeValueKeepsMode(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	large := strings.Repeat("key ", 100_000)
	a.write(Op{Path: "/k", Mode: 0o600, Value: []byte("small")})
	for range 2 {
		u := a.upload("/k", large)
		a.write(Op{Path: "/k", Upload: u})
		u.Close()
	}
	if got := a.mode("/k"); got != "0600" {
		t.Errorf("mode %s", got)
	}
	if a.get("/k") != large {
		t.Error("the value is another one")
	}
}

func TestLargeValueWithAKeyIsPrivate(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	u := a.upload("/bundle", strings.Repeat("certificate\n", 50_000)+"-----BEGIN EC PRIVATE KEY-----\nmadeup\n")
	defer u.Close()
	a.write(Op{Path: "/bundle", Upload: u})
	if got := a.mode("/bundle"); got != "0600" {
		t.Errorf("mode %s", got)
	}
}

func TestNothingPrivateEntersAPublicPath(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	const key = "-----BEGIN PRIVATE KEY-----\nmadeup\n"
	large := strings.Repeat("certificate\n", 50_000)
	write := func(path, value string, op Op) error {
		op.Path, op.Upload = path, a.upload(path, value)
		defer op.Upload.Close()
		_, err := a.Write(t.Context(), []Op{op})
		return err
	}
	for _, c := range []struct {
		name, old, value string
		deleted          bool
		op               Op
		want             error
	}{
		{name: "key", old: "page", value: key, want: filemode.ErrGainsKey},
		{name: "key after a delete", old: "page", deleted: true, value: key, want: filemode.ErrGainsKey},
		{name: "large key", old: large, value: large + key, want: filemode.ErrGainsKey},
		{name: "restored key", old: "page", value: key, op: Op{Narrow: true, Restores: true}, want: filemode.ErrGainsKey},
		{name: "private version", old: "page", value: "secret", op: Op{Mode: 0o640, Narrow: true, Restores: true}, want: filemode.ErrWouldClose},
		{name: "published key", old: "page", value: key, op: Op{Mode: 0o644, Mirrored: true}, want: filemode.ErrGainsKey},
		{name: "renewed key", old: key, value: key},
		{name: "renewed key after a delete", old: key, deleted: true, value: key},
		{name: "renewed large key", old: large + key, value: key},
	} {
		path := "/" + c.name
		if err := write(path, c.old, Op{Mode: NoMode}); err != nil {
			t.Fatal(err)
		}
		if c.deleted {
			a.write(Op{Path: path, Delete: true})
		}
		if err := write(path, c.value, c.op); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		} else if err == nil && a.mode(path) != "0" {
			t.Errorf("%s: mode %s", c.name, a.mode(path))
		}
	}
	modes, err := a.ModesOf(t.Context(), []string{"/key", "/large key"}, "/key")
	if err != nil || !modes[0].Keyless || modes[1].Keyless {
		t.Errorf("only the value that a key would replace is to be read: %+v, %v", modes, err)
	}
}

// TestModeBelowTheWindow: the last put of each author is kept, and may lie below all that a turn looks at else.
func TestModeBelowTheWindow(t *testing.T) {
	t.Parallel()
	_, a, b, _ := three(t, 1)
	b.write(Op{Path: "/k", Mode: 0o600})
	a.pull(b)
	for range 2 * apply.DefaultSizes.Window {
		a.write(Op{Path: "/k", Delete: true})
	}
	a.write(Op{Path: "/k"})
	if got := a.mode("/k"); got != "0600" {
		t.Errorf("mode %s", got)
	}
}

// TestModeOfRevokedAuthor: what somebody wrote who is not allowed to says nothing of the mode.
func TestModeOfRevokedAuthor(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.write(Op{Path: "/k", Mode: 0o600})
	n.clock.advance(time.Second)
	b.pull(a)
	b.write(Op{Path: "/k", Mode: 0o644})
	a.pull(b)
	if got := a.mode("/k"); got != "0644" {
		t.Fatalf("mode %s before the policy changes", got)
	}
	a.apply(n.policy(hosts, "* peer", "a / rw", "b / read"))
	a.write(Op{Path: "/k"})
	if got := a.mode("/k"); got != "0600" {
		t.Errorf("mode %s", got)
	}
	modes, err := a.ModesOf(t.Context(), []string{"/none", "/k"})
	if err != nil || !slices.Equal(modes, []filemode.Before{{}, {State: filemode.Present, Mode: 0o600}}) {
		t.Errorf("modes for who signs: %v, %v", modes, err)
	}
}
