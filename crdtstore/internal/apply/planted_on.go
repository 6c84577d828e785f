//go:build faults

package apply

import (
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/fault"
)

// plantedCommit commits a part of the turn before the rest. After an early acknowledgement it waits, as on a slow disk: otherwise a test
// that kills the process would rarely hit the moment in between.
func (t *Turn) plantedCommit() error {
	if fault.Planted("acknowledge-first") {
		time.Sleep(20 * time.Millisecond)
	}
	part := disk.NewRows()
	for k, v := range t.rows.All() {
		if fault.Planted("chains-apart") && k[0] == 'o' || fault.Planted("half-commit") && k[0] == 's' && part.Len() == 0 {
			if v == nil {
				part.Delete([]byte(k))
			} else {
				part.Set([]byte(k), v)
			}
		}
	}
	if part.Len() == 0 {
		return nil
	}
	return t.loop.DB.Commit(part)
}
