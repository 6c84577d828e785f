package servicesedit

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
)

// A host accepts a new registration although its probe fails, since the host may only be sick or have another role. So a typo shows only
// in that no host registers. The hosts report what they have ever written, because the caller need not be able to read the values.

// registerWait is how long the first host may take to register after it runs the file.
const registerWait = 10 * time.Second

// registrations has the names of the registrations of which --wait expects a value, by the peer ID of each host that has them.
type registrations map[string][]string

// expectedRegistrations returns those that the file adds or changes. A run that has no news, in the file or beside it, repeats an earlier
// one, and expects all. An unrelated change does not fail for a service that has no host yet.
func (c *comparison) expectedRegistrations(otherNews bool) registrations {
	all, old, next := registrations{}, signedRoles{}, rolesOf(&c.file)
	repeats := c.isPublished() && !otherNews
	for _, h := range services.HostsOf(c.policy) {
		if c.running.apart[h.Key.String()] {
			continue
		}
		before := old.of(c.running.on(h), h).registrations
		for _, r := range next.of(h).registrations {
			unchanged := func(other spec.Registration) bool {
				return other.Title() == r.Title() && len(spec.Diff(&other, &r)) == 0
			}
			if repeats || !slices.ContainsFunc(before, unchanged) {
				all[h.Key.String()] = append(all[h.Key.String()], r.Title())
			}
		}
	}
	return all
}

// allRegistrations returns those of a published file.
func allRegistrations(s *services.Signed, hosts []services.Host) registrations {
	all, roles := registrations{}, signedRoles{}
	for _, h := range hosts {
		for _, r := range roles.of(s, h).registrations {
			all[h.Key.String()] = append(all[h.Key.String()], r.Title())
		}
	}
	return all
}

// await follows the wait for the file. It fails if no host has ever written one of the registrations.
func (r registrations) await(ctx context.Context, env *cli.Env) error {
	if len(r) == 0 {
		return nil
	}
	for end := time.Now().Add(min(env.Patience(registerWait), registerWait)); ; {
		fleet, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
		if err != nil {
			return err
		}
		lacking := r.lacking(fleet.GetHosts())
		if len(lacking) == 0 {
			return nil
		}
		if time.Now().After(end) {
			return api.Errorf(api.CodeReplicas, "%s", cli.Listed("the hosts run the file, but none of them has registered", lacking)).
				WithHint("the hosts keep trying; `syncagent status` there shows why, and `journalctl -u syncagent-services` the output of the probe")
		}
		if !pause.For(ctx, templatePoll) {
			return ctx.Err()
		}
	}
}

// lacking names the registrations that some host has never written, unless another one has. The alarms of one such host follow.
func (r registrations) lacking(hosts []*apiv1.Host) (lines []string) {
	faults, written := map[string][]string{}, map[string]bool{}
	for _, h := range hosts {
		report := h.GetReport()
		for _, name := range r[h.GetPeerId()] {
			_, hasEntry := report.GetEverRegistered()[api.RegistrationID(name)]
			switch {
			case isV010(report): // 0.10.0 refuses a file with a new probe that fails
				written[name] = true
			case hasEntry && len(faults[name]) == 0:
				faults[name] = registrationAlarms(h)
			}
		}
	}
	var alarms []string
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		wrote := func(h *apiv1.Host) bool { return h.GetReport().GetEverRegistered()[api.RegistrationID(name)] } // perhaps before this run
		if !written[name] && !slices.ContainsFunc(hosts, wrote) {
			lines = append(lines, "registration "+name)
			alarms = append(alarms, faults[name]...)
		}
	}
	slices.Sort(alarms)
	return append(lines, slices.Compact(alarms)...)
}

// registrationAlarms returns those of a host that the caller may see.
func registrationAlarms(h *apiv1.Host) (lines []string) {
	for _, a := range h.GetReport().GetAlarms() {
		if a.GetCode() == alarmcode.RegistrationFailing && a.GetMessage() != "" {
			lines = append(lines, "on "+h.GetName()+": "+a.GetMessage())
		}
	}
	return lines
}
