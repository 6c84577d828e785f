package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/config"
	"syncagent/agent/fleet"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// checkMembership raises an alarm when the policy in force, which may be nil, does not let this host replicate: nobody else
// can tell a host that was removed.
func (a *Agent) checkMembership(p *acl.Policy) {
	if p == nil {
		return
	}
	a.alarms.Clear(alarmcode.NoPolicy, "")
	a.alarms.Clear(alarmcode.BadPolicy, "") // the file is for who has none
	self := record.KeyOf(a.key)
	switch {
	case p.Member(self):
		a.alarms.Clear(alarmcode.NoMember, "")
	case p.Revoked(self):
		a.alarms.RaiseFor(alarmcode.CauseRevoked, alarmcode.NoMember, "", fmt.Sprintf("the policy with serial %d revokes the key of this host: its writes are void, and no peer connects", p.Serial()))
	case slices.ContainsFunc(p.File().Retired, func(r acl.Retired) bool { return r.Key == self }):
		a.alarms.RaiseFor(alarmcode.CauseRetired, alarmcode.NoMember, "", fmt.Sprintf("the policy with serial %d has retired the key of this host: no peer connects, and nothing is replicated", p.Serial()))
	default:
		a.alarms.RaiseFor(alarmcode.CauseUnlisted, alarmcode.NoMember, "", fmt.Sprintf("the policy with serial %d does not have this host as a member: no peer connects, and nothing is replicated; %s", p.Serial(), a.howToAdmit(p)))
	}
}

// howToAdmit returns the command that admits this host. A key keeps the name that it has in the policy, which may be nil.
func (a *Agent) howToAdmit(p *acl.Policy) string {
	c := a.currentConfig()
	self := record.KeyOf(a.key)
	return fleet.HowToAdmit(cmp.Or(p.Alias(self), c.AgentName()), self.String())
}

// takeFirstPolicy gives an agent that has no policy the one that init wrote into or beside its configuration.
func (r *running) takeFirstPolicy(ctx context.Context) {
	if p := r.store.Policy(); p != nil {
		r.agent.checkMembership(p)
		return
	}
	alarms := r.agent.alarms
	text, from, err := r.config.ReadFirstPolicy()
	if err == nil {
		err = r.beginWith(ctx, text)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case r.store.Policy() != nil: // a member may have sent a newer one meanwhile
	case err != nil:
		alarms.Raise(alarmcode.BadPolicy, "", fmt.Sprintf("%s: %v", from, err))
	}
	switch {
	case r.store.Policy() != nil:
	case len(r.store.PolicyLog()) > 0:
		alarms.Raise(alarmcode.NoPolicy, "", "no key in admins has signed a policy of this host: nothing can be read or written; "+
			"correct admins, or sign one with a new key on one host: syncagent acl log, then syncagent acl revert SERIAL --admin-key FILE")
	default:
		r.raiseNoPolicy()
	}
}

// awaitsPolicy reports whether this host has never had a policy.
func (r *running) awaitsPolicy() bool {
	return r.store.Policy() == nil && len(r.store.PolicyLog()) == 0
}

// explainNoPolicy keeps the alarm up to date until the first policy has come.
func (r *running) explainNoPolicy(ctx context.Context) error {
	for pause.ForBeat(ctx, time.Second) && r.awaitsPolicy() {
		r.raiseNoPolicy()
	}
	return nil
}

func (r *running) raiseNoPolicy() {
	why, advice := r.wayToPolicy()
	r.agent.alarms.RaiseFor(why, alarmcode.NoPolicy, "", "no policy yet: nothing can be read or written, and peers are not connected; "+advice)
	if r.store.Policy() != nil { // it has come meanwhile
		r.agent.alarms.Clear(alarmcode.NoPolicy, "")
	}
}

// wayToPolicy says what a host without a policy waits for. Why is the cause of the alarm.
func (r *running) wayToPolicy() (why, advice string) {
	outlook := r.node.Outlook()
	lines := outlook.Lines
	bootstrap := r.agent.currentConfig().Bootstrap
	if len(bootstrap) == 0 {
		lines = append(lines, "bootstrap names no agent to get it from (syncagent join TOKEN --peer HOST:PORT)")
	}
	switch {
	case r.invitation.Key != nil:
		why, advice = alarmcode.CauseUnreached, r.invitationAdvice()
		if len(lines) == 0 { // behind one name, another new host may answer while the members are cut off
			lines = append(lines, "no member has let this host in at "+strings.Join(bootstrap, ", "))
		}
	case r.config.NetworkToken != "" && len(outlook.Lines) > 0 && !outlook.Reached: // such a fleet names its keys in advance
		why, advice = alarmcode.CauseUnreached, "this host gets the policy once it reaches a member"
	default:
		advice = r.agent.howToAdmit(nil)
	}
	return why, strings.Join(append(lines, advice), "; ")
}

// noPolicyHint is the advice of wayToPolicy, or "" if that does not apply.
func (r *running) noPolicyHint() string {
	if !r.awaitsPolicy() {
		return ""
	}
	_, advice := r.wayToPolicy()
	return advice
}

// recheckNames is checkNames for settings that have not changed. Only the users and groups of this host may have.
func (a *Agent) recheckNames(now time.Time) {
	if c := a.currentConfig(); len(c.LocalRules)+len(c.Triggers) > 0 {
		a.checkNames(now)
	}
}

// checkNames raises an alarm for each user or group that local rules and triggers name and this host lacks: the rule is
// for nobody, and the command fails. A mode of the socket in decimal is reported here, too. The socket's group and mirrors
// report themselves.
func (a *Agent) checkNames(time.Time) {
	a.naming.Lock()
	defer a.naming.Unlock()
	reported := func(key string) bool {
		return strings.HasPrefix(key, "local_rules") || strings.HasPrefix(key, "triggers") || key == config.SocketMode
	}
	c, missing := a.currentConfig(), map[string]bool{}
	c.Invitation, c.NetworkToken, c.FirstPolicy = "", "", "" // they have no names, and signatures are slow to check
	for _, f := range c.Check().Missing() {
		if f.Key == config.SocketMode {
			f.Message += ", then restart the agent"
		}
		if reported(f.Key) {
			missing[f.Key] = true
			a.alarms.Raise(alarmcode.PartClosed, f.Key, f.Message)
		}
	}
	for _, old := range a.alarms.List() {
		if old.Code == alarmcode.PartClosed && reported(old.Subject) && !missing[old.Subject] {
			a.alarms.Clear(old.Code, old.Subject)
		}
	}
}
