package fleet

import (
	"strings"

	apiv1 "syncagent/agent/api/v1"
)

// revision is HostReport.Revision.
const revision = 1

// isTooOld reports whether a host runs a release before 0.9.0. Its version alone cannot tell, because an embedded agent sends that of
// its program. So the report decides, and the version only between 0.8.0 and 0.9.0, whose reports are alike.
func isTooOld(h *apiv1.Host) bool {
	r := h.GetReport()
	if r == nil || r.GetRevision() > 0 {
		return false
	}
	release, _, _ := strings.Cut(h.GetVersion(), "+")
	return !r.GetRestartLocks() || release == "0.8.0"
}
