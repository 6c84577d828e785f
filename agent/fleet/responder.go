package fleet

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"syncagent/acl"
	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostquestion"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// Responder answers the questions of other members. Of paths that the asker may not read, it reveals only whether it holds a version,
// and how far it is with the asker's own.
type Responder struct {
	Self      record.PublicKey
	Network   record.NetworkID
	Store     kv.Store
	Mirrors   Mirrors
	Alarms    *alarm.Alarms
	Peers     Peers
	Ask       hostquestion.Ask
	Now       func() time.Time // agent time
	Serves    func() bool      // false while the agent starts or stops
	URL       func() string    // of the API by TLS, see listen.Listeners
	Leaver    Leaver           // nil: this agent cannot leave
	Copies    Copies
	Modes     ModeHolder
	Holders   Holders
	Departure *Departure
	Alias     func() string // the name by which the policy knows an invited host, empty for others; may be nil

	// SayLeft tells the members that this host has left, see mirrorset.Set. It may be nil.
	SayLeft func(ctx context.Context)
	// Unregister deletes the registrations of this host, or with false brings them back. It may be nil.
	Unregister func(ctx context.Context, leaves bool) error
	// EverRegistered returns whether this host has ever written each registration from the services file, by name. It may be nil.
	EverRegistered func() map[string]bool
	// Unmet reports whether this host has yet to learn who else is in its network. It may be nil.
	Unmet func() bool
	// Joining says to people what a host waits for while it is Unmet. It may be nil.
	Joining func() []string
	// NoPolicyHint says what a host without a policy waits for, or returns "". It may be nil.
	NoPolicyHint func() string
}

const faultLeaving = "it is leaving, so its copy does not count"

// Progress returns how far this agent is with versions of paths. Hosts poll it, so it waits only for mirrors in other processes, and
// only briefly. The asker may be this agent.
func (o Responder) Progress(asker record.PublicKey, list []progress.PathVersion, want progress.Stage) progress.Progress {
	out := progress.Progress{Of: make([]progress.Reached, len(list))}
	rights := o.Store.Policy()
	if rights == nil {
		return out
	}
	mayRead := func(prefix string) bool { return asker == o.Self || rights.MayReadPath(asker, prefix) }
	own := o.ownAmong(asker, list, mayRead)
	told := slices.DeleteFunc(slices.Clone(list), func(p progress.PathVersion) bool { return !mayRead(p.Path) && !own[p] })
	if want == progress.StageTriggered {
		o.Mirrors.Hurry(told)
	} else {
		o.Mirrors.Ask(told)
	}
	snap, err := o.Store.Snapshot()
	if err != nil {
		return out // the agent stops
	}
	defer snap.Close()
	behind := sync.OnceValues(func() (time.Duration, bool) { return o.behind(asker) }) // it may list all peers
	for i, placed := range list {
		if record.Reserved(placed.Path) {
			continue
		}
		if !mayRead(placed.Path) && !own[placed] {
			out.Of[i] = o.onlyStored(snap, rights, asker, placed)
			continue
		}
		if asker != o.Self && !rights.MayReadPath(o.Self, placed.Path) {
			out.Fault = cmp.Or(out.Fault, holdup.Reason{Kind: holdup.Unreadable})
			continue
		}
		reached, fault, err := o.one(snap, placed, want, mayRead, behind)
		if err != nil {
			fault = holdup.Fault("its store cannot be read") // it has an alarm
		}
		if own[placed] {
			reached.Shown = record.Version{}
			fault = withoutPaths(fault, rights)
		}
		out.Of[i], out.Fault = reached, cmp.Or(out.Fault, fault)
	}
	return out
}

// ownAmong returns the versions that the asker may not read, but has written or has relayed for a client. It learns as much of them as a
// caller that may only write.
func (o Responder) ownAmong(asker record.PublicKey, list []progress.PathVersion, mayRead func(path string) bool) map[progress.PathVersion]bool {
	rights := o.Store.Policy()
	hidden := slices.DeleteFunc(slices.Clone(list), func(p progress.PathVersion) bool {
		return mayRead(p.Path) || record.Reserved(p.Path) || !rights.MayReadPath(o.Self, p.Path)
	})
	if len(hidden) == 0 || !rights.Member(asker) {
		return nil
	}
	snap, err := o.Store.Snapshot()
	if err != nil {
		return nil // the agent stops
	}
	defer snap.Close()
	own := map[progress.PathVersion]bool{}
	byWrite := map[record.ID]bool{}
	for _, p := range hidden {
		came, known := byWrite[p.Version.Write]
		if !known {
			came, _ = snap.CameFrom(asker, o.Network.PathKey(p.Path), p.Version) // a store that cannot be read has an alarm
			byWrite[p.Version.Write] = came
		}
		own[p] = came
	}
	return own
}

// onlyStored tells a member that may not read a path whether a version is stored here, and nothing else.
func (o Responder) onlyStored(snap kv.Snapshot, rights *acl.Policy, asker record.PublicKey, placed progress.PathVersion) (r progress.Reached) {
	if !rights.MayReadPath(o.Self, placed.Path) || !rights.Member(asker) {
		return r
	}
	if stored, err := snap.Holds(o.Network.PathKey(placed.Path), placed.Version); err == nil && stored {
		r.Stage = progress.StageStored
	}
	return r
}

// one returns how far the agent is with one path, and what holds it up on the way to want.
func (o Responder) one(snap kv.Snapshot, placed progress.PathVersion, want progress.Stage, mayRead func(prefix string) bool,
	behind func() (time.Duration, bool),
) (r progress.Reached, fault holdup.Reason, err error) {
	shown, visible, err := snap.Shown(placed.Path)
	if err != nil {
		return r, fault, err
	}
	r.Shown = shown
	if !visible && shown == placed.Version && o.expiredEarly(snap, placed, behind) {
		return r, holdup.Fault("the value has expired there already: check its clock"), nil
	}
	stored, err := snap.Holds(o.Network.PathKey(placed.Path), placed.Version)
	if err != nil || !stored {
		return r, fault, err
	}
	state := o.Mirrors.Progress(placed, r.Shown, visible)
	r.Stage, r.Unmirrored = max(state.Stage, progress.StageStored), !state.Mirrored
	if r.Stage < want || want == progress.StageNone {
		fault = state.Fault
		if fault.Path != "" && !mayRead(cmp.Or(state.Scope, "/")) {
			fault = fault.Brief()
		}
	}
	return r, fault, nil
}

// expiredEarly reports whether a version that shows nothing here is a value that has not expired by the asker's clock. Store and mirrors
// are done with it, as with a delete, although this host lacks what the asker waits for. If the asker's clock is not known, no expired
// value is confirmed.
func (o Responder) expiredEarly(snap kv.Snapshot, placed progress.PathVersion, behind func() (time.Duration, bool)) bool {
	const noise = time.Second // of a measured skew
	item, err := snap.Version(placed.Path, placed.Version)
	if err != nil || item.Expires.IsZero() {
		return false
	}
	by, known := behind()
	return !known || by > noise && item.Expires.After(o.Now().Add(-by))
}

// behind returns how far the clock of a host is behind this one's.
func (o Responder) behind(host record.PublicKey) (by time.Duration, known bool) {
	if host == o.Self {
		return 0, true
	}
	skew, known := o.Peers.AskerSkew(host)
	return -skew, known
}

// peer returns what the network knows of a host, or nil.
func (o Responder) peer(host record.PublicKey) *apiv1.Peer {
	id := host.String()
	for _, p := range o.Peers.Peers() {
		if p.GetPeerId() == id {
			return p
		}
	}
	return nil
}

// Listing calls fn for each path that this agent shows and the reader may read, and returns the number of the other paths.
func (o Responder) Listing(reader record.PublicKey, fn func(progress.PathVersion) error) (withheld int64, err error) {
	rights := o.Store.Policy()
	snap, err := o.Store.Snapshot()
	if err != nil {
		return 0, err
	}
	defer snap.Close()
	err = snap.Names("/", func(i crdtstore.Item) error {
		switch {
		case record.Reserved(i.Path):
			return nil
		case !rights.MayReadPath(reader, i.Path):
			withheld++
			return nil
		}
		return fn(progress.PathVersion{Path: i.Path, Version: i.Version})
	})
	return withheld, err
}
