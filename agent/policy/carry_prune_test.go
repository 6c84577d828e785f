package policy

import (
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func TestCarriedLinesMakeWayOnlyWhenRoomRunsShort(t *testing.T) {
	kinds := []carriedLine{{use: useCurrent}, {use: useSuperseded}, {use: useNone}, {use: useSuperseded, history: true}} // the oldest first
	type counts [4]int
	for _, c := range []struct {
		name       string
		padding    int
		need       demand
		have, want counts
	}{
		{name: "enough room", have: counts{10, 5000, 1000, 2000}, want: counts{10, 5000, 1000, 2000}},
		{name: "new history displaces old", need: demand{history: 30}, have: counts{10, 3000, 10, 1990}, want: counts{10, 3000, 10, 1970}},
		{name: "history first", need: demand{current: 100}, have: counts{10, 10, 7980, 1000}, want: counts{10, 10, 7980, 900}},
		{name: "then unused lines", have: counts{10, 10, 9000, 100}, want: counts{10, 10, 4980, 0}},
		{name: "the reserve costs no kept version", have: counts{5000, 5000}, want: counts{5000, 5000}},
		{name: "current values do", need: demand{current: 7}, have: counts{5000, 5000}, want: counts{5000, 4993}},
		{name: "too many current values", need: demand{current: 1}, have: counts{acl.MaxKeeps}},
		{name: "the size counts", padding: almostFull, have: counts{1, 1, 1, 1}, want: counts{1, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newKeeping(t, 0, c.padding)
			lines := carriedLines{}
			for kind, n := range c.have {
				for range n {
					l := kinds[kind]
					l.keep.Version = slot(len(lines)+1, kind)
					lines[l.keep] = &l
				}
			}
			var got counts
			for _, l := range lines.prune(&k.change, c.need) {
				got[l.keep.Version.Index]++
			}
			if warned := strings.Contains(k.said(), "warning"); got != c.want || warned != (c.want != c.have) {
				t.Errorf("%v lines stay, want %v; it says: %s", got, c.want, k.said())
			}
		})
	}
}

func TestPruningChangesNoPath(t *testing.T) {
	k := newKeeping(t, acl.MaxKeeps-10, 0)
	lines := carriedLines{}
	for _, keep := range singles(5, 1) {
		lines[keep] = &carriedLine{keep: keep, text: "keep " + keep.String(), history: keep.Version != slot(1, 0)}
	}
	// 2 deletes a value that was asked for, 3 is a live value, and 5 deletes mere history.
	k.void(slot(2, 0), &apiv1.VoidedVersion{})
	k.void(slot(1, 0), &apiv1.VoidedVersion{Superseded: true, HiddenBy: slot(2, 0).String()})
	k.void(slot(3, 0), &apiv1.VoidedVersion{})
	k.effect.Values.versions = append(k.effect.Values.versions, slot(3, 0))
	k.void(slot(5, 0), &apiv1.VoidedVersion{})
	k.void(slot(4, 0), &apiv1.VoidedVersion{Superseded: true, HiddenBy: slot(5, 0).String()})
	left := lines.prune(&k.change, lines.weigh(&k.effect))
	k.wantAdded(k.change.carried.add(k.change.text, left), singles(3, 1))
}

func TestOnlyACarriedLineIsPrunedIfItsPartsDoNotFit(t *testing.T) {
	k := newKeeping(t, acl.MaxKeeps-2, 0)
	keeps := []acl.Keep{wholeWrite(slot(1, 0)), wholeWrite(slot(2, 0))}
	text, err := acl.AddKeeps(k.change.text, keeps)
	k.must(err)
	k.must(k.change.replace(text))
	lines := surplusOf(keeps, []record.Version{slot(1, 0), slot(1, 1)})
	k.void(slot(1, 2), &apiv1.VoidedVersion{})
	going := map[record.Version]bool{slot(1, 2): true}
	if err := lines.splitOrPrune(&k.change, k.effect.voided.all, going); api.CodeOf(err) != api.CodeTooLarge {
		t.Fatalf("a line of the file: %v", err)
	}
	k.change.carried.keeps = keeps
	k.must(lines.splitOrPrune(&k.change, k.effect.voided.all, going))
	k.wantAdded(k.change.text, keeps[1:])
	if !strings.Contains(k.said(), "prunes 1 `keep` line") {
		t.Errorf("it says: %s", k.said())
	}
}
