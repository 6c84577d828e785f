package acl

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/crdtstore/record"
)

// An invitation is a key that may only admit hosts, to one group. Its three lines mean to earlier versions what they say: an
// identity that has no rights, and a rule for a path that nobody uses.
//
//	identity invite-web 12D3KooW...
//	retired  12D3KooW... 2027-01-01T00:00:00Z      # no host comes by it after that
//	invite-web /.sys/invite/@web/30d/200 write     # into @web; gone when away for 30 days; at most 200 at a time
const invitePrefix = "/.sys/invite/"

// Limits of an invitation.
const (
	MaxAwayDays = 3650
	MaxInvited  = 10_000 // hosts

	// maxClockSkew is how far the clock of a host may be ahead. What it signed while it was further ahead does not say that it lives.
	maxClockSkew = 10 * time.Minute
)

// Invitation is what a text says about the key of one.
type Invitation struct {
	Name  string
	Key   record.PublicKey
	Group string    // with its @
	Until time.Time // no host comes by it after that
	Away  int       // days after which a host that nobody hears of is retired
	Hosts int       // at most so many at a time
}

// path returns the path of the rule.
func (i *Invitation) path() string {
	return fmt.Sprintf("%s%s/%dd/%d", invitePrefix, i.Group, i.Away, i.Hosts)
}

// Invitations returns what the text says about invitations, in the order of its rules. A key without a retired line is none, so
// that no host can invite others.
func (f *File) Invitations() (all []Invitation) {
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
			all = append(all, i)
		}
	}
	return all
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
		return nil
	})
}

// Guest is a host that came by an invitation.
type Guest struct {
	Identity
	By    []Invitation
	Seen  time.Time // the last time that it said it lives
	Until time.Time // when it was away for too long; zero: it was not
}

// Away returns how long it may be away.
func (g *Guest) Away() time.Duration {
	days := 0
	for _, i := range g.By {
		days = max(days, i.Away)
	}
	return time.Duration(days) * 24 * time.Hour
}

// Observer is the host that judges which hosts are gone.
type Observer struct {
	// Self lives, however long it was off. If it took itself for gone, it would drop all values that it may no longer read, and they
	// may be nowhere else.
	Self  record.PublicKey
	Now   time.Time
	Slept time.Duration // for how long it could hear nobody, if that has just ended
}

// WithHosts returns the policy for a network in which these hosts were seen: as if the text had lines for those that came by its
// invitations and live. The policy must come from Compile.
func (p *Policy) WithHosts(network record.NetworkID, seen []record.Sighting, o Observer) *Policy {
	if p == nil {
		return nil
	}
	guests := p.file.guests(seen, p.revoked, o)
	if len(guests) == 0 {
		return p
	}
	f := *p.file
	f.Identities, f.Groups, f.Retired = slices.Clip(f.Identities), slices.Clip(f.Groups), slices.Clip(f.Retired)
	sum := sha256.New()
	sum.Write(p.hash[:])
	for _, g := range guests {
		f.Identities = append(f.Identities, g.Identity)
		for _, i := range g.By {
			f.Groups = append(f.Groups, Group{Name: i.Group, Members: []string{g.Alias}})
		}
		if !g.Until.IsZero() {
			f.Retired = append(f.Retired, Retired{Key: g.Key, Until: g.Until})
		}
		fmt.Fprintln(sum, g.Identity, g.By, g.Until.UnixMilli())
	}
	with := compile(network, &f, p.texts)
	with.hash, with.guests, with.judge = p.hash, guests, [32]byte(sum.Sum(nil))
	return with
}

// Guests returns the hosts that came by invitations, in the order of their keys. They must not be changed.
func (p *Policy) Guests() []Guest { return p.orNone().guests }

// Absent returns the hosts that were away for longer than their invitations allow, the last to go first.
func (p *Policy) Absent() (hosts []record.PublicKey) {
	gone := slices.DeleteFunc(slices.Clone(p.Guests()), func(g Guest) bool { return g.Until.IsZero() })
	slices.SortStableFunc(gone, func(a, b Guest) int { return b.Until.Compare(a.Until) })
	for _, g := range gone {
		hosts = append(hosts, g.Key)
	}
	return hosts
}

// HostsSince returns the hosts that came by invitations since an earlier policy was made, and whether nothing else changed.
func (p *Policy) HostsSince(before *Policy) (hosts []record.PublicKey, only bool) {
	known := before.Guests()
	for _, g := range p.Guests() {
		switch {
		case len(known) == 0 || known[0].Key != g.Key:
			hosts = append(hosts, g.Key)
		case g.Identity != known[0].Identity || !g.Until.Equal(known[0].Until) || !slices.Equal(g.By, known[0].By):
			return nil, false
		default:
			known = known[1:]
		}
	}
	return hosts, len(known) == 0 && p.Hash() == before.Hash()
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

// Judge names all that the policy judges by: the text, and the hosts that came by its invitations.
func (p *Policy) Judge() [32]byte {
	if p.Guests() == nil {
		return p.Hash()
	}
	return p.judge
}

// keyEnd is what the name of a guest ends with. Nobody can make a key with the end of another one, so no host can take a name.
func keyEnd(key record.PublicKey) string { return "-" + key.String()[len(key.String())-12:] }

// guests returns the hosts that came by the invitations of a text, ordered by key. The text wins: a key or a name that it has is
// judged by the text alone. Only sets and maxima are used, so the order of the sightings does not matter.
func (f *File) guests(seen []record.Sighting, revoked map[record.PublicKey]bool, o Observer) (guests []Guest) {
	invitations := map[record.PublicKey][]Invitation{}
	for _, i := range f.Invitations() {
		if !revoked[i.Key] {
			invitations[i.Key] = append(invitations[i.Key], i)
		}
	}
	if len(invitations) == 0 || len(seen) == 0 {
		return nil
	}
	named := f.keys()
	seen = slices.Clone(seen)
	slices.SortFunc(seen, func(a, b record.Sighting) int {
		return cmp.Or(record.CompareKeys(a.Host, b.Host), cmp.Compare(a.At, b.At), cmp.Compare(a.Name, b.Name))
	})
	for len(seen) > 0 {
		key := seen[0].Host
		g := Guest{Identity: Identity{Alias: "host", Key: key}}
		for ; len(seen) > 0 && seen[0].Host == key; seen = seen[1:] {
			s := seen[0]
			switch {
			case s.By == key:
				if CheckAlias(s.Name) == nil {
					g.Alias = s.Name
				}
			case len(invitations[s.By]) > 0 && s.At.Milli() <= invitations[s.By][0].Until.UnixMilli():
				if !slices.ContainsFunc(g.By, func(i Invitation) bool { return i.Key == s.By }) {
					g.By = append(g.By, invitations[s.By]...)
				}
			default:
				continue
			}
			if at := time.UnixMilli(s.At.Milli()); g.Seen.IsZero() || at.Before(o.Now.Add(maxClockSkew)) {
				g.Seen = at
			}
		}
		end := keyEnd(key)
		g.Alias = g.Alias[:min(len(g.Alias), MaxAlias-len(end))] + end
		if len(g.By) == 0 || named[key] || f.Names(g.Alias) {
			continue
		}
		slices.SortStableFunc(g.By, func(a, b Invitation) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Name, b.Name)) })
		if until := g.Seen.Add(g.Away()); o.Now.After(until.Add(o.Slept)) && key != o.Self {
			g.Until = until
		}
		guests = append(guests, g)
	}
	return guests
}
