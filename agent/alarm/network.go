package alarm

import (
	"syncagent/internal/alarmcode"
)

// SetOfNetwork is Set for the alarms of package p2p. Its identity-reused is about other hosts, and must not end the one that the store
// raises about this host.
func (a *Alarms) SetOfNetwork(code, message string) {
	const subject = "peers"
	code, cause := alarmcode.CutCause(code)
	switch {
	case cause != "":
		a.RaiseFor(cause, code, "", message)
	case code != alarmcode.IdentityReused:
		a.Set(code, message)
	case message == "":
		a.Clear(code, subject)
	default:
		a.RaiseFor(alarmcode.CauseRunsTwice, code, subject, message)
	}
}
