package apply

import (
	"errors"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/internal/alarmcode"
)

// The handovers that an agent has followed have no rows of their own: they are in the stored policies. A policy with a rival handover is
// never stored, so the next start arrives at the same keys.

const maxNamedKeys = 10 // in an alarm

// Admins returns the keys whose policies count.
func (l *Loop) Admins() acl.Admins { return *l.trusted.Load() }

func (l *Loop) publishAdmins() {
	admins := l.admins
	l.trusted.Store(&admins)
}

// Accept is admins.Accept, and raises the alarm about rival handovers. Errors wrap ErrPolicy.
func (l *Loop) Accept(admins acl.Admins, p *acl.Signed) (acl.Admins, error) {
	next, err := admins.Accept(p)
	if errors.Is(err, acl.ErrRival) {
		l.Alarm(alarmcode.RivalHandover, fmt.Sprintf("%v; this host keeps trusting %s", err, acl.JoinKeys(admins.Keys(), ", ")))
	}
	if err != nil {
		return admins, fmt.Errorf("%w: %w", ErrPolicy, err)
	}
	return next, nil
}

// loadAdmins follows the handovers in the stored texts.
func (l *Loop) loadAdmins(v disk.View) error {
	var chains [][]acl.Handover
	err := v.Scan([]byte{'p'}, nil, false, func(_, text []byte) (bool, error) {
		chains = append(chains, acl.Handovers(text))
		return true, nil
	})
	l.admins = l.Pins.FollowAll(chains)
	l.publishAdmins()
	return err
}

// followAdmins follows the handovers in a new text. From then on the texts of replaced keys do not count, whatever their serial. Their
// rows stay, so that an admin can look at them. If the new text does not count, it refuses the task.
func (t *Turn) followAdmins(p *acl.Signed) (counts bool, err error) {
	l := t.loop
	next, err := l.Accept(l.admins, p) // the caller has checked it, but another handover may have come between
	if err != nil {
		return false, t.Refuse(err)
	}
	if len(next.Followed()) > len(l.admins.Followed()) {
		l.admins = next
		l.Log.Info("the network was handed over", "admins", acl.JoinKeys(next.Keys(), ","))
		err = l.loadTexts(t.view) // a key may return, and its texts with it, as they would at the next start
	}
	return err == nil, err
}

// reportLostRevocations raises an alarm while the text in force lets keys in that a text of a replaced admin key had put out, or lacks
// versions that it had kept. That text was made elsewhere, so no command has listed its lines. Only an admin can tell whether they are
// a thief's: a stolen key signs its own handover, too.
func (l *Loop) reportLostRevocations(in *acl.Signed) {
	if in == nil {
		return
	}
	alarm := ""
	for _, fork := range acl.VoidForks(in, l.texts, l.voidTexts) {
		if lost := l.lostLines(in, fork); lost != "" {
			alarm = fmt.Sprintf("serial %d with hash %x, whose admin key was replaced, had %s", fork.Serial, fork.Hash[:6], lost)
			break
		}
	}
	if alarm != l.voidAlarm {
		l.voidAlarm = alarm
		l.Alarm(alarmcode.RevocationLost, alarm)
	}
}

// lostLines says what a void text did that the one in force does not. It is empty if there is nothing.
func (l *Loop) lostLines(in, void *acl.Signed) string {
	if keys := in.File.Readmits(void.File, l.Clock.Time()); len(keys) > 0 {
		return "revoked or retired " + acl.JoinKeys(keys[:min(len(keys), maxNamedKeys)], ", ")
	}
	if len(in.LacksOfFork(void, slices.Concat(l.texts, l.voidTexts)).Keeps) > 0 {
		return "kept versions that are void now"
	}
	return ""
}
