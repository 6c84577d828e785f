package agent

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/text/shell"
)

// leaveWait is how long a stop waits for other hosts.
const leaveWait = 3 * time.Second

// joinWait is how long a new host of a fleet asks the bootstrap hosts before it takes the first policy.
const joinWait = 3 * time.Second

// readInvitation reads the invitation of this host. A member needs none, so its file may be gone.
func (r *running) readInvitation() (err error) {
	c, log := &r.config, r.agent.log
	r.invitation, err = c.ReadInvitation()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err != nil && c.SetsInvitation() {
		log.Warn("this host starts without its invitation", "error", err)
	}
	if file := c.ExposedInvitation(); file != "" {
		log.Warn("every user can read the invitation, and add hosts with it", "file", file, "hint", "chmod o-r "+shell.Quote(file))
	}
	return nil
}

// beginWith takes the first policy. A host that has a permanent invitation of that text asks the other hosts first, because the
// invitation may have been withdrawn since. If nobody admits or refuses it, it admits itself, so that it can take writes
// and meet other new hosts. It stays new until its first sync.
func (r *running) beginWith(ctx context.Context, text []byte) error {
	first, err := acl.ParseSigned(text)
	if err != nil || r.invitation.Key == nil || first.File.HasKey(record.KeyOf(r.agent.key)) {
		return r.store.SetPolicy(ctx, text)
	}
	i, known := first.File.Invitation(record.KeyOf(r.invitation.Key))
	switch {
	case !known && r.config.SetsInvitation(): // the invitation is newer than the text, so only a member can admit this host
		return nil
	case !i.Permanent:
		return r.store.SetPolicy(ctx, text)
	case r.store.AgentTime().After(i.Until):
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, joinWait)
	defer cancel()
	if refused := r.node.Join(asking); refused || r.store.Policy() != nil || ctx.Err() != nil {
		return nil
	}
	if _, err := r.store.FirstBlock(ctx); err != nil { // first, so that the policy has this host from its first moment
		return err
	}
	return r.store.SetPolicy(ctx, text)
}

// unmet reports whether this host has yet to learn who else is in its network: it is new, or has founded the network alone. The members
// of its policy are then not all that there are.
func (r *running) unmet() bool {
	if r.firstSync.Pending() {
		return true
	}
	return r.store.Policy().Invited(record.KeyOf(r.agent.key)) && !r.store.EverSynced() && !r.node.BootstrapIsSelf()
}

// membersToHear returns the members, for the wait until this host has caught up. The zero key stands for those that it has yet to meet.
func (r *running) membersToHear() []record.PublicKey {
	members := r.store.Policy().Members()
	if len(members) == 1 && r.unmet() {
		return append(members, record.PublicKey{})
	}
	return members
}

// invitationAdvice says what a host with an invitation and without a policy waits for.
func (r *running) invitationAdvice() string {
	t := r.invitation.Token
	switch {
	case t == nil:
		return "the invitation admits this host once it reaches a member; if those under bootstrap are gone, name another: " +
			"syncagent join @FILE --peer HOST:PORT, then syncagent reload"
	case t.Expired(r.store.AgentTime()):
		return "the invitation ended on " + t.Expires.Format(time.DateOnly) + ": give this host a new one from " +
			"`syncagent acl invite @GROUP --permanent --until 365d` (without --permanent for hosts that come and go), and restart the agent"
	}
	return "the invitation admits this host once it reaches a member; if those under bootstrap are gone, name another there, then syncagent reload"
}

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
	case r.invitation.Key == nil && !p.Invited(self):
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
