// Package access decides who calls the API of an agent, and what that caller may do.
//
// Local and Certificate return the Caller for the credentials of a socket and for a client certificate. A request carries
// its Caller in its context, and every handler asks it before it does or returns anything. A Caller only narrows: what the
// agent itself may not read or write, the store keeps from every caller.
package access

import (
	"context"
	"fmt"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Caller is who made a request, and what it may do.
type Caller struct {
	Rights
	Name string // for the log
	// Control: it may control the agent, and see all that the agent reports about itself, including names of paths.
	Control bool
	// Policy: it may see the policy texts, and apply another one that admins have signed.
	Policy bool
	// Privileged: it is root or the agent's own user, on the socket. Other callers cannot use up its connections and requests.
	Privileged bool
	// Mark ends the cursors that it is given. A cursor with another mark was given out under other rights, so nobody can
	// say what was missed since.
	Mark string
}

// Rights are what a caller may read and write, by the policy in force.
type Rights interface {
	MayRead(p *acl.Policy, path string) bool
	MayWrite(p *acl.Policy, path string) bool
}

// everything are the rights of a caller that acts as the agent.
type everything struct{}

func (everything) MayRead(*acl.Policy, string) bool  { return true }
func (everything) MayWrite(*acl.Policy, string) bool { return true }

// nothing are the rights of a request without a caller.
type nothing struct{}

func (nothing) MayRead(*acl.Policy, string) bool  { return false }
func (nothing) MayWrite(*acl.Policy, string) bool { return false }

// AsAgent returns a caller that may do whatever the agent itself may.
func AsAgent(name string) *Caller {
	return &Caller{Name: name, Rights: everything{}, Control: true, Policy: true}
}

// Unrestricted reports whether the caller may read and write whatever the agent itself may.
func (c *Caller) Unrestricted() bool {
	_, ok := c.Rights.(everything)
	return ok
}

// NameIn returns what {self} stands for in the rules of the caller, on the agent with this key; empty: nothing.
func (c *Caller) NameIn(p *acl.Policy, agent record.PublicKey) string {
	switch rights := c.Rights.(type) {
	case identityRights:
		return p.Alias(record.PublicKey(rights))
	case everything, localRights:
		return p.Alias(agent)
	}
	return ""
}

type callerKey struct{}

// WithCaller returns a context for requests that c makes.
func WithCaller(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of the request that ctx belongs to. If there is none it is one that may do nothing.
func CallerOf(ctx context.Context) *Caller {
	if c, ok := ctx.Value(callerKey{}).(*Caller); ok {
		return c
	}
	return &Caller{Name: "nobody", Rights: nothing{}}
}

// Equal reports whether two callers have one name, and rights from the same lines.
func (c *Caller) Equal(o *Caller) bool {
	return c.Name == o.Name && c.Mark == o.Mark && c.Control == o.Control && c.Policy == o.Policy
}

// ReadsAlike reports whether two policies let the caller read the same paths at and below a prefix.
func (c *Caller) ReadsAlike(a, b *acl.Policy, prefix string) bool {
	switch c.Rights.(type) {
	case everything, identityRights, subjectRights, localRights:
	default:
		return false // rights that a program has made may depend on anything in a policy
	}
	if before, after := c.MayRead(a, prefix), c.MayRead(b, prefix); before || after {
		return before == after // rules only allow, so those further down change nothing
	}
	for _, p := range []*acl.Policy{a, b} {
		for below := range p.Prefixes() {
			if record.Covers(prefix, below) && c.MayRead(a, below) != c.MayRead(b, below) {
				return false
			}
		}
	}
	return true
}

// DeniedByPolicy reports whether the caller may not read a path, and has its rights from the policy alone.
func (c *Caller) DeniedByPolicy(p *acl.Policy, path string) bool {
	switch rights := c.Rights.(type) {
	case identityRights:
		return !c.MayRead(p, path)
	case subjectRights:
		return len(rights.local) == 0 && !c.MayRead(p, path)
	}
	return false
}

// Denied returns the error for something that the caller or the agent may not do, such as "read /a".
func (c *Caller) Denied(what string) error {
	if _, local := c.Rights.(localRights); local {
		return denied(what+": denied by local_rules or the policy",
			"local_rules in the agent's configuration says what users of this host may do\n"+api.CodeDenied.Hint())
	}
	err := fmt.Errorf("%s: %w", what, crdtstore.ErrDenied)
	if _, byName := c.ByName(); byName {
		return denied(err.Error(), "local_rules in the agent's configuration can let "+c.Name+" read and write\n"+api.CodeDenied.Hint())
	}
	return err
}

// actAsAgent is the way to do what only callers may that act as the agent.
const actAsAgent = "do it on the agent's host, by its socket, as root or another user whom local_rules does not limit"

// CheckKnown refuses requests without a caller.
func (c *Caller) CheckKnown() error {
	if _, none := c.Rights.(nothing); none {
		return denied("nobody knows who calls", actAsAgent)
	}
	return nil
}

// CheckControl refuses callers that may not control the agent; what they asked for is for the message.
func (c *Caller) CheckControl(what string) error {
	if c.Control {
		return nil
	}
	return denied(what+" is for callers that act as this agent", actAsAgent)
}

// CheckPolicy refuses callers that may not see the policy.
func (c *Caller) CheckPolicy() error {
	if c.Policy {
		return nil
	}
	return denied("the policy is for identities that it names, and callers that act as this agent",
		actAsAgent+"; or with a certificate of an identity key")
}

// CheckReadAll refuses callers that may not read every path, as the answer to what can name any. Without a policy nobody
// may, except a caller that controls the agent and so can give it one.
func (c *Caller) CheckReadAll(p *acl.Policy, what string) error {
	if p == nil && c.Control || p != nil && c.MayRead(p, "/") {
		return nil
	}
	return denied(what+" can name any path, and is for callers that may read /", actAsAgent)
}

// CheckWrite judges operations by the caller's rights; the store judges them by the agent's. A condition reveals what is
// there, so it needs the right to read as well.
func (c *Caller) CheckWrite(p *acl.Policy, ops []crdtstore.Op) error {
	if p == nil {
		return crdtstore.ErrNoPolicy
	}
	for i := range ops {
		op := &ops[i]
		if !c.MayWrite(p, op.Path) {
			return c.Denied("write " + op.Path)
		}
		if (op.IfVersion != nil || op.MustExist) && !c.MayRead(p, op.Path) {
			return ConditionDenied(op.Path)
		}
	}
	return nil
}

// ConditionDenied is the error for a write whose condition would reveal what somebody may not read.
func ConditionDenied(path string) error {
	return denied(fmt.Sprintf("write %s: a condition needs the right to read the path", path),
		"leave the condition out; for a delete that is rm -f, allow_missing in the API")
}

func denied(message, hint string) error {
	return &api.Error{Code: api.CodeDenied, Err: crdtstore.ErrDenied, Message: message, Hint: hint}
}
