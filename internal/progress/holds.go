package progress

import (
	"time"

	"syncagent/internal/record"
)

// MaxHolds is how many versions one HoldsQuestion may have. Each takes 58 bytes.
const MaxHolds = 8192

// HoldsQuestion asks a host: do you hold these versions, and do you stay? It names no path, so a host can ask about values that it may
// not read.
type HoldsQuestion struct {
	Now time.Time     // of the asker, by which a value must not have expired too early
	Of  []record.Want // the entry IDs are not sent
}

// HoldsAnswer is the answer to a HoldsQuestion.
type HoldsAnswer struct {
	Stays bool   // false: the host is leaving, so it is no place for the last copy
	Hides bool   // it keeps withdrawn values, which do not count as held, until a reader has them
	Held  []bool // in the order of the question: the host keeps this version or a newer one, on its disk
}
