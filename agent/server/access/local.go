package access

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// LocalRule says what a user or a group of this host may do by the socket, or a name in a certificate over TLS.
type LocalRule struct {
	User  string   // name, number, "cn:NAME" or "spiffe://..."; this or Group
	Group string   // name or number
	Rules []string // "/PATH read", "/PATH write", "/PATH rw" or "control"; these or As
	As    string   // alias in the policy: may what that identity may
}

// controlRule lets a local user control the agent.
const controlRule = "control"

// CheckRule reports what is wrong with an element of LocalRule.Rules.
func CheckRule(text string) error {
	if text == controlRule {
		return nil
	}
	_, err := parsePathRule(text)
	return err
}

// LocalRules are rules whose users and groups were looked up on this host.
type LocalRules []localRule

type localRule struct {
	user, group int    // -1: not by this
	subject     string // the name in a certificate; empty: the rule is for the socket
	control     bool
	paths       []pathRule
	as          string
	text        string // for marks: equal when the rights are
}

type pathRule struct {
	prefix string
	op     acl.Op
}

var pathOps = map[string]acl.Op{"read": acl.Read, "write": acl.Write, "rw": acl.Read | acl.Write}

func parsePathRule(text string) (pathRule, error) {
	path, op, _ := strings.Cut(text, " ")
	r := pathRule{op: pathOps[strings.TrimSpace(op)]}
	if r.op == 0 {
		return r, fmt.Errorf("want \"/PATH read\", \"/PATH write\", \"/PATH rw\" or \"control\", not %q", text)
	}
	var err error
	r.prefix, err = record.CleanPrefix(path)
	return r, err
}

// ParseLocalRules looks up the users and groups of rules. A rule whose user or group this host does not have applies to
// nobody; elements of Rules that CheckRule refuses allow nothing.
func ParseLocalRules(list []LocalRule) LocalRules {
	rules := make(LocalRules, len(list))
	for i := range list {
		rules[i] = list[i].parse()
	}
	return rules
}

func (c *LocalRule) parse() localRule {
	r := localRule{user: -1, group: -1, as: c.As, text: fmt.Sprintf("%q as %q", c.Rules, c.As)}
	if IsCertificateName(c.User) {
		r.subject = c.User
	} else if id, err := usertext.User(c.User); c.User != "" && err == nil {
		r.user = id
	}
	if id, err := usertext.Group(c.Group); c.Group != "" && err == nil {
		r.group = id
	}
	for _, text := range c.Rules {
		if text == controlRule {
			r.control = true
		} else if p, err := parsePathRule(text); err == nil {
			r.paths = append(r.paths, p)
		}
	}
	return r
}

// Local returns the caller for the credentials of a socket; own is the agent's user. Without rules for the socket every
// caller acts as the agent. Root and the agent's own user do in any case: they can read the store and the key.
func (l LocalRules) Local(own uint32, of Credentials) (*Caller, error) {
	name := fmt.Sprintf("uid %d", of.UID)
	if of.UID == noID {
		name = "uid unknown"
	}
	privileged := of.UID == 0 || of.UID == own
	limited := slices.ContainsFunc(l, func(r localRule) bool { return r.subject == "" })
	if !limited || privileged {
		c := AsAgent(name)
		c.Privileged = privileged
		return c, nil
	}
	var mine localRights
	control, text := false, ""
	for _, r := range l {
		if int64(r.user) != int64(of.UID) && !slices.ContainsFunc(of.Groups, func(g uint32) bool { return int64(r.group) == int64(g) }) {
			continue
		}
		mine = append(mine, r)
		control = control || r.control
		text += r.text + "\n"
	}
	if len(mine) == 0 && of.UID == noID {
		return nil, denied("the agent cannot tell who calls: its user namespace does not have the caller's user",
			"run the agent without PrivateUsers= in its unit; in a container, map the user into it")
	}
	if len(mine) == 0 {
		return nil, denied(fmt.Sprintf("no local rule is for user %d or its groups", of.UID),
			"local_rules in the agent's configuration says who may use its socket")
	}
	return &Caller{Name: name, Rights: mine, Control: control, Policy: control, Mark: markOf(text)}, nil
}

// markOf returns the mark of rights from a text that says what they are.
func markOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:6])
}

// localRights are those of all the rules that apply to a user.
type localRights []localRule

func (l localRights) MayRead(p *acl.Policy, path string) bool {
	return l.may(acl.Read, path, func(as record.PublicKey) bool { return p.MayReadPath(as, path) }, p)
}

func (l localRights) MayWrite(p *acl.Policy, path string) bool {
	return l.may(acl.Write, path, func(as record.PublicKey) bool { return p.MayWritePath(as, path) }, p)
}

// may reports whether a rule allows op at a path, or an identity as which the user acts may do it.
func (l localRights) may(op acl.Op, path string, identity func(record.PublicKey) bool, p *acl.Policy) bool {
	return slices.ContainsFunc(l, func(r localRule) bool {
		as, ok := p.KeyOf(r.as)
		return ok && identity(as) || slices.ContainsFunc(r.paths, func(x pathRule) bool { return x.op&op != 0 && record.Covers(x.prefix, path) })
	})
}
