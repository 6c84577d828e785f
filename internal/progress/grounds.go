package progress

// Grounds say what the refusal of a change rests on. Their numbers are in journals, and part of the protocol between agents.
type Grounds byte

// The grounds. A number that is not known counts as GroundsRan.
const (
	GroundsRan     Grounds = iota // the change went live, and a command or the probe failed
	GroundsCheck                  // the check refused it, so no service has loaded it
	GroundsUnclear                // the command fails with the old files too, and nothing tells whether it did before the change
	GroundsBefore                 // the service was down before the change came, and still is
)
