//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

const (
	defaultWait  = 2 * time.Minute
	followerWait = 10 * time.Second
)

// AwaitServices returns when the services of this host have their files and their commands have run, or says why they have not.
func AwaitServices(ctx context.Context, env *Env) error {
	waiting, cancel := context.WithTimeout(ctx, cmp.Or(env.Timeout, defaultWait))
	defer cancel()
	var all []Definition
	var noted []string
	status, err := await(waiting, env, func(s *apiv1.StatusResponse) (missing *failure, broken bool) {
		if copied := alarmsOf(s, alarmcode.Copied); len(copied) > 0 { // its services look ready, with the files of the image
			passes := slices.ContainsFunc(s.GetAlarms(), func(a *apiv1.Alarm) bool { return a.GetCause() == alarmcode.CauseMaybeCopy })
			return &failure{brief: copied[0]}, !passes
		}
		all, missing, broken = definitionsHere(s)
		if missing == nil {
			missing, broken = notReady(s, all)
		}
		if missing == nil {
			return nil, false
		}
		for _, reason := range whyAlone(s) {
			if !strings.Contains(missing.Error(), reason) {
				missing.brief += "\n" + reason
			}
			if !slices.Contains(noted, reason) {
				env.Log.Note("waiting: %s", reason)
				noted = append(noted, reason)
			}
		}
		return missing, broken
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return api.Errorf("services", "the services of this host are not ready: %w", err).
			WithHint("the host keeps trying; `syncagent status` and `journalctl -u %s` show how far it is", followerUnit)
	}
	return noteReady(ctx, env, status, all)
}

// whyAlone returns what keeps this host from the members of its network.
func whyAlone(status *apiv1.StatusResponse) []string {
	return append(alarmsOf(status, alarmcode.Invitation, alarmcode.Refused, alarmcode.NoMember), status.GetJoining()...)
}

// alarmsOf returns a line for each alarm that has one of these codes.
func alarmsOf(status *apiv1.StatusResponse, codes ...string) (lines []string) {
	for _, a := range status.GetAlarms() {
		if slices.Contains(codes, a.GetCode()) {
			lines = append(lines, a.GetCode()+": "+a.GetMessage())
		}
	}
	return lines
}

// AwaitFollower gives the follower a moment to report, so that a `services apply --wait` that comes next counts this host. One that has
// no policy or is not admitted yet cannot report.
func AwaitFollower(ctx context.Context, env *Env) {
	ctx, cancel := context.WithTimeout(ctx, followerWait)
	defer cancel()
	_, _ = await(ctx, env, func(s *apiv1.StatusResponse) (missing *failure, broken bool) {
		if followerIn(s) == nil {
			missing = &failure{}
		}
		return missing, false
	})
}

func followerIn(status *apiv1.StatusResponse) *apiv1.Mirror {
	return reportOf(status, &unit.Service{Kind: unit.Mirror, From: api.ServicesPrefix, To: publishedDir()})
}

// definitionsHere returns the services that this host has made, or what the follower still lacks.
func definitionsHere(status *apiv1.StatusResponse) (all []Definition, missing *failure, broken bool) {
	r, _ := readState[report](reportFile) // the follower reports that error
	m := followerIn(status)
	if m == nil {
		reasons := []string{cmp.Or(r.NotRun, "this host has not received the policy")}
		for _, a := range status.GetAlarms() {
			reasons = append(reasons, a.GetCode()+": "+a.GetMessage())
		}
		return nil, &failure{brief: strings.Join(reasons, "\n")}, false
	}
	inForce, _ := InForce() // the follower reports that error
	switch state := mirror.State(m.GetState()); {
	case r.NotRun != "":
		return nil, &failure{brief: r.NotRun}, true
	case inForce != nil:
	case m.GetLockWait() != "":
		return nil, &failure{brief: m.GetLockWait()}, false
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
			all = append(all, Definition{Service: s.Service, Entry: s.Settings.Entry})
		}
	}
	return all, nil, false
}

// noteReady says what the services have. One without files has failed if this host may not read its prefix.
func noteReady(ctx context.Context, env *Env, status *apiv1.StatusResponse, all []Definition) error {
	var prefixes []string
	for i := range all {
		prefixes = append(prefixes, all[i].From)
	}
	policy, err := env.policy(ctx, prefixes...)
	if err != nil {
		return err
	}
	self, err := policy.All.Find(status.GetPeerId())
	if err != nil {
		return err
	}
	for i := range all {
		switch d := &all[i]; {
		case d.AsMirror().Paused:
			env.Log.Warn("%s is paused", d)
		case reportOf(status, &d.Service).GetFiles() > 0:
			env.Log.Note("%s: %s is up to date", d, d.To)
		case reportOf(status, &d.Service).GetMode() == string(mirror.ModePull) && !policy.May(self, acl.Read, d.From):
			return api.Errorf(api.CodeDenied, "%s has no files: this host may not read %s", d, d.From).
				WithHint("give its group that right: syncagent acl apply")
		default:
			env.Log.Warn("%s runs, but nothing lies below %s yet", d, d.From)
			if d.Kind == unit.Mirror {
				unit.NoteNoValue(env.Log.Note, d.To)
			}
		}
	}
	return nil
}

// await returns the first status of the agent with which look finds nothing missing. It gives up when ctx ends, or when look has
// said for all of Grace that something is broken.
func await(ctx context.Context, env *Env, look func(*apiv1.StatusResponse) (missing *failure, broken bool)) (*apiv1.StatusResponse, error) {
	missing := &failure{brief: "the agent does not answer"}
	var brokenSince time.Time
	for {
		status, err := ask(ctx, env, env.Agent.Agent.Status, &apiv1.StatusRequest{})
		broken := false
		if err == nil {
			missing, broken = look(status)
		} else if ctx.Err() == nil {
			missing = &failure{"the agent does not answer", api.ErrorOf(err).Message}
		}
		switch {
		case missing == nil:
			return status, nil
		case !broken:
			brokenSince = time.Time{}
		case brokenSince.IsZero():
			brokenSince = time.Now()
		case time.Since(brokenSince) >= Grace:
			return nil, missing
		}
		if !pause.For(ctx, poll) {
			return nil, missing
		}
	}
}

// notReady returns what the services still lack. A broken one comes before one that is on its way.
func notReady(status *apiv1.StatusResponse, all []Definition) (missing *failure, broken bool) {
	for i := range all {
		f, broken := all[i].notReady(status)
		if broken {
			return f, true
		}
		missing = cmp.Or(missing, f)
	}
	return missing, false
}

// notReady returns nil if the service has its files, and its commands have run. Changes of values that wait in waves do not count.
func (d *Definition) notReady(status *apiv1.StatusResponse) (missing *failure, broken bool) {
	m := reportOf(status, &d.Service)
	if m == nil {
		return &failure{brief: fmt.Sprintf("%s does not run: `journalctl -u %s` there says why", d, d.Unit())}, true
	}
	state, waits := mirror.State(m.GetState()), m.GetWaits() != ""
	if why := m.GetLockWait(); why != "" && m.GetVerdict().GetResult() != apiv1.Verdict_RESULT_PASSED {
		return &failure{brief: fmt.Sprintf("%s: %s", d, why)}, false
	}
	switch {
	case state == "paused":
		return nil, false
	case state == mirror.StateOK, m.GetFiles() > 0 && (state == mirror.StateHeld || state == mirror.StateSyncing && waits):
	case state == mirror.StateStarting, state == mirror.StateSyncing:
		return &failure{brief: fmt.Sprintf("%s does not have its files yet", d)}, false
	default:
		return &failure{fmt.Sprintf("%s is %s", d, state), m.GetLastError() + "\n" + m.GetLastOutput()}, true
	}
	switch verdict := m.GetVerdict(); verdict.GetResult() {
	case apiv1.Verdict_RESULT_PASSED:
		return nil, false
	case apiv1.Verdict_RESULT_REFUSED, apiv1.Verdict_RESULT_UNJUDGED:
		missing = &failure{brief: fmt.Sprintf("%s: its command fails: %s", d, verdict.GetWhy())}
		prefix := m.GetPrefix() // that its commands get
		if d.Kind == unit.Render {
			prefix = filepath.Dir(m.GetDir())
		}
		for _, t := range status.GetTriggers() {
			if t.GetPath() == prefix && t.GetLastExit() != 0 {
				missing.detail = t.GetLastOutput()
			}
		}
		return missing, true
	default:
		return &failure{brief: fmt.Sprintf("%s: its command has not finished", d)}, false
	}
}

// reportOf returns what a service that runs has told the agent; nil if there is none.
func reportOf(status *apiv1.StatusResponse, s *unit.Service) *apiv1.Mirror {
	for _, dir := range s.Reported() {
		for _, m := range status.GetMirrors() {
			itsOwn := s.Kind == unit.Render || m.GetPrefix() == s.From || m.GetPrefix() == filepath.Dir(s.From)
			if m.GetDir() == dir && itsOwn && m.GetState() != "gone" {
				return m
			}
		}
	}
	return nil
}
