package writer

import (
	"context"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

// CheckReload follows AwaitHosts for a write that forces a reload. It fails if a host may have satisfied the wait without a command.
func (w *Writer) CheckReload(ctx context.Context) error {
	if w.wait.GetStage() != apiv1.Stage_STAGE_TRIGGERED || len(w.result.mirroring) == 0 {
		return nil
	}
	if w.result.overwritten { // a host that waited for its wave takes only the later write, which may leave its file as it is
		return api.Errorf(api.CodeReplicas, "stored, but a later write has replaced the value, so some hosts may not have reloaded").
			WithHint("repeat the command with the present value")
	}
	return w.checkReloadV010(ctx)
}
