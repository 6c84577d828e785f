package agent

import (
	"context"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/record"
	"syncagent/internal/atomicfile"
)

// leaveWait is how long a stop waits for other hosts.
const leaveWait = 3 * time.Second

// leave lets others fetch the last writes of this host before its network closes, and frees the place of an invited host.
func (r *running) leave(ctx context.Context) {
	r.saveAlias(time.Now())
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	if err := r.responder().BeforeStop(ctx); err != nil {
		r.agent.log.Warn("agent stops before other hosts have all from it", "error", err,
			"hint", "before this host goes for good, start the agent and run: syncagent leave")
	}
}

// alias returns the name that the policy has for this host, or will have, if it has an invitation. Otherwise it is empty.
func (r *running) alias() string {
	self, p := record.KeyOf(r.agent.key), r.store.Policy()
	switch name := p.Alias(self); {
	case !r.invited && !p.Invited(self):
		return ""
	case name != "":
		return name
	}
	return acl.GuestAlias(r.config.AgentName(), self)
}

// saveAlias keeps the name of an invited host for `syncagent id` while the agent is off: the configuration may have another by then.
func (r *running) saveAlias(time.Time) {
	self := record.KeyOf(r.agent.key)
	line := acl.Identity{Alias: r.alias(), Key: self}.String() + "\n"
	if r.alias() == "" || !r.store.Policy().Known(self) || line == r.savedAlias {
		return
	}
	r.savedAlias = line
	if err := atomicfile.Write(r.config.AliasFile(), []byte(line), 0o644); err != nil {
		r.agent.log.Warn("name of this host not saved", "error", err)
	}
}
