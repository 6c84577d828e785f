package fleet

import apiv1 "syncagent/agent/api/v1"

// revision is HostReport.Revision. Release 0.10.0 sends 1.
const revision = 2

// isTooOld reports whether a host runs a release before 0.10.0. Its version cannot tell, because an embedded agent sends the version of
// its program.
func isTooOld(h *apiv1.Host) bool {
	return h.GetReport() != nil && h.GetReport().GetRevision() == 0
}
