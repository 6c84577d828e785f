package acl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// An invitation is a key that may only admit hosts, to one group. Its lines mean to earlier versions what they say: an
// identity that has no rights, and a rule for a path that nobody uses.
//
//	identity invite-web 12D3KooW...
//	retired  12D3KooW... 2027-01-01T00:00:00Z      # no host comes by it after that
//	invite-web /.sys/invite/@web/30d/200 write     # into @web; gone when away for 30 days; at most 200 at a time
//	invite-web /.sys/invite/permanent write        # optional: its hosts are never gone. Earlier versions go by the days above
//	invite-web /.sys/invite/withdrawn write        # optional: an admin has retired it, so nobody is reminded to renew it
const (
	invitePrefix  = "/.sys/invite/"
	permanentPath = invitePrefix + "permanent"
	withdrawnPath = invitePrefix + "withdrawn"
)

// renewalNotice is how long before its end a permanent invitation is due for renewal.
const renewalNotice = 30 * 24 * time.Hour

// Limits of an invitation.
const (
	MaxAwayDays = 3650
	MaxInvited  = 10_000 // hosts
)

// Invitation is what a text says about the key of one.
type Invitation struct {
	Name  string
	Key   record.PublicKey
	Group string    // with its @
	Until time.Time // no host comes by it after that
	Away  int       // days after which a host that nobody hears of is retired
	Hosts int       // at most so many at a time

	// Permanent hosts stay until an admin removes them: they are not retired for silence, and a stop of the agent is no departure.
	Permanent bool
}

// InvitationGrace is how long an invitation stays open after it was retired: the clocks of hosts that came by it may be ahead.
const InvitationGrace = time.Minute

// Ended reports whether the invitation has expired or was retired, although its grace may still last.
func (i *Invitation) Ended(now time.Time) bool {
	return !i.Until.After(now.Add(2 * InvitationGrace)) // the admin's clock may be ahead, too
}

// RenewCommand returns the command that makes another invitation on the same terms, for hints.
func (i *Invitation) RenewCommand() string {
	if i.Permanent {
		return fmt.Sprintf("syncagent acl invite %s --permanent --until 365d --hosts %d", shell.Quote(i.Group), i.Hosts)
	}
	return fmt.Sprintf("syncagent acl invite %s --away %dd --hosts %d", shell.Quote(i.Group), i.Away, i.Hosts)
}

// path returns the path of the rule.
func (i *Invitation) path() string {
	return fmt.Sprintf("%s%s/%dd/%d", invitePrefix, i.Group, i.Away, i.Hosts)
}

// Invitations returns what the text says about invitations, in the order of its rules. A key without a retired line is none, so
// that no host can invite others. A nil File, as of a host without a policy, has none.
func (f *File) Invitations() (all []Invitation) {
	if f == nil {
		return nil
	}
	for _, r := range f.Rules {
		if r.Op != Write || !strings.HasPrefix(r.Path, invitePrefix) {
			continue
		}
		terms := strings.Split(r.Path[len(invitePrefix):], "/")
		if len(terms) != 3 || !isGroupName(terms[0]) {
			continue
		}
		i := Invitation{Name: r.Subject, Group: terms[0]}
		i.Away, _ = strconv.Atoi(strings.TrimSuffix(terms[1], "d"))
		i.Hosts, _ = strconv.Atoi(terms[2])
		id := slices.IndexFunc(f.Identities, func(id Identity) bool { return id.Alias == r.Subject })
		if id < 0 || r.Path != i.path() || i.Away < 1 || i.Away > MaxAwayDays || i.Hosts < 1 || i.Hosts > MaxInvited {
			continue
		}
		i.Key = f.Identities[id].Key
		if end := slices.IndexFunc(f.Retired, func(o Retired) bool { return o.Key == i.Key }); end >= 0 {
			i.Until = f.Retired[end].Until
			i.Permanent = f.marks(i, permanentPath)
			all = append(all, i)
		}
	}
	return all
}

// marks reports whether the text has one of the optional rules for an invitation.
func (f *File) marks(i Invitation, path string) bool {
	return slices.ContainsFunc(f.Rules, func(r Rule) bool { return r.Subject == i.Name && r.Op == Write && r.Path == path })
}

// Reminds reports whether the end of an invitation brings a reminder to renew it: it is permanent, and no admin has retired it.
func (f *File) Reminds(i Invitation) bool { return i.Permanent && !f.marks(i, withdrawnPath) }

// withdraw marks a permanent invitation as ended on purpose, which its date cannot say. It reports whether that is new.
func (d *document) withdraw(f *File, i Invitation) bool {
	if !f.Reminds(i) {
		return false
	}
	d.append(i.Name + " " + withdrawnPath + " write")
	return true
}

// InvitationsToRenew returns the last permanent invitation of each group, if it ends within 30 days or has ended, and was not retired.
func (p *Policy) InvitationsToRenew(now time.Time) (due []Invitation) {
	permanent := slices.DeleteFunc(p.File().Invitations(), func(i Invitation) bool { return !i.Permanent || p.Revoked(i.Key) })
	for _, i := range permanent {
		renewed := slices.ContainsFunc(permanent, func(o Invitation) bool { return o.Group == i.Group && o.Until.After(i.Until) })
		if !renewed && i.Until.Before(now.Add(renewalNotice)) && p.file.Reminds(i) {
			due = append(due, i)
		}
	}
	return due
}

// Invitation returns the invitation with a key, if the text has it.
func (f *File) Invitation(key record.PublicKey) (Invitation, bool) {
	for _, i := range f.Invitations() {
		if i.Key == key {
			return i, true
		}
	}
	return Invitation{}, false
}

// InvitationName returns a name for a new invitation to a group that the text does not use yet.
func (f *File) InvitationName(group string) string {
	first := "invite-" + strings.TrimPrefix(group, "@")
	name := first
	for n := 2; f.Names(name); n++ {
		name = fmt.Sprintf("%s-%d", first, n)
	}
	return name
}

// Replicates reports whether a rule makes the hosts of a group members.
func (f *File) Replicates(group string) bool {
	return slices.ContainsFunc(f.Rules, func(r Rule) bool { return r.Op == Peer && (r.Subject == group || r.Subject == "*") })
}

// Invite returns the unsigned text with the lines of a new invitation.
func Invite(text []byte, i Invitation) ([]byte, error) {
	text, err := Admit(text, Identity{Alias: i.Name, Key: i.Key}.String(), "")
	if err != nil {
		return nil, err
	}
	text, err = Retire(text, i.Key, i.Until)
	if err != nil {
		return nil, err
	}
	return edit(text, "invite", func(_ *File, d *document) error {
		d.append(i.Name + " " + i.path() + " write")
		if i.Permanent {
			d.append(i.Name + " " + permanentPath + " write")
		}
		return nil
	})
}

// GuestLines returns the lines that the text would need for its guests.
func (p *Policy) GuestLines() string {
	var b strings.Builder
	for _, g := range p.Guests() {
		fmt.Fprintln(&b, g.Identity)
		for _, i := range g.By {
			fmt.Fprintln(&b, "group", i.Group, g.Alias)
		}
	}
	return b.String()
}

// Adopt returns the unsigned text with lines for a host that came by its invitations, so that the host stays what it is without them.
// All has the lines of the text, and those of GuestLines. If the text names the key already, it stays as it is.
func Adopt(text []byte, all *File, key record.PublicKey) ([]byte, error) {
	text = Unsigned(text)
	f, err := Parse(text)
	if err != nil || f.keys()[key] {
		return text, err
	}
	id := Identity{Alias: all.AliasOf(key), Key: key}
	for _, g := range all.Groups {
		if err == nil && slices.Contains(g.Members, id.Alias) {
			text, err = Admit(text, id.String(), g.Name)
		}
	}
	return text, err
}
