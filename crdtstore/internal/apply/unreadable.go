package apply

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

const (
	lostAfter       = 5 * 60_000 // milliseconds for which a value may be unreadable before the alarm value-lost is raised
	unreadableNamed = 10         // paths that the alarm names
)

// unreadable is a version that is shown and has lost a chunk or its entry.
type unreadable struct {
	name  string // for the operator
	since int64  // agent time, Unix milliseconds
}

// noteUnreadable notes whether the slot that a path shows has lost a chunk or its entry.
func (l *Loop) noteUnreadable(key record.Tag, shown *view.Slot, since int64) {
	if shown == nil || !shown.Partial && shown.State != view.Lost || shown.Over(l.Clock.Milli()) {
		delete(l.unreadable, key)
		return
	}
	u, known := l.unreadable[key]
	if !known {
		u.since = since
	}
	if _, givenUp := l.Wants.GivenUp(key, shown.Version); givenUp && shown.State == view.Lost {
		u.since = 0 // nobody is left to wait for
	}
	u.name = nameOrUnknown(shown.Path)
	if shown.Kind == record.KindDelete {
		u.name += " (a delete: the path stays deleted here, but hosts that have not got the delete still show the value)"
	}
	l.unreadable[key] = u
}

// alarmLost raises or ends the alarm about values that have been unreadable since an agent time, or longer.
func (l *Loop) alarmLost(since int64) {
	var names []string
	for _, u := range l.unreadable {
		if u.since <= since {
			names = append(names, u.name)
		}
	}
	message := ""
	if len(names) > 0 {
		slices.Sort(names)
		message = fmt.Sprintf("%d values cannot be read: they are damaged or missing here, and no agent has sent them: %s",
			len(names), strings.Join(names[:min(len(names), unreadableNamed)], ", "))
	}
	if len(names) > unreadableNamed {
		message += " and others"
	}
	if message != l.lostAlarm {
		l.lostAlarm = message
		l.Alarm(alarmcode.ValueLost, message)
	}
}
