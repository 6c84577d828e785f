package policy

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
)

// A change of rights keeps current values if the admin says --keep, and the history unless the admin has asked for a loss.

const (
	// spareText is the room, in bytes, that keep lines leave in a policy for later changes.
	spareText = 16 << 10
	// historyLines bounds the keep lines that one change adds for the history.
	historyLines = 500
	// historyCeiling is the number of keep lines at which a policy gets no more for the history. The rest is for current values.
	historyCeiling = 2000
)

// keepRoom counts the keep lines that a text has, and those that it can still take.
type keepRoom struct {
	used, free int
	size       int // of the text, in bytes
}

func roomIn(text []byte, parsed *acl.File) keepRoom { return roomWith(len(parsed.Keeps), len(text)) }

func roomWith(used, size int) keepRoom {
	line := len("keep     \r\n") + len(acl.Keep{}.String())
	return keepRoom{used: used, size: size, free: max(0, min(acl.MaxKeeps-used, (acl.MaxText-spareText-size)/line))}
}

// routine reports whether the admin has asked for no loss, and distrusts no key. Without a policy in force, the admin keys were just replaced.
func (o lossOptions) routine(p *change) bool {
	if o.drop || o.backdated || o.revokes != "" || p.goesBack() || p.now == nil {
		return false
	}
	return !p.revokesMore()
}

// keepLost adds keep lines for the values and deletes that would be lost.
func (o lossOptions) keepLost(p *change, e *effect) ([]byte, error) {
	versions := slices.Concat(e.Values.versions, e.Undeleted.versions)
	if len(versions) == 0 {
		return nil, nil
	}
	p.rescued = slices.Concat(e.Values.lines("--drop cannot be combined with --keep, so it would also lose %s", "live value"),
		e.Undeleted.lines("--drop would also bring back %s", "deleted value"))
	room := roomIn(p.text, p.next)
	keeps := o.linesForLost(p, e)
	text, err := acl.AddKeeps(p.text, keeps)
	switch {
	case err != nil: // the text is valid, so only its limits can refuse the lines
		return nil, room.refuse("nothing is changed", len(keeps), wayRewrite, "accept the loss with --drop, and without --keep")
	case e.Undeleted.Count > 0:
		p.note("kept %s and %s", api.Counted(e.Values.Count, "value"), api.Counted(e.Undeleted.Count, "delete"))
	default:
		p.note("kept %s", api.Counted(e.Values.Count, "value"))
	}
	return surplusOf(keeps, versions).mark(text)
}

// linesForLost returns the lines that keepLost adds.
func (o lossOptions) linesForLost(p *change, e *effect) []acl.Keep {
	versions := slices.Concat(e.Values.versions, e.Undeleted.versions)
	keeps := e.voided.covering(versions)
	// Whole writes include superseded versions, which the admin may want void, and which may need more lines than they save.
	exact := !o.routine(p) && len(versions) <= roomIn(p.text, p.next).free
	if exact || len(keeps) > len(versions) {
		keeps = nil
		for _, v := range versions {
			keeps = append(keeps, acl.Keep{Version: v})
		}
	}
	return keeps
}

// keepHistory adds keep lines for the versions that would still become void, so that `restore` can undo a deploy. The current values
// must be settled: then these lines change no path, and the effect stays true.
func keepHistory(p *change, e *effect) error {
	lines := e.voided.newestFirst()
	room := roomIn(p.text, p.next)
	fit := max(0, min(len(lines), historyLines, historyCeiling+p.carried.exempt-room.used, room.free))
	if left := keptBy(lines[fit:]).count(); left > 0 {
		p.warn("the policy has no room for all of the history: %s left out, which `syncagent restore` cannot bring back",
			api.Counted(left, "older version"))
	}
	if fit == 0 {
		return nil
	}
	kept := keptBy(lines[:fit])
	text, err := acl.AddKeeps(p.text, kept.keeps)
	if err != nil {
		return err
	}
	text, err = surplusOf(kept.keeps, nil).mark(text)
	if err != nil {
		return err
	}
	p.note("kept %s for the history", api.Counted(kept.count(), "version"))
	return p.replace(text)
}

// Ways out of a policy without room.
const (
	wayRewrite = "first write the values and deletes again with a key that keeps its rights, by `put` or `batch`; `import` skips unchanged values"
	wayPrune   = "first remove the `keep` lines that are no longer needed, on a host that has seen all writes:\n" +
		"    syncagent acl show | grep -v '^keep ' > pruned.txt\n" +
		"    syncagent acl apply pruned.txt --keep"
)

// refuse returns the error for keep lines that do not fit.
func (r keepRoom) refuse(outcome string, needed int, ways ...string) error {
	if r.used > 0 && needed <= acl.MaxKeeps {
		ways = slices.Insert(ways, 0, wayPrune)
	}
	return r.refuseBy(outcome, needed, ways...)
}

// refuseBy is refuse with only these ways out.
func (r keepRoom) refuseBy(outcome string, needed int, ways ...string) error {
	message := fmt.Sprintf("%s: this needs %s, and the policy has room for %d", outcome, api.Counted(needed, "`keep` line"), r.free)
	return refusal(ErrNoRoom, api.CodeTooLarge, message, "choose one of these ways:\n  "+strings.Join(ways, "\n  "))
}
