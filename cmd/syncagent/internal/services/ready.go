//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/sync/mirror"
)

const defaultWait = 2 * time.Minute

// awaitServices returns when the services of this host have their files and their commands have run, or says why they have not.
func awaitServices(ctx context.Context, env *cli.Env) error {
	waiting, cancel := context.WithTimeout(ctx, cmp.Or(env.Timeout, defaultWait))
	defer cancel()
	done := env.Busy("waiting for the services")
	var all []Definition
	status, err := await(waiting, env, func(s *apiv1.StatusResponse) (missing *failure, broken bool) {
		all, missing, broken = definitionsHere(s)
		if missing != nil {
			return missing, broken
		}
		return notReady(s, all)
	})
	done()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return api.Errorf("services", "the services of this host are not ready: %w", err).
			WithHint("the host keeps trying; `syncagent status` and `journalctl -u %s` show how far it is", followerUnit)
	}
	return noteReady(ctx, env, status, all)
}

// definitionsHere returns the services that this host has made, or what the follower still lacks.
func definitionsHere(status *apiv1.StatusResponse) (all []Definition, missing *failure, broken bool) {
	r, _ := readState[report](reportFile) // the follower reports that error
	m := reportOf(status, &unit.Service{Kind: unit.Mirror, From: api.ServicesPrefix, To: publishedDir()})
	if m == nil {
		reasons := []string{cmp.Or(r.NotRun, "this host has not received the policy")}
		for _, a := range status.GetAlarms() {
			reasons = append(reasons, a.GetCode()+": "+a.GetMessage())
		}
		return nil, &failure{brief: strings.Join(reasons, "\n")}, false
	}
	inForce := InForce()
	switch state := mirror.State(m.GetState()); {
	case r.NotRun != "":
		return nil, &failure{brief: r.NotRun}, true
	case inForce != nil:
	case state == mirror.StateStarting, state == mirror.StateSyncing:
		return nil, &failure{cmp.Or(r.Refusal, "they are being made"), strings.Join(m.GetNotes(), "\n")}, false
	case state == mirror.StateOK && m.GetFiles() == 0:
		return nil, &failure{brief: "none are published for its groups, or it may not read " + api.ServicesPrefix}, true
	default:
		return nil, &failure{m.GetLastError(), m.GetLastOutput()}, true
	}
	present, err := unit.ReadAll()
	if err != nil {
		return nil, &failure{brief: err.Error()}, true
	}
	for _, s := range present {
		if s.OfGroup {
			all = append(all, Definition{Service: s})
		}
	}
	return all, nil, false
}

// noteReady says what the services have. One without files has failed if this host may not read its prefix.
func noteReady(ctx context.Context, env *cli.Env, status *apiv1.StatusResponse, all []Definition) error {
	var prefixes []string
	for i := range all {
		prefixes = append(prefixes, all[i].From)
	}
	policy, err := env.Policy(ctx, prefixes...)
	if err != nil {
		return err
	}
	self, err := policy.All.Find(status.GetPeerId())
	if err != nil {
		return err
	}
	for i := range all {
		switch d := &all[i]; {
		case reportOf(status, &d.Service).GetFiles() > 0:
			env.Note("%s: %s is up to date", d, d.To)
		case reportOf(status, &d.Service).GetMode() == string(mirror.ModePull) && !policy.May(self, acl.Read, d.From):
			return api.Errorf(api.CodeDenied, "%s has no files: this host may not read %s", d, d.From).
				WithHint("give its group that right: syncagent acl apply")
		default:
			env.Warn("%s runs, but nothing lies below %s yet", d, d.From)
		}
	}
	return nil
}
