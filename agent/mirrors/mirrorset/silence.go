package mirrorset

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/staging"
	"syncagent/internal/record"
)

// Silence is not death: a host that hears nobody cannot tell whether a backend has stopped renewing its value. So a template asks its
// agent before it drops an expired value from a safe list. A value that was renewed stays until the host has heard, since the expiry,
// from half of the members that it was in touch with at the last renewal.

// fetchWait is how long a value stays after that if a later version has been announced, but not sent: a member that may not read
// a path passes on its blocks without the values.
const fetchWait = 5 * time.Second

// farFetchWait is the same in a large network. A host that has just started hears from all members at once there, through a census, but
// has yet to connect to those that have the values.
const farFetchWait = 30 * time.Second

// Hearing is what a p2p.Node knows and asks about members.
type Hearing interface {
	Heard() map[record.PublicKey]time.Time
	Hear(member record.PublicKey)
	LastHeard() map[record.PublicKey]time.Time

	// In a sparse network, this host may not be connected to all running members.
	Sparse() bool
	CatchUpWith(ctx context.Context, member record.PublicKey) error
	Census(ctx context.Context) map[record.PublicKey][]record.PublicKey
}

// silence answers that question. It is safe for concurrent use.
type silence struct {
	store    staging.Store
	network  Hearing // nil: this host is in touch with nobody
	contacts *contacts
	far      farMembers
	census   census

	mu       sync.Mutex
	fetching map[string]time.Time // by the version that has expired: since when only a later one is waited for
}

func newSilence(o Options, file string) *silence {
	return &silence{
		store: o.Store, network: o.Hearing, contacts: openContacts(file, o.Log), fetching: map[string]time.Time{},
	}
}

// look notes which members this host is in touch with, and returns the connected ones.
func (s *silence) look() (connected map[record.PublicKey]time.Time) {
	rights := s.store.Policy()
	if s.network == nil || rights == nil {
		return nil
	}
	connected = s.network.Heard()
	now := s.store.AgentTime()
	namedBy, _ := s.census.last()
	inTouch := make(map[record.PublicKey]time.Time, len(namedBy))
	for member := range namedBy {
		if rights.Member(member) && !s.contacts.leftLately(member, now) {
			inTouch[member] = time.Time{}
		}
	}
	maps.Copy(inTouch, connected)
	s.contacts.note(inTouch, rights.Member, now)
	return connected
}

// keep returns those of the values that stay in their lists, and asks the members that have not been heard yet.
func (s *silence) keep(ctx context.Context, asked []*apiv1.ListedValue) (kept []*apiv1.ListedValue, err error) {
	connected := s.look() // before the store is read, which then has all that these members have said
	had, later := make([]*apiv1.KnownRequest_Version, len(asked)), make([]*apiv1.KnownRequest_Version, len(asked))
	for i, v := range asked {
		had[i] = &apiv1.KnownRequest_Version{Path: v.GetPath(), Version: v.GetVersion()}
		later[i] = &apiv1.KnownRequest_Version{Path: v.GetPath(), Version: record.Version{}.String()}
	}
	answers, err := kv.NewDirect(s.store.Files()).Known(ctx, slices.Concat(had, later))
	if err != nil {
		return nil, err
	}
	rights := s.store.Policy()
	hasLeft := func(member record.PublicKey) bool {
		_, there := connected[member]
		return !there && rights.Stopped(member)
	}
	awaited := map[record.PublicKey]bool{}
	for i, v := range asked {
		e, renewed := expiryOf(v, answers[i])
		if !renewed {
			continue
		}
		heard, silent := s.contacts.since(e.at, e.written, e.seen)
		heard, silent = slices.DeleteFunc(heard, hasLeft), slices.DeleteFunc(silent, hasLeft)
		vouched, silent := s.vouch(silent, e, connected)
		heard = append(heard, vouched...)
		members, announced := len(heard)+len(silent), !answers[len(asked)+i].GetKnown()
		if len(heard) >= len(silent) && (members == 0 || !announced || s.fetchedLongEnough(e.version)) {
			continue
		}
		for _, member := range silent {
			awaited[member] = true
		}
		if _, at := s.census.last(); at.Before(e.countsFrom()) {
			s.census.want()
		}
		kept = append(kept, &apiv1.ListedValue{Path: v.GetPath(), RenewedMs: e.written.UnixMilli(), Heard: uint32(len(heard)), Members: uint32(members)})
	}
	s.ask(awaited, connected)
	return kept, nil
}

// ask has each of some members asked, or else the neighbours that have named it. It does not block.
func (s *silence) ask(members map[record.PublicKey]bool, connected map[record.PublicKey]time.Time) {
	namedBy, _ := s.census.last()
	for member := range members {
		_, there := connected[member]
		switch {
		case there:
			s.network.Hear(member)
		case len(namedBy[member]) == 0:
			s.far.want(member)
		default:
			for _, neighbour := range namedBy[member] {
				s.network.Hear(neighbour)
			}
		}
	}
}

// expiry is the end of a value that was renewed.
type expiry struct {
	version string // that has expired
	at      time.Time
	// The last renewal was written, and seen by the template; the second is zero if it is not known. A renewal can be written while
	// the host is cut off and arrive later, and a service that was paused can see it when the host is cut off. So both count.
	written, seen time.Time
}

// expiryOf returns false if a listed value is gone for another reason than its expiry, or was never renewed.
func expiryOf(v *apiv1.ListedValue, known *apiv1.KnownResponse_Answer) (e expiry, renewed bool) {
	last := known.GetDeleted()
	version, _, err := record.ParseVersion(last.GetVersion())
	if err != nil || last.GetExpires() == nil || known.GetRevoked() || known.GetRollout() {
		return e, false
	}
	e = expiry{version: last.GetVersion(), at: last.GetExpires().AsTime(), written: version.HLC.Time()}
	if known.GetRenewed() != nil && known.GetRenewed().AsTime().After(e.written) { // files know a value by its first version
		e.written = known.GetRenewed().AsTime()
	}
	if v.GetRenewedMs() > 0 {
		e.seen = time.UnixMilli(v.GetRenewedMs())
	}
	return e, known.GetRenewed() != nil || !e.seen.IsZero()
}

// fetchedLongEnough reports whether fetchWait or farFetchWait has passed since the first call for a version.
func (s *silence) fetchedLongEnough(version string) bool {
	wait := fetchWait
	if s.sparse() {
		wait = farFetchWait
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	since, known := s.fetching[version]
	if !known {
		s.fetching[version] = time.Now()
	}
	return known && time.Since(since) >= wait
}

// tick does what is due every second.
func (s *silence) tick() {
	s.look()
	s.contacts.saveSoon()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.fetching, func(_ string, since time.Time) bool { return time.Since(since) > time.Minute })
}
