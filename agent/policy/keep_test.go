package policy

import (
	"slices"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// slot returns a version of the write with this number. Higher numbers are newer.
func slot(write, index int) record.Version {
	return record.Version{HLC: record.HLC(write), Index: uint16(index)}
}

// singles returns lines for the writes from one number down to another, which have one version each.
func singles(from, to int) (keeps []acl.Keep) {
	for n := from; n >= to; n-- {
		keeps = append(keeps, acl.Keep{Version: slot(n, 0)})
	}
	return keeps
}

// keeping is a change whose effect a test makes up.
type keeping struct {
	t      *testing.T
	change change
	effect effect
}

// newKeeping starts from a text with so many keep lines, and a comment of so many bytes.
func newKeeping(t *testing.T, lines, padding int) *keeping {
	k := &keeping{t: t}
	k.change.Report = &Report{}
	text, err := acl.AddKeeps([]byte(strings.Repeat("#234567\n", padding/8)), singles(1<<20+lines, 1<<20+1))
	k.must(err)
	k.must(k.change.replace(text))
	k.change.now = &inforce.Policy{All: k.change.next}
	return k
}

func (k *keeping) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// said returns the findings so far.
func (k *keeping) said() string { return describe(k.change.Findings) }

func (k *keeping) void(v record.Version, facts *apiv1.VoidedVersion) {
	facts.Version = v.String()
	k.must(k.effect.voided.add(facts))
}

func (k *keeping) wantAdded(text []byte, want []acl.Keep) {
	k.t.Helper()
	file, err := acl.Parse(text)
	k.must(err)
	if got := k.change.now.All.Lacks(file).Keeps; !slices.Equal(got, want) {
		k.t.Errorf("added %d lines, want %d:\n%s\n%s", len(got), len(want), got[:min(len(got), 5)], want[:min(len(want), 5)])
	}
}

const almostFull = acl.MaxText - spareText - 300 // bytes that leave room for three lines

func TestKeepAllAtTheLimit(t *testing.T) {
	for _, c := range []struct {
		name                string
		lines, padding      int
		current, superseded int
		leftOut             int // of the superseded versions
		refused             bool
	}{
		{name: "all fit", current: 3, superseded: 10},
		{name: "half of the free room", current: 2, superseded: 6000, leftOut: 1001},
		{name: "only the current ones fit", current: acl.MaxKeeps, superseded: 2, leftOut: 2},
		{name: "earlier lines count", lines: 1, current: acl.MaxKeeps, refused: true},
		{name: "the size counts", padding: almostFull, current: 1, superseded: 3, leftOut: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newKeeping(t, c.lines, c.padding)
			for n := 1; n <= c.current+c.superseded; n++ { // the current versions are the oldest
				k.void(slot(n, 0), &apiv1.VoidedVersion{Superseded: n > c.current})
			}
			text, err := keepVoided(&k.change, &k.effect)
			if c.refused {
				if api.CodeOf(err) != api.CodeTooLarge || !strings.Contains(api.ErrorOf(err).Hint, wayPrune) {
					t.Fatalf("got %v, want a refusal that says how to make room", err)
				}
				return
			}
			k.must(err)
			k.wantAdded(text, slices.Concat(singles(c.current, 1), singles(c.current+c.superseded, c.current+c.leftOut+1)))
			if warned := strings.Contains(k.said(), "leaves out the oldest"); warned != (c.leftOut > 0) {
				t.Errorf("%d versions are left out, and it says: %s", c.leftOut, k.said())
			}
		})
	}
}

func TestHistoryAtTheLimit(t *testing.T) {
	for _, c := range []struct {
		name              string
		lines, padding    int
		deploys, renewals int // the renewals are newer
		want              []acl.Keep
	}{
		{name: "all fit", deploys: 500, want: singles(500, 1)},
		{name: "the newest", deploys: 600, want: singles(600, 101)},
		{name: "up to the ceiling", lines: 1998, deploys: 5, want: singles(5, 4)},
		{name: "above the ceiling", lines: 2001, deploys: 5},
		{name: "the size counts", padding: almostFull, deploys: 5, want: singles(5, 3)},
		{name: "renewals displace no deploy", deploys: 2, renewals: 598, want: slices.Concat(singles(2, 1), singles(600, 103))},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newKeeping(t, c.lines, c.padding)
			for n := 1; n <= c.deploys+c.renewals; n++ {
				k.void(slot(n, 0), &apiv1.VoidedVersion{Superseded: true, Renewed: n > c.deploys})
			}
			k.must(keepHistory(&k.change, &k.effect))
			k.wantAdded(k.change.text, c.want)
			if warned := strings.Contains(k.said(), "left out"); warned != (len(c.want) < c.deploys+c.renewals) {
				t.Errorf("it says: %s", k.said())
			}
		})
	}
}

func TestKeepTakesWholeWritesWithWhatHidesThem(t *testing.T) {
	exactly := []acl.Keep{{Version: slot(1, 3)}, {Version: slot(1, 2)}, {Version: slot(1, 1)}}
	for _, c := range []struct {
		name    string
		live    int
		partial bool
		options lossOptions
		want    []acl.Keep
	}{
		{name: "whole", live: 3, want: []acl.Keep{{Version: slot(3, 0)}, wholeWrite(slot(2, 0)), wholeWrite(slot(1, 0))}},
		{name: "a part of the write is void", live: 3, partial: true, want: exactly},
		{name: "a loss is asked for", live: 3, options: lossOptions{backdated: true}, want: exactly},
		{name: "single lines are fewer", live: 2, want: exactly[1:]},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newKeeping(t, 0, 0)
			for i := c.live; i > 0; i-- {
				k.void(slot(1, i), &apiv1.VoidedVersion{WriteCounts: !c.partial})
				k.effect.Values.versions = append(k.effect.Values.versions, slot(1, i))
			}
			// Each write deletes a value of the one before.
			k.void(slot(1, 0), &apiv1.VoidedVersion{WriteCounts: !c.partial, Superseded: true, HiddenBy: slot(2, 0).String()})
			k.void(slot(2, 0), &apiv1.VoidedVersion{WriteCounts: true})
			k.void(slot(2, 1), &apiv1.VoidedVersion{WriteCounts: true, Superseded: true, HiddenBy: slot(3, 0).String()})
			k.void(slot(3, 0), &apiv1.VoidedVersion{WriteCounts: true})
			text, err := c.options.keepLost(&k.change, &k.effect)
			k.must(err)
			k.wantAdded(text, c.want)
		})
	}
}
