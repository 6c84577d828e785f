package servicesedit

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
)

// askReports returns the reports of the hosts that answer, by peer ID.
func askReports(ctx context.Context, env *cli.Env) map[string]*apiv1.HostReport {
	question := &apiv1.HostsRequest{Timeout: durationpb.New(2 * time.Second)}
	answer, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, question)
	if err != nil {
		env.Warn("cannot tell whether this file starts services that were stopped: %v", err)
	}
	reports := map[string]*apiv1.HostReport{}
	for _, h := range answer.GetHosts() {
		reports[h.GetPeerId()] = h.GetReport()
	}
	return reports
}

// warnOfStopped names the services of a file that do not run on some hosts, and says whether the file starts them.
func warnOfStopped(env *cli.Env, reports map[string]*apiv1.HostReport, running runningFiles, file *services.File) {
	staying, starting := map[string][]string{}, map[string][]string{} // hosts, by unit
	old, next := signedRoles{}, rolesOf(file)
	for _, h := range running.hosts {
		names := reports[h.Key.String()].GetStoppedServices()
		if len(names) == 0 {
			continue
		}
		runs := cmp.Or(running.on(h), running.newest) // a follower that is restarting names no file
		for _, e := range editsOf(old.of(runs, h).services, next.of(h).services) {
			if e.old == nil || e.next == nil {
				continue
			}
			unit := e.old.Unit()
			switch {
			case !slices.Contains(names, e.old.Name) && !slices.Contains(names, unit):
			case e.title() == "":
				staying[unit] = append(staying[unit], h.Alias)
			default:
				starting[unit] = append(starting[unit], h.Alias)
			}
		}
	}
	for _, unit := range slices.Sorted(maps.Keys(staying)) {
		env.Warn("%s does not run on %s: if it was stopped or masked, it stays so until you start it there", unit, cli.Some(staying[unit]))
	}
	for _, unit := range slices.Sorted(maps.Keys(starting)) {
		env.Warn("%s does not run on %s: its new definition starts it, unless it is masked", unit, cli.Some(starting[unit]))
	}
}
