package crdtstore

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"syncagent/crdtstore/internal/audit"
	"syncagent/crdtstore/internal/schema"
)

// ErrIncomplete means that a backup, or the store that was restored from it, lacks values that the agent showed, for another reason
// than expiry or the right to read. Everything else is there: the backup is written, or the store is in place.
var ErrIncomplete = errors.New("values that the agent showed are left out")

// ErrWouldDrop means that a restore was not made, because the new store would not keep values that the backup holds.
var ErrWouldDrop = errors.New("this host would drop values that the backup holds")

// Omission is a value that the agent showed when it made a backup, and that a restore does not show.
type Omission struct {
	Path   string // empty if the backup does not tell it
	Reason OmissionReason
	Older  bool   // an older value of the path is shown in its place
	Beside string // without a path: another path of the same write, if one is known
	Count  int64  // without either: how many values this stands for
}

// OmissionReason says why a value is left out.
type OmissionReason string

// The reasons. Only the first two are expected of a sound backup.
const (
	OmittedExpired    OmissionReason = "expired"
	OmittedUnreadable OmissionReason = "unreadable"
	OmittedDamaged    OmissionReason = "damaged"
	OmittedAbsent     OmissionReason = "absent"
	OmittedNotAllowed OmissionReason = "not_allowed"
	OmittedNotDue     OmissionReason = "not_due"
	OmittedNotTaken   OmissionReason = "not_taken"
)

var omissionTexts = map[OmissionReason]string{
	OmittedExpired:    "it has expired since the backup was made",
	OmittedUnreadable: "this host may not read it",
	OmittedDamaged:    "it was damaged on the host that made the backup",
	OmittedAbsent:     "the agent showed it, but it is not in the backup",
	OmittedNotAllowed: "the policy in force here does not allow its author to write it",
	OmittedNotDue:     "it is dated ahead of this host's clock, and appears when the clock has reached that time",
	OmittedNotTaken:   "it is in the backup, but the store does not show it; please report this bug",
}

// Expected reports whether the value is left out by expiry or the right to read, and not by a fault.
func (o Omission) Expected() bool { return o.Reason == OmittedExpired || o.Reason == OmittedUnreadable }

// Dropped reports whether the backup holds the value, and the restored store does not keep it.
func (o Omission) Dropped() bool {
	return o.Reason == OmittedUnreadable || o.Reason == OmittedNotAllowed || o.Reason == OmittedNotTaken
}

// Name returns the path, or what is known of it.
func (o Omission) Name() string {
	switch {
	case o.Path != "":
		return o.Path
	case o.Beside != "":
		return "a value that was written together with " + o.Beside
	case o.Count > 1:
		return fmt.Sprintf("each of %d values whose paths are not known", o.Count)
	}
	return "a value whose path is not known"
}

// Why returns the reason in words.
func (o Omission) Why() string {
	if o.Older {
		return omissionTexts[o.Reason] + "; an older value takes its place"
	}
	return omissionTexts[o.Reason]
}

// namedInError is how many omissions an error names.
const namedInError = 10

// Incomplete returns an error that wraps ErrIncomplete and names the first omissions that are not expected, or nil if there are none.
func Incomplete(all []Omission) error {
	var named []string
	faults := 0
	for _, o := range all {
		if o.Expected() {
			continue
		}
		faults++
		if faults <= namedInError {
			named = append(named, fmt.Sprintf("%s (%s)", o.Name(), o.Why()))
		}
	}
	if faults == 0 {
		return nil
	}
	if faults > namedInError {
		named = append(named, fmt.Sprintf("and %d more", faults-namedInError))
	}
	return fmt.Errorf("%w: %s", ErrIncomplete, strings.Join(named, ", "))
}

// absent returns what a backup of an earlier release lacks without saying so.
func absent(v audit.View, head BackupHead) (out []Omission) {
	if v.Proven {
		return nil
	}
	unexplained := head.Entries - v.Visible
	if head.Missing > 0 && unexplained <= 0 && len(v.Gaps) == 0 {
		return nil // it has more than was shown: the last chunk of a value arrived while the backup was written
	}
	for _, g := range v.Gaps {
		out = append(out, Omission{Path: g.Path, Reason: OmittedAbsent, Older: g.Older, Beside: g.Beside})
		if !g.Older {
			unexplained--
		}
	}
	if unexplained > 0 || len(out) == 0 {
		out = append(out, Omission{Reason: OmittedAbsent, Count: max(unexplained, 1)})
	}
	return out
}

func expired(v *audit.Value, now int64) bool { return v.Expires != 0 && int64(v.Expires) <= now }

// omittedByAll returns the values that no restore shows at this time.
func omittedByAll(shown audit.View, now time.Time) (out []Omission) {
	for _, v := range shown.Values {
		switch {
		case v.Visible && expired(v, now.UnixMilli()):
			out = append(out, Omission{Path: v.Path, Reason: OmittedExpired})
		case v.Visible && v.Damaged:
			out = append(out, Omission{Path: v.Path, Reason: OmittedDamaged})
		}
	}
	return out
}

// omitted compares a restored store with what the maker of the backup showed. A newer version is no omission: it has become due
// since, or its write waited only for a value that this host may not read.
func (n *Snapshot) omitted(shown audit.View) (out []Omission, err error) {
	for _, v := range shown.Values {
		version, visible, err := n.Shown(v.Path)
		if err != nil {
			return nil, err
		}
		order := version.Compare(v.Version())
		if order > 0 || order == 0 && visible || !v.Visible && !visible {
			continue
		}
		reason, err := n.whyOmitted(v)
		if err != nil {
			return nil, err
		}
		out = append(out, Omission{Path: v.Path, Reason: reason, Older: visible})
	}
	return out, nil
}

func (n *Snapshot) whyOmitted(v *audit.Value) (OmissionReason, error) {
	tags := n.s.network.Tags(v.Path)
	slot, err := schema.ReadSlot(n.view, tags[len(tags)-1], v.Version())
	switch {
	case err != nil:
		return "", err
	case v.Visible && expired(v, n.now):
		return OmittedExpired, nil
	case !n.policy.MayRead(n.s.self, tags):
		return OmittedUnreadable, nil
	case slot != nil && !n.may(slot):
		return OmittedNotAllowed, nil
	case !n.rules().Due(v.Version()):
		return OmittedNotDue, nil
	case v.Damaged:
		return OmittedDamaged, nil
	}
	return OmittedNotTaken, nil
}
