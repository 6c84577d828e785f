package mirror

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A command refuses a state of the directory, not a path: it cannot say which file is at fault. So the journal names a refusal by
// a digest of all versions in that state, and of the commands. Any change of the source or of the commands leads to another state,
// which is tried at once. A restart does not.

// digest is a hash of a set of versions, whatever their order.
type digest [sha256.Size]byte

// toggle adds a version to the set, or takes it out again.
func (d *digest) toggle(path string, v record.Version) {
	sum := sha256.Sum256([]byte(path + "\x00" + v.String()))
	subtle.XORBytes(d[:], d[:], sum[:])
}

// digestState names the state that the directory has after these writes and removals.
func (sp *stepper) digestState(items []plan.Item) string {
	s := sp.s
	d := digest(sha256.Sum256(fmt.Appendf(nil, "%q %q", s.m.o.Check, s.m.o.Trial)))
	next := make(map[string]bool, len(items))
	for _, i := range items {
		next[i.Path] = true
		if i.HasDesired {
			d.toggle(i.Path, i.Desired.Version)
		}
	}
	s.j.EachBase(func(path string, b plan.Base) {
		if !next[path] {
			d.toggle(path, b.Version)
		}
	})
	return hex.EncodeToString(d[:])
}

// digestChange names a change; it is empty for none.
func (sp *stepper) digestChange(items []plan.Item) string {
	if len(items) == 0 {
		return ""
	}
	var d digest
	for _, i := range items {
		d.toggle(i.Path, nextVersion(i))
	}
	return hex.EncodeToString(d[:])
}

// recordedRefusal returns the refusal of the state that a step leads to; false if there is none.
func (sp *stepper) recordedRefusal(st step) (journal.Refusal, bool) {
	all := sp.s.j.Summary().Refusals
	if !all.Any() || len(st.items) == 0 {
		return journal.Refusal{}, false
	}
	state := sp.digestState(st.items)
	if all.Whole.State == state {
		return all.Whole, true
	}
	return all.Part, all.Part.State == state
}

// refusalOf returns why a step is not to be taken in this pass; empty if it may be.
func (sp *stepper) refusalOf(st step) string {
	r, refused := sp.recordedRefusal(st)
	if !refused || r.Retry && sp.retry && !sp.refusedNow[r.State] {
		return ""
	}
	return r.Why
}

// newRefusal returns a refusal of the step that is under way. After a crash that is the state which the directory has.
func (sp *stepper) newRefusal(why string) journal.Refusal {
	return journal.Refusal{State: sp.digestState(sp.step.items), Change: sp.step.change, Why: why, Retry: true}
}

// refuse records that the step under way was refused, in one line with n.
func (sp *stepper) refuse(r journal.Refusal, n journal.Record) error {
	before := sp.s.j.Summary().Refusals
	all := before
	if sp.step.whole {
		all.Whole = r
	} else {
		all.Part = r
	}
	sp.refused, sp.refusedNow[r.State] = r.Why, true
	if all == before && !n.Back {
		return nil
	}
	n.Refused = &all
	return sp.s.j.Append(n)
}

// clearRefusals forgets what was refused.
func (sp *stepper) clearRefusals() error {
	if !sp.s.j.Summary().Refusals.Any() {
		return nil
	}
	return sp.s.j.Append(journal.Record{Refused: &journal.Refusals{}})
}

// commandOutput is what a command printed when it refused a change. It may contain secrets, so it is kept apart from the reason,
// and in memory only: reasons appear in logs, alarms and the journal, and are sent to other hosts.
type commandOutput struct {
	why, text string
	at        time.Time
}

// outputKept is how long an output is shown when the change is gone: a rollout takes it back before anybody can look.
const outputKept = time.Hour

// output returns what the command printed that refused a change, and why it did if that change is gone; empty if none was refused
// lately.
func (sp *stepper) output() string {
	last := sp.s.m.lastOutput
	for _, why := range sp.s.failing {
		if why == last.why {
			return last.text
		}
	}
	if last.why == "" || time.Since(last.at) > outputKept {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("at %s a change was refused: %s\n%s", last.at.Format(time.TimeOnly), last.why, last.text))
}

// tail returns the end of a command's output as valid text for Status.
func tail(output []byte) string {
	const most = 1000
	return strings.TrimSpace(strings.ToValidUTF8(string(output[max(0, len(output)-most):]), "?"))
}
