package writer

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// checkReloadV010 fails if the wait has counted on a mirror of 0.10.0, which confirms a forced reload without a command.
func (w *Writer) checkReloadV010(ctx context.Context) error {
	mirroring := w.result.mirroring
	old := slices.Sorted(maps.Values(w.hostsV010(ctx, mirroring)))
	needed := int(w.wait.GetAgents())
	enoughOthers := needed > 0 && len(mirroring)-len(old) >= needed
	if len(old) == 0 || enoughOthers {
		return nil
	}
	return api.Errorf(api.CodeReplicas, "stored, but hosts of 0.10.0 ignore --reload, so these may not have reloaded: %s", cli.Some(old)).
		WithHint("reload the application there by hand, or upgrade them")
}

// hostsV010 returns the names of those among some hosts that run 0.10.0, by their IDs. Without an answer, no host is known to be old.
func (w *Writer) hostsV010(ctx context.Context, ids []string) map[string]string {
	fleet, _ := cli.Ask(ctx, w.env, w.agent.Fleet.Hosts, &apiv1.HostsRequest{Timeout: durationpb.New(lookTime)})
	old := map[string]string{}
	for _, h := range fleet.GetHosts() {
		if slices.Contains(ids, h.GetPeerId()) && h.GetReport().GetRevision() == 1 {
			old[h.GetPeerId()] = cmp.Or(h.GetName(), h.GetPeerId())
		}
	}
	return old
}
