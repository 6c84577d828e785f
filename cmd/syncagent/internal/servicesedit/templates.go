package servicesedit

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
)

// Hosts accept a file although a template of it waits for values. Only they know whether it still does, because its text may be a file
// of theirs, and the caller need not be able to read its values. They say so with an alarm.

const (
	alarmDelay   = 2500 * time.Millisecond // a service reports to its agent every second, which updates its alarms as often
	templateWait = 15 * time.Second        // for the values that the services of a file write
	templatePoll = 250 * time.Millisecond
)

// templates are those of a file on each host.
type templates struct {
	of    map[string][]hostTemplate // by peer ID
	fresh bool                      // one of them is new or changed
}

type hostTemplate struct {
	*services.Definition
	fresh bool
}

func (c *comparison) templates() templates {
	t := templates{of: map[string][]hostTemplate{}}
	for h, tr := range c.transitions() {
		for i := range tr.next {
			if d := &tr.next[i]; d.Kind == unit.Render {
				fresh := slices.ContainsFunc(tr.edits, func(e edit) bool { return e.next == d })
				t.of[h.Key.String()] = append(t.of[h.Key.String()], hostTemplate{d, fresh})
				t.fresh = t.fresh || fresh
			}
		}
	}
	return t
}

// await follows the wait for the file. It describes the templates that have no up-to-date file once its patience has ended.
func (t templates) await(ctx context.Context, env *cli.Env, patience time.Duration) (lacking []string, err error) {
	if len(t.of) == 0 {
		return nil, nil
	}
	end := time.Now().Add(patience)
	if t.fresh && !pause.For(ctx, alarmDelay) {
		return nil, ctx.Err()
	}
	for {
		fleet, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
		if err != nil {
			return nil, err
		}
		lacking = t.lacking(fleet.GetHosts())
		if len(lacking) == 0 || time.Now().After(end) {
			return lacking, nil
		}
		if !pause.For(ctx, templatePoll) {
			return nil, ctx.Err()
		}
	}
}

// lacking describes the templates that cannot be rendered, and the fresh ones whose commands refuse their file.
func (t templates) lacking(hosts []*apiv1.Host) (lines []string) {
	for _, h := range hosts {
		own := t.of[h.GetPeerId()]
		for _, a := range h.GetReport().GetAlarms() {
			unrendered := a.GetCause() == alarmcode.CauseUnrendered
			i := slices.IndexFunc(own, func(d hostTemplate) bool { // the host may have resolved links in the directory
				return d.Prefix() == a.GetPrefix() && filepath.Base(d.To) == filepath.Base(a.GetSubject())
			})
			switch {
			case a.GetCode() != alarmcode.MirrorIncomplete:
			case i >= 0 && (unrendered || (own[i].fresh && a.GetCause() == alarmcode.CauseRefused)):
				lines = append(lines, own[i].String()+" on "+h.GetName()+": "+cmp.Or(a.GetMessage(), "its file is not up to date"))
			case unrendered && a.GetSubject() == "" && len(own) > 0: // the caller or its agent may not read the prefix
				lines = append(lines, "a template on "+h.GetName()+" cannot be rendered")
			}
		}
	}
	return lines
}

// warnOfWaiting names the templates that wait for values, if the file has brought some.
func (t templates) warnOfWaiting(ctx context.Context, env *cli.Env) error {
	if !t.fresh {
		return nil
	}
	lacking, err := t.await(ctx, env, 0)
	if len(lacking) > 0 {
		env.Warn("%s", cli.Listed("the file is in force, but these templates wait for their values", lacking))
	}
	return err
}

// awaitTemplates fails unless the hosts can soon render all templates of the file.
func (p *Plan) awaitTemplates(ctx context.Context, env *cli.Env) error {
	lacking, err := p.compared.templates().await(ctx, env, min(env.Patience(templateWait), templateWait))
	if len(lacking) == 0 {
		return err
	}
	return api.Errorf(api.CodeReplicas, "%s", cli.Listed("the hosts run the services, but these templates have no up-to-date file", lacking)).
		WithHint("check the paths that they read, or store the missing values, and run this command again; `syncagent status` on the host says more")
}
