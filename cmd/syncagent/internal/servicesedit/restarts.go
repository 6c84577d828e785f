package servicesedit

import (
	"context"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/lockadvice"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/restartlock"
	"syncagent/sync/wave"
)

// This file has the warnings of a plan about hosts that restart an application together, or that cannot use its restart lock.

// warnOfWaves says where the waves of a service do not do what they seem to.
func (p *planner) warnOfWaves(e edit) {
	d := e.next
	if warning := lockadvice.OfWaves(d.Prefix(), d.Waves(), d.Lock()); warning != "" {
		p.say(p.env.Warn, "%s: %s", d, warning)
	}
	if d.Lock() != "" || !d.RunsCommandsAfter(e.old) {
		return
	}
	together := services.LargestWave(len(p.hosts))
	if step, exceeded := exceedsLastStep(d.Waves(), together, len(p.hosts)); exceeded {
		p.say(p.env.Warn, "%s: its command runs on %d of %d hosts together, because the step %s of its waves does not apply to a services file; %s",
			d, together, len(p.hosts), step, lockadvice.Remedy)
	}
}

// exceedsLastStep reports whether waves end with a step such as +2 that allows fewer of n hosts at a time, and returns that step.
func exceedsLastStep(waves []string, together, n int) (step string, exceeded bool) {
	if len(waves) == 0 {
		return "", false
	}
	step = waves[len(waves)-1]
	more, plus := strings.CutPrefix(step, "+")
	allowed, _, _ := wave.Size(more, n) // Parse has checked it
	return step, plus && together > allowed
}

// warnOfLockRules names the hosts that the policy keeps out of the restart locks of their services. It returns the rules that
// are missing.
func warnOfLockRules(ctx context.Context, env *cli.Env, policy *cli.Policy, file *services.File) (rules []string) {
	for _, group := range file.Groups() {
		var hosts []acl.Identity
		for _, h := range services.HostsOf(policy) {
			if slices.Contains(h.Groups, group) {
				hosts = append(hosts, h.Identity)
			}
		}
		for _, lock := range services.LocksOf(file.Of(group)) {
			lacking, err := lockadvice.Lacking(ctx, env.ShowPolicy, lock, hosts)
			if err != nil {
				env.Warn("%s: cannot tell whether its hosts may take the restart lock %s: %v", group, lock, err)
			}
			if len(lacking) > 0 {
				env.Warn("%s: the policy does not let %s take the restart lock %s, so changes wait there", group, cli.Some(lacking), lock)
				read, write := restartlock.Rules(group, lock)
				rules = append(rules, read, write)
			}
		}
	}
	return rules
}
