package alarm

import (
	"sync/atomic"

	"syncagent/internal/alarmcode"
)

// Store passes the alarms of the store on, and gives damage the advice for its cause. It is safe for concurrent use.
type Store struct {
	Alarms *Alarms

	rebuild atomic.Bool
}

// RowsDamaged notes that only a restart repairs the store. That advice stays, whatever damage is found later.
func (s *Store) RowsDamaged() { s.rebuild.Store(true) }

// Set is Alarms.Set.
func (s *Store) Set(code, message string) {
	switch {
	case code != alarmcode.Corrupt || message == "":
		s.Alarms.Set(code, message)
	case s.rebuild.Load():
		s.Alarms.RaiseFor(alarmcode.CauseDamagedRows, code, "", message)
	default:
		s.Alarms.RaiseFor(alarmcode.CauseDamagedValue, code, "", message)
	}
}
