package writer

import (
	"context"
	"slices"
)

// awaitHiddenV010 is awaitPart for some versions, of which the agent may not read the hidden paths. A host of 0.10.0 tells such an agent
// only that it has stored them, and would look busy until the timeout. So it is asked only about the others.
func (a *awaiting) awaitHiddenV010(ctx context.Context, part []pathVersion, hidden []string) error {
	old := a.hostsV010(ctx, a.awaited)
	delete(old, a.agentID)
	if len(old) == 0 {
		return a.awaitPart(ctx, part, a.wait.GetHosts())
	}
	visible := slices.DeleteFunc(slices.Clone(part), func(p pathVersion) bool { return slices.Contains(hidden, p.path) })
	if len(visible) > 0 {
		if err := a.awaitPart(ctx, visible, a.wait.GetHosts()); err != nil {
			return err
		}
	}
	others := slices.DeleteFunc(slices.Clone(a.awaited), func(id string) bool { return old[id] != "" })
	if len(others) == 0 {
		return nil
	}
	return a.awaitPart(ctx, part, others)
}
