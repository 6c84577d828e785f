package servicesedit

import (
	"context"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/sync/spec"
)

// isV010 reports whether a host that has answered runs 0.10.0.
func isV010(report *apiv1.HostReport) bool { return report.GetRevision() == 1 }

// tooNewForV010 returns what hosts of 0.10.0 would get wrong in some registrations, and the way around it. Both are empty if there is nothing.
func tooNewForV010(all []spec.Registration) (fault, cure string) {
	for _, r := range all {
		switch {
		case r.ProbeSelectsRole:
			return "the setting probe_selects_role, so hosts of 0.10.0 would refuse it", "remove the setting"
		case spec.Unescaped(r.Path) != r.Path || spec.Unescaped(r.Text) != r.Text:
			return "a word in braces after a backslash, which hosts of 0.10.0 would store with it", "remove the word from the registration " + r.Title()
		}
	}
	return "", ""
}

// checkHostsV010 refuses such a file while a host of 0.10.0 would get it. Every group gets the whole file, so that host would refuse it
// even if the setting is in another group, and stop it for the hosts of later waves.
func (c *comparison) checkHostsV010(ctx context.Context, env *cli.Env) error {
	fault, cure := tooNewForV010(c.file.RegistrationsOf(c.file.Groups()...))
	if fault == "" {
		return nil
	}
	fleet, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
	if err != nil {
		return err
	}
	gets := map[string]bool{}
	for _, h := range services.HostsOf(c.policy) {
		id := h.Key.String()
		gets[id] = !c.running.apart[id] && slices.ContainsFunc(h.Groups, func(group string) bool { return slices.Contains(c.groups, group) })
	}
	var old []string
	for _, h := range fleet.GetHosts() {
		if gets[h.GetPeerId()] && isV010(h.GetReport()) {
			old = append(old, h.GetName())
		}
	}
	if len(old) == 0 {
		return nil
	}
	return api.Errorf(api.CodePrecondition, "%s has %s: %s", c.name, fault, cli.Some(old)).WithHint("upgrade them first, or %s", cure)
}
