package mirrors

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/stall"
	"syncagent/sync/mirror"
)

// restartTime is how long a service may be away before that is an alarm.
const restartTime = stall.Limit

// addAlarms adds what is wrong with the services.
func (s *services) addAlarms(found, before alarmTexts, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rename()
	for id, one := range s.list {
		if one.gone.IsZero() && now.Sub(one.seen) > reportKept {
			s.ended(id)
			one.gone = one.seen // it hangs since then
		}
		name := one.status.GetName()
		if !one.gone.IsZero() && now.Sub(one.gone) > restartTime {
			found.add(alarmGone, name, one.status.GetLastError())
		}
		found.addState(name, mirror.State(one.status.GetState()), one.status.GetLastError(), one.status.GetCause(), before)
		if why := one.notRun(); why != "" {
			found.add(alarmServices, name, why)
		} else {
			found.add(alarmUnchecked, name, one.status.GetUnchecked())
		}
		found.updateHeld(name, one.status.GetNotes())
		for _, t := range one.triggers {
			if t.GetLastExit() != 0 {
				found.add(alarmTriggerFailed, name, fmt.Sprintf("run command: exit status %d", t.GetLastExit()))
			}
		}
	}
}

// status returns the status of each service, ordered by directory.
func (s *services) status() (list []*apiv1.Mirror, triggers []*apiv1.Trigger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rename()
	all := slices.SortedFunc(maps.Values(s.list), func(a, b *service) int { return cmp.Compare(a.status.GetDir(), b.status.GetDir()) })
	for _, one := range all {
		status := proto.CloneOf(one.status)
		status.Service = ""
		if status.GetName() != status.GetDir() {
			status.Service = status.GetName()
		}
		list, triggers = append(list, status), append(triggers, one.triggers...)
	}
	return list, triggers
}

// shown returns the prefixes and paths whose values the files of all services show, also of those that do not run.
func (s *services) shown() (prefixes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		if one.Mode == api.ModeTemplate {
			prefixes = append(prefixes, one.Uses...)
		} else {
			prefixes = append(prefixes, one.Prefix)
		}
	}
	return prefixes
}

// notRun says why this host does not run all services of its groups, if this is the mirror that makes them. It reports that as a check
// that could not see the files: the consequences for waves and --wait are the same.
func (one *service) notRun() string {
	if one.Prefix != api.ServicesPrefix {
		return ""
	}
	return one.status.GetUnchecked()
}
