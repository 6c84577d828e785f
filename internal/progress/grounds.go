package progress

// Grounds say what the refusal of a change rests on. Their numbers are in journals, and part of the protocol between agents.
type Grounds byte

// The grounds. A number that is not known counts as GroundsRan.
const (
	GroundsRan     Grounds = iota // the change went live, and a command or the probe failed
	GroundsCheck                  // the check refused it, so no service has loaded it
	GroundsUnclear                // the cause may be the host: it could not write all files, or the command fails with the old ones too
	GroundsBefore                 // the service was down before the change came, and still is
	// GroundsCutShort is GroundsBefore for a service that has been down since a trial that ended without a verdict. It stays on its host.
	GroundsCutShort
)

// WasDown reports whether the service was down before the change.
func (g Grounds) WasDown() bool { return g == GroundsBefore || g == GroundsCutShort }

// LastTry says how a mirror's last change in waves has ended. The result stays until the next try, so a reader cannot miss it.
type LastTry struct {
	Result  Result
	Grounds Grounds // of the refusal, or of the one that an open try would end with
}

// Result is how a try has ended. Its numbers are in the reports of services.
type Result byte

// The results.
const (
	ResultUnknown Result = iota // the mirror has not started, or is of an earlier release
	ResultPassed                // no check, rollback or probe has refused anything
	ResultOpen                  // it is under way, or was cut short
	ResultRefused
)
