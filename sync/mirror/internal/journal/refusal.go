package journal

import "syncagent/internal/progress"

// A change that is not in place has no files that could carry its verdict. So the journal keeps one verdict on the last such change, and
// the states that the mirror must not load again. All of that ends when the directory reaches the state of the source.

// Refusal says that a command refused a state of the directory.
type Refusal struct {
	State  string `json:"state"`            // digest of that state
	Change string `json:"change,omitempty"` // digest of the change that led to it, which has had its turn
	Why    string `json:"why"`
	Retry  bool   `json:"retry,omitempty"` // the cause may lie outside the files

	// With these digests the refusal moves to the next state if only values with a TTL have come or gone.
	Commands string `json:"commands,omitempty"`
	MadeOf   string `json:"made_of,omitempty"` // of the values in the text of a template

	Kind progress.FailureKind `json:"grounds,omitempty"`
}

// Verdict returns the verdict on the change that led to the state.
func (r Refusal) Verdict() progress.Verdict {
	return progress.Verdict{Result: progress.ResultRefused, Failure: r.Kind, Why: r.Why}
}

// Attempt is the last change that was tried in waves. It is recorded before its files move, since it may take the service down.
type Attempt struct {
	Change string               `json:"change"`         // as in Refusal
	Down   progress.FailureKind `json:"down,omitempty"` // why the service did not work before it; zero: it did
	Last   bool                 `json:"last,omitempty"` // no other step has been on trial since
}

func (a Attempt) verdict() progress.Verdict {
	return progress.Verdict{Result: progress.ResultOpen, Failure: a.Down}
}

// absent is the part of a Summary about steps whose files are not in place. A record has all of it.
type absent struct {
	Refused     Refusal          `json:"whole,omitzero"` // of the state of the source
	RefusedPart Refusal          `json:"part,omitzero"`  // of a step on top of the last good state
	Attempt     Attempt          `json:"attempt,omitzero"`
	Verdict     progress.Verdict `json:"verdict,omitzero"` // on the last change that has had its turn: open or refused; zero: it is in place
}

// Refuses reports whether any state is refused.
func (a absent) Refuses() bool { return a.Refused != Refusal{} || a.RefusedPart != Refusal{} }

// withVerdict gives the record of an earlier release the verdict that it lacks.
func (a absent) withVerdict() absent {
	switch {
	case a.Verdict.Result != progress.ResultUnknown:
	case a.Attempt.Change != "" && a.Attempt.Change != a.Refused.Change:
		a.Verdict = a.Attempt.verdict()
	case a.Refused.Change != "":
		a.Verdict = a.Refused.Verdict()
	}
	return a
}

// Try records an attempt, and opens its verdict. A refused change stays so while it is tried again.
func (j *Journal) Try(a Attempt) error {
	next := j.Summary().absent
	next.Attempt = a
	if a.Change != next.Refused.Change || next.Verdict.Result != progress.ResultRefused {
		next.Verdict = a.verdict()
	}
	return j.setAbsent(next, Record{})
}

// TryOther records that a step goes on trial which is not the attempt.
func (j *Journal) TryOther() error {
	next := j.Summary().absent
	next.Attempt.Last = false
	return j.setAbsent(next, Record{})
}

// Refuse records that the state of the source is refused, in one line with n. It also moves a refusal to another state or change.
func (j *Journal) Refuse(r Refusal, n Record) error {
	next := j.Summary().absent
	if r.Change != "" { // else a rollout or the like was refused, which has had no turn
		next.Verdict = r.Verdict()
		if next.Attempt.Change != "" {
			next.Attempt.Change = r.Change
		}
	}
	next.Refused = r
	return j.setAbsent(next, n)
}

// RefusePart is Refuse for a step on top of the last good state.
func (j *Journal) RefusePart(r Refusal, n Record) error {
	next := j.Summary().absent
	next.RefusedPart = r
	return j.setAbsent(next, n)
}

// Reopen withdraws the refusal of the source's state, in one line with n. The change gets another try.
func (j *Journal) Reopen(n Record) error {
	next := j.Summary().absent
	next.Refused = Refusal{}
	if next.Verdict.Result == progress.ResultRefused {
		next.Verdict = next.Attempt.verdict()
	}
	return j.setAbsent(next, n)
}

// ForgetRefusals ends all that this file records, in one line with n.
func (j *Journal) ForgetRefusals(n Record) error { return j.setAbsent(absent{}, n) }

// setAbsent writes nothing if neither next nor the record is news. That may have a Stop, or begin a rollback.
func (j *Journal) setAbsent(next absent, n Record) error {
	if next == j.Summary().absent && n.Stop == nil && !n.Back {
		return nil
	}
	n.Refused = &next
	return j.Append(n)
}
