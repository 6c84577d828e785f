package servicesedit

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/text/shell"
)

// defaultWait is how long --wait waits at least without --timeout. Each step of the waves restarts services.
const defaultWait = 5 * time.Minute

// delivery is a file that has been published. The zero value is none.
type delivery struct {
	writer  *writer.Writer // it has written the copies, or expects them
	file    *services.Signed
	paths   []string // of the copies
	version string   // of the write
	found   bool     // the run has no change of the services, so it does not count their hosts

	templates     templates
	registrations registrations
}

// await returns when the hosts of --wait run the file, and says which of its templates wait for values.
func (d delivery) await(ctx context.Context, env *cli.Env) error {
	if err := d.awaitFile(ctx, env); err != nil || len(d.paths) == 0 || !d.writer.Waits() {
		return err
	}
	if err := d.registrations.await(ctx, env); err != nil {
		return err
	}
	return d.templates.warnOfWaiting(ctx, env)
}

func (d delivery) awaitFile(ctx context.Context, env *cli.Env) error {
	if len(d.paths) == 0 || !d.writer.Waits() {
		return nil
	}
	if err := d.writer.AwaitHosts(ctx); err != nil {
		return d.withMissingRules(ctx, env, err)
	}
	policy, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	now, err := readPublished(ctx, env, policy)
	if err != nil {
		return err
	}
	if len(now.wrong) > 0 || now.newest == nil || now.newest.Serial != d.file.Serial { // Await also counts a host that has a later write
		return api.Errorf(api.CodeReplicas, "somebody replaced the file while it went out, so hosts may not run it").
			WithHint("`syncagent history %s` names the author", shell.Quote(cmp.Or(slices.Concat(now.wrong, d.paths)...)))
	}
	return d.noteHosts(ctx, env, policy)
}

// withMissingRules adds to the error of a wait the rules that the services of the file lack, if the policy can be had.
func (d delivery) withMissingRules(ctx context.Context, env *cli.Env, failed error) error {
	policy, err := env.Policy(ctx)
	if err != nil {
		return failed
	}
	file, _ := d.file.File() // it has no services after an error
	var rules []string
	for _, l := range lacksOf(policy, &file) {
		rules = append(rules, "`"+l.RuleFor(l.group)+"`")
	}
	if len(rules) == 0 {
		return failed
	}
	slices.Sort(rules)
	e := api.ErrorOf(failed)
	return e.WithHint("the services need rules that the policy lacks: %s\n"+
		"add them with `syncagent acl edit`; then `syncagent services show | syncagent services apply -` has the hosts try again\n%s",
		strings.Join(slices.Compact(rules), ", "), e.Hint)
}

// noteHosts says how many hosts run the file, and names those of its groups that have not opted in: --wait does not count them.
func (d delivery) noteHosts(ctx context.Context, env *cli.Env, policy *cli.Policy) error {
	question := &apiv1.WaitRequest{Paths: d.paths, Version: d.version, Stage: apiv1.Stage_STAGE_TRIGGERED, Connected: true, Timeout: durationpb.New(time.Second)}
	answer, err := cli.Ask(ctx, env, env.Agent().KV.Wait, question)
	if err != nil {
		return err
	}
	named := map[string]bool{}
	for _, h := range services.HostsOf(policy) {
		named[h.Key.String()] = slices.ContainsFunc(h.Groups, func(g string) bool { return slices.Contains(d.paths, services.PathOf(g)) })
	}
	var apart []string
	running := 0
	for _, h := range answer.GetHosts() {
		switch {
		case !named[h.GetPeerId()]:
		case h.GetUnmirrored():
			apart = append(apart, h.GetName())
		case h.GetStage() == apiv1.Stage_STAGE_TRIGGERED:
			running++
		}
	}
	if !d.found {
		env.Note("hosts that run them: %d", running)
	}
	if len(apart) > 0 {
		env.Warn("these hosts do not follow the services of their groups: %s", strings.Join(apart, ", "))
		env.Hint("run `syncagent services enable` there")
	}
	return nil
}
