// Package alarm has the list of what is wrong with an agent, and looks for what no other part of the agent notices: a disk
// that hangs, a clock that is off, peers with another policy, and replication that makes no progress.
//
// Raise puts an alarm on the list, and Clear takes it off. An alarm that is raised again keeps its time and is not logged
// again, so a part may raise it at each look. Package internal/alarmcode has the table of all codes.
//
// All methods of Alarms are safe for concurrent use, and none of them waits for the disk or the network. The list holds
// 1000 alarms at most. Messages go to logs, to other hosts and to support: never put a value or a command into one.
package alarm

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
)

// Alarm is something that an operator must look at.
type Alarm struct {
	Code    string // stable, such as "disk-full"
	Subject string // which one of several, such as a mirror's name; may be empty
	Since   time.Time
	Message string
	Hint    string

	Cause    string        // which one of several, see package alarmcode; may be empty
	Reason   holdup.Reason // the fields of the failure or the wait that Message names; may be zero
	Deadline time.Time     // see apiv1.Alarm; may be zero

	// Name and Position identify a registration; see apiv1.Alarm. NameMirrors fills them in for mirrors.
	Name, Position string
}

// maxAlarms bounds the list. Codes are few; a subject that runs wild must not fill the memory.
const maxAlarms = 1000

// Alarms is the one list of what is wrong now. It is safe for concurrent use; the zero value without a logger is not
// ready, use New.
type Alarms struct {
	log *slog.Logger
	now func() time.Time

	mu     sync.Mutex
	active map[alarmKey]Alarm
}

// alarmKey has the name because two registrations may have the same path.
type alarmKey struct{ code, subject, name string }

func (a Alarm) key() alarmKey { return alarmKey{a.Code, a.Subject, a.Name} }

// New returns an empty list that logs what is raised and cleared.
func New(log *slog.Logger) *Alarms {
	return &Alarms{log: log, now: time.Now, active: map[alarmKey]Alarm{}}
}

// Raise puts an alarm on the list. One that is there already keeps its time and takes the new message; only a new one
// is logged.
func (a *Alarms) Raise(code, subject, message string) { a.RaiseFor("", code, subject, message) }

// RaiseFor is Raise with the advice for one of the alarm's causes, see package alarmcode.
func (a *Alarms) RaiseFor(why, code, subject, message string) {
	a.Put(Alarm{Code: code, Subject: subject, Message: message, Cause: why})
}

// Put is Raise for an alarm with further fields. It sets Since and Hint.
func (a *Alarms) Put(alarm Alarm) {
	alarm.Hint = alarmcode.Hint(alarm.Code, alarm.Cause)
	a.mu.Lock()
	key := alarm.key()
	old, known := a.active[key]
	full := !known && len(a.active) >= maxAlarms
	if !full {
		alarm.Since = a.now()
		if known {
			alarm.Since = old.Since
		}
		a.active[key] = alarm
	}
	a.mu.Unlock()
	if !known && !full {
		a.log.Warn("alarm raised", "code", alarm.Code, "subject", alarm.Subject, "message", alarm.Message, "hint", alarm.Hint)
	}
}

// Clear takes an alarm off the list, if it is there.
func (a *Alarms) Clear(code, subject string) { a.remove(alarmKey{code: code, subject: subject}) }

func (a *Alarms) remove(key alarmKey) {
	a.mu.Lock()
	_, known := a.active[key]
	delete(a.active, key)
	a.mu.Unlock()
	if known {
		a.log.Info("alarm cleared", "code", key.code, "subject", key.subject)
	}
}

// Set raises an alarm, or clears it when message is empty. It is the form that the parts of an agent are given.
func (a *Alarms) Set(code, message string) { a.SetFor(code, "", message) }

// SetFor is Set for one of several subjects.
func (a *Alarms) SetFor(code, subject, message string) {
	if message == "" {
		a.Clear(code, subject)
		return
	}
	a.Raise(code, subject, message)
}

// Replace makes the alarms of a code those of now, which has a message for each subject.
func (a *Alarms) Replace(code string, now map[string]string) {
	alarms := make(map[string]Alarm, len(now))
	for subject, message := range now {
		alarms[subject] = Alarm{Message: message}
	}
	a.ReplaceWith(code, alarms)
}

// ReplaceWith is Replace for alarms with further fields. It sets their codes and subjects.
func (a *Alarms) ReplaceWith(code string, now map[string]Alarm) {
	var list []Alarm
	for subject, alarm := range now {
		alarm.Subject = subject
		list = append(list, alarm)
	}
	a.ReplaceAll(code, list)
}

// ReplaceAll is ReplaceWith for alarms that have their subjects.
func (a *Alarms) ReplaceAll(code string, now []Alarm) {
	byKey := make(map[alarmKey]Alarm, len(now))
	for _, alarm := range now {
		alarm.Code = code
		byKey[alarm.key()] = alarm
	}
	for _, old := range a.List() {
		if _, still := byKey[old.key()]; old.Code == code && !still {
			a.remove(old.key())
		}
	}
	for _, alarm := range byKey {
		a.Put(alarm)
	}
}

// SetClosed reports why the part that needs a setting is off; nil: it is on.
func (a *Alarms) SetClosed(key string, err error) {
	if err == nil {
		a.Clear(alarmcode.PartClosed, key)
		return
	}
	a.Raise(alarmcode.PartClosed, key, strings.TrimPrefix(err.Error(), key+": ")) // the subject says it
}

// List returns the active alarms, the oldest first.
func (a *Alarms) List() []Alarm {
	a.mu.Lock()
	list := slices.AppendSeq(make([]Alarm, 0, len(a.active)), maps.Values(a.active))
	a.mu.Unlock()
	slices.SortFunc(list, func(x, y Alarm) int {
		return cmp.Or(x.Since.Compare(y.Since), cmp.Compare(x.Code, y.Code), cmp.Compare(x.Subject, y.Subject), cmp.Compare(x.Name, y.Name))
	})
	return list
}

// Passing returns an alarm that is found out when somebody asks, and that is too short-lived for the list and the log.
func Passing(code, subject, message string, since time.Time) *apiv1.Alarm {
	return &apiv1.Alarm{Code: code, Subject: subject, Since: timestamppb.New(since), Message: message, Hint: alarmcode.Of(code).Hint}
}

// Messages returns the active alarms as the API has them, the oldest first.
func (a *Alarms) Messages() []*apiv1.Alarm {
	var list []*apiv1.Alarm
	for _, x := range a.List() {
		m := &apiv1.Alarm{
			Code: x.Code, Subject: x.Subject, Since: timestamppb.New(x.Since), Message: x.Message, Hint: x.Hint,
			Cause: x.Cause, Reason: reasons.Message(x.Reason), Name: x.Name, Position: x.Position,
		}
		if !x.Deadline.IsZero() {
			m.Deadline = timestamppb.New(x.Deadline)
		}
		list = append(list, m)
	}
	return list
}
