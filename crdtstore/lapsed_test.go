package crdtstore

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"syncagent/internal/record"
)

func TestWhichVoidVersionsAreForcedOut(t *testing.T) {
	t.Parallel()
	author := record.KeyOf(testKey("b"))
	retired := func(at time.Time) string { return fmt.Sprintf("retired %s %s", author, at.UTC().Format(time.RFC3339)) }
	for _, c := range []struct {
		name            string
		retired         time.Duration // from the write on
		revoked, former bool
		kept, stays     bool
	}{
		{name: "right lost", stays: true},
		{name: "retired later", retired: time.Minute, stays: true},
		{name: "retired before", retired: -time.Minute},
		{name: "revoked", revoked: true},
		{name: "no identity", former: true},
		{name: "revoked, values kept", revoked: true, former: true, kept: true, stays: true},
		{name: "no identity, values kept", former: true, kept: true, stays: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, a, b, _ := three(t, 1)
			replaced, last, twice := b.put("/replaced", "old"), b.put("/last", "old"), b.put("/twice", "old")
			b.put("/twice", "void too")
			a.pull(b)
			a.put("/replaced", "new")
			a.Keep(map[record.Version]string{replaced: "/replaced", last: "/last"}, nil)
			names, lines := []string{"a", "b"}, []string{"a peer", "a / rw"}
			if c.former {
				names = names[:1]
			}
			if c.kept {
				lines = append(lines, "# kept "+author.String())
			}
			switch {
			case c.revoked:
				lines = append(lines, "revoke "+author.String())
			case c.retired != 0:
				lines = append(lines, retired(replaced.HLC.Time().Add(c.retired)))
			}
			a.apply(n.policy(names, lines...))

			snap := a.snapshot()
			for path, v := range map[string]record.Version{"/replaced": replaced, "/last": last, "/twice": twice} {
				stays := c.stays && v == replaced
				if revoked, err := snap.Revoked(path, v); err != nil || revoked == stays {
					t.Errorf("%s: revoked is %t, %v", path, revoked, err)
				}
				if _, err := snap.VersionForFiles(path, v); (err == nil) != stays {
					t.Errorf("%s: a mirror reads it: %v", path, err)
				}
				if _, err := snap.Version(path, v); err == nil {
					t.Errorf("%s: anybody reads it", path)
				}
			}
			snap.Close()
			n.clock.advance(8 * day)
			a.wantHeld(c.stays, "/replaced", replaced)
			a.wantHeld(false, "/last", last)
		})
	}
}

// A host that may no longer read a path drops the entries of others, but keeps its own.
func TestMirrorReadsNoLapsedVersionWithoutTheReadRight(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	old := a.put("/x", "old")
	b.pull(a)
	b.put("/x", "new")
	a.pull(b)
	for _, step := range []struct {
		rule string
		want error
	}{{"a / r", nil}, {"a /other r", ErrNotFound}} {
		a.apply(n.policy(hosts, "* peer", "b / rw", step.rule))
		snap := a.snapshot()
		if _, err := snap.VersionForFiles("/x", old); !errors.Is(err, step.want) {
			t.Errorf("with %q the error is %v, want %v", step.rule, err, step.want)
		}
		snap.Close()
	}
}

func TestLapsedVersionWaitsForASuccessorThatHasNotArrived(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	old := b.put("/x", "old")
	meet(a, b, c)
	c.putLarge("/x", string(make([]byte, 2*record.ChunkSize)))
	a.pull(c)
	a.apply(n.policy(hosts, "* peer", "a / rw", "c / rw"))
	snap := a.snapshot()
	defer snap.Close()
	for reads, want := range map[bool]Outcome{true: OutcomePending, false: OutcomeWithdrawn} {
		if got, err := snap.Outcome("/x", old, reads); got != want || err != nil {
			t.Errorf("the outcome is %d, want %d; %v", got, want, err)
		}
	}
}

func TestOnlyNewVoidEntriesStartTheirWeek(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	first, second := b.put("/first", "1"), c.put("/second", "2")
	meet(a, b, c)
	for range 2 {
		a.apply(n.policy(hosts, "* peer", "a / rw", "c / rw"))
		a.wantHeld(true, "/first", first)
		n.clock.advance(4 * day)
	}
	a.wantHeld(false, "/first", first)
	a.apply(n.policy(hosts, "* peer", "a / rw"))
	n.clock.advance(6 * day)
	a.wantHeld(true, "/second", second)
	n.clock.advance(2 * day)
	a.wantHeld(false, "/second", second)
}
