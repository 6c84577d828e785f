package acl

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
)

// Hosts that came by invitations are judged as if the text had lines for them. All hosts that ever came stay in the list, as what they
// wrote still counts. So the work for each is kept small, and questions about one host do not go through the list.

const (
	// maxClockSkew is how far the clock of a host may be ahead. What it signed while it was further ahead does not say that it lives.
	maxClockSkew = 10 * time.Minute
	// maxHeartbeatGap is the longest time between two heartbeats of a host that runs.
	maxHeartbeatGap = 12 * time.Hour
)

// Guest is a host that came by an invitation.
type Guest struct {
	Identity
	Name    string // by which it called itself first; its alias begins with it. Empty: it has given no valid one
	By      []Invitation
	Seen    time.Time // the last time that it said it lives
	Stopped bool      // it said then that its agent ends. It stays a member, but takes no place of its invitation
	Until   time.Time // when it was away for too long; zero: it was not

	FollowsHandovers bool // its last heartbeat is of a release that can follow a handover
}

// Away returns how long it may be away.
func (g *Guest) Away() time.Duration {
	days := 0
	for _, i := range g.By {
		days = max(days, i.Away)
	}
	return time.Duration(days) * 24 * time.Hour
}

// Permanent reports whether one of its invitations is.
func (g *Guest) Permanent() bool {
	return slices.ContainsFunc(g.By, func(i Invitation) bool { return i.Permanent })
}

// HeartbeatGap returns the longest time between two of its heartbeats while it runs.
func (g *Guest) HeartbeatGap() time.Duration { return min(g.Away()/4, maxHeartbeatGap) }

// CameBy reports whether the invitation with this key admits it.
func (g *Guest) CameBy(invitation record.PublicKey) bool {
	return slices.ContainsFunc(g.By, func(i Invitation) bool { return i.Key == invitation })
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
	f.Identities = slices.Grow(slices.Clip(f.Identities), len(guests))
	f.Groups = slices.Grow(slices.Clip(f.Groups), len(guests))
	f.Retired = slices.Clip(f.Retired)
	for _, g := range guests {
		f.Identities = append(f.Identities, g.Identity)
		for _, i := range g.By {
			f.Groups = append(f.Groups, Group{Name: i.Group, Members: []string{g.Alias}})
		}
		if !g.Until.IsZero() {
			f.Retired = append(f.Retired, Retired{Key: g.Key, Until: g.Until})
		}
	}
	with := compile(network, &f, p.texts)
	with.hash, with.guests, with.absent, with.judge = p.hash, guests, absent(guests), hashGuests(p.hash, guests)
	return with
}

// hashGuests returns the hash of a text with its guests. Agents compare it, and stores keep it.
func hashGuests(text [32]byte, guests []Guest) [32]byte {
	sum := sha256.New()
	sum.Write(text[:])
	var by string
	for i, g := range guests {
		if i == 0 || !slices.Equal(g.By, guests[i-1].By) {
			by = hashedForm(g.By)
		}
		fmt.Fprintln(sum, g.Identity, by, g.Until.UnixMilli())
	}
	return [32]byte(sum.Sum(nil))
}

// hashedForm returns invitations as all releases hash them. Permanent is left out; the hash of the text covers it.
func hashedForm(by []Invitation) string {
	each := make([]string, len(by))
	for n, i := range by {
		each[n] = fmt.Sprintf("{%v %v %v %v %v %v}", i.Name, i.Key, i.Group, i.Until, i.Away, i.Hosts)
	}
	return "[" + strings.Join(each, " ") + "]"
}

// absent returns the guests that were away for too long, the last to go first.
func absent(guests []Guest) (hosts []record.PublicKey) {
	var gone []*Guest
	for i := range guests {
		if !guests[i].Until.IsZero() {
			gone = append(gone, &guests[i])
		}
	}
	slices.SortFunc(gone, func(a, b *Guest) int { return b.Until.Compare(a.Until) })
	for _, g := range gone {
		hosts = append(hosts, g.Key)
	}
	return hosts
}

// Guests returns the hosts that came by invitations, in the order of their keys. They must not be changed.
func (p *Policy) Guests() []Guest { return p.orNone().guests }

// Guest returns the host with this key, if it came by an invitation and the text does not name it.
func (p *Policy) Guest(k record.PublicKey) (Guest, bool) {
	i, found := slices.BinarySearchFunc(p.Guests(), k, func(g Guest, k record.PublicKey) int { return record.CompareKeys(g.Key, k) })
	if !found {
		return Guest{}, false
	}
	return p.guests[i], true
}

// Invited reports whether k is one of Guests.
func (p *Policy) Invited(k record.PublicKey) bool {
	_, found := p.Guest(k)
	return found
}

// Stopped reports whether k is one of Guests, and has said that its agent ends.
func (p *Policy) Stopped(k record.PublicKey) bool {
	g, _ := p.Guest(k)
	return g.Stopped
}

// Permanent reports whether k is one of Guests, and came by a permanent invitation.
func (p *Policy) Permanent(k record.PublicKey) bool {
	g, _ := p.Guest(k)
	return g.Permanent()
}

// InvitesPermanently reports whether the text has a permanent invitation, open or ended.
func (p *Policy) InvitesPermanently() bool {
	p = p.orNone()
	p.permanent.once.Do(func() {
		p.permanent.exists = slices.ContainsFunc(p.file.Invitations(), func(i Invitation) bool { return i.Permanent })
	})
	return p.permanent.exists
}

// Absent returns the hosts that were away for longer than their invitations allow, the last to go first. They must not be changed.
func (p *Policy) Absent() []record.PublicKey { return p.orNone().absent }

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

// Judge names all that the policy judges by: the text, and the hosts that came by its invitations.
func (p *Policy) Judge() [32]byte {
	if p.Guests() == nil {
		return p.Hash()
	}
	return p.judge
}

// keyEndLength is how many characters of a key a full name has.
const keyEndLength = 12

// keyEnd returns the suffix of a guest's name: the last characters of its key. Nobody can make a key that ends like a given one,
// so no host can take the name of another.
func keyEnd(key record.PublicKey) string {
	id := key.String()
	return "-" + id[len(id)-keyEndLength:]
}

// GuestAlias returns the name in the policy of an invited host that calls itself by this name.
func GuestAlias(name string, key record.PublicKey) string {
	end := keyEnd(key)
	name = cmp.Or(name, "host")
	return name[:min(len(name), record.MaxHeartbeatName)] + end
}

// guests returns the hosts that came by the invitations of a text, ordered by key. The text wins: a key or a name that it has is
// judged by the text alone. The sightings are sorted first, so their order does not matter.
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
	named, names := f.keys(), f.NameSet()
	seen = slices.Clone(seen)
	slices.SortFunc(seen, func(a, b record.Sighting) int {
		if a.Host != b.Host {
			return record.CompareKeys(a.Host, b.Host)
		}
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Name, b.Name), record.CompareKeys(a.By, b.By))
	})
	guests = make([]Guest, 0, len(seen)/2) // a host has an admission and a heartbeat
	for len(seen) > 0 {
		key, n := seen[0].Host, 1
		for n < len(seen) && seen[n].Host == key {
			n++
		}
		g := guestOf(seen[:n], invitations, o)
		seen = seen[n:]
		if len(g.By) == 0 || named[key] || names[g.Alias] {
			continue
		}
		guests = append(guests, g)
	}
	return guests
}

// guestOf sums up the sightings of one host, which come in the order of time.
func guestOf(seen []record.Sighting, invitations map[record.PublicKey][]Invitation, o Observer) (g Guest) {
	g.Key = seen[0].Host
	last := record.Renames // the pulse of the sighting that counts as the last one
	for _, s := range seen {
		pulse := record.Renames
		switch {
		case s.By == g.Key:
			pulse = s.Pulse()
			// Another name would void what the host wrote below {self}. So would undoing a rename by an earlier release.
			if (g.Name == "" || pulse == record.Renames) && CheckAlias(s.Name) == nil {
				g.Name = s.Name
			}
		case len(invitations[s.By]) > 0 && s.At.Milli() <= invitations[s.By][0].Until.UnixMilli():
			if !g.CameBy(s.By) {
				g.By = append(g.By, invitations[s.By]...)
			}
		default:
			continue
		}
		if at := time.UnixMilli(s.At.Milli()); g.Seen.IsZero() || at.Before(o.Now.Add(maxClockSkew)) {
			g.Seen, last = at, pulse
		}
	}
	g.Alias, g.Stopped = GuestAlias(g.Name, g.Key), last == record.Stops
	g.FollowsHandovers = last != record.Renames // pulses came with the same release
	slices.SortStableFunc(g.By, func(a, b Invitation) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Name, b.Name)) })
	until := g.Seen.Add(g.Away())
	if last != record.Renames && last != record.Stops {
		until = until.Add(g.HeartbeatGap()) // it may have run for so long after its last heartbeat
	}
	if o.Now.After(until.Add(o.Slept)) && g.Key != o.Self && !g.Permanent() {
		g.Until = until
	}
	return g
}
