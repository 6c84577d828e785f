package mirrorset

import (
	"context"
	"maps"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/renewal"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// fakeHearing is a network whose members answer at once, unless they are paused.
type fakeHearing struct {
	connected map[record.PublicKey]time.Time
	paused    map[record.PublicKey]bool
}

func (f *fakeHearing) Heard() map[record.PublicKey]time.Time { return maps.Clone(f.connected) }

func (*fakeHearing) LastHeard() map[record.PublicKey]time.Time                      { return nil }
func (*fakeHearing) Sparse() bool                                                   { return false }
func (*fakeHearing) CatchUpWith(context.Context, record.PublicKey) error            { return p2p.ErrNotConnected }
func (*fakeHearing) Census(context.Context) map[record.PublicKey][]record.PublicKey { return nil }

func (f *fakeHearing) Hear(member record.PublicKey) {
	if _, there := f.connected[member]; there && !f.paused[member] {
		f.connected[member] = time.Now()
	}
}

// balancer is a host that lists /web/a, and was in touch with the first four of six members when that was put.
type balancer struct {
	*world
	net     *fakeHearing
	dir     string
	silence *silence
	version record.Version // in its list
}

const backendTTL = 30 * time.Second

func newBalancer(t *testing.T) *balancer {
	b := &balancer{
		world: worldOf(t, 1, make([]hostKind, 6)), dir: t.TempDir(),
		net: &fakeHearing{connected: map[record.PublicKey]time.Time{}, paused: map[record.PublicKey]bool{}},
	}
	b.restart()
	b.connect(0, 1, 2, 3)
	b.version = b.renew()
	return b
}

func (b *balancer) restart() {
	store := staging.New(b.store, record.KeyOf(mirrortest.Key("operator")), func() bool { return true }, nil)
	store = store.WithRenewals(renewal.Open(b.t.TempDir(), quiet()))
	b.silence = newSilence(Options{Store: store, Hearing: b.net, Log: quiet()}, filepath.Join(b.dir, "contacts.json"))
}

// connect leaves exactly these members connected, and lets some seconds pass.
func (b *balancer) connect(members ...int) {
	clear(b.net.connected)
	for _, n := range members {
		b.net.connected[b.hosts[n].key] = time.Now()
	}
	b.wait(saveContactsEvery + time.Second)
}

func (b *balancer) sayLeft(members ...int) {
	for _, n := range members {
		b.silence.contacts.noteLeft(b.hosts[n].key, time.Now())
	}
}

func (b *balancer) wait(d time.Duration) {
	for range d / time.Second {
		b.silence.tick()
		time.Sleep(time.Second)
	}
}

// renew puts the value, and has the files of the host read it.
func (b *balancer) renew() record.Version {
	v, err := b.store.Write(b.t.Context(), []crdtstore.Op{{Path: "/web/a", Value: []byte("A"), Expires: time.Now().Add(backendTTL)}})
	b.must(err)
	snap, err := b.silence.store.Files().Snapshot()
	b.must(err)
	defer snap.Close()
	_, err = snap.Get("/web/a", true)
	b.must(err)
	b.wait(2 * time.Second)
	return v
}

// keeps asks twice, as the first question has the members asked. Seen is when the template saw a renewal.
func (b *balancer) keeps(seen time.Time) bool {
	asked := []*apiv1.ListedValue{{Path: "/web/a", Version: b.version.String(), RenewedMs: max(seen.UnixMilli(), 0)}}
	_, err := b.silence.keep(b.t.Context(), asked)
	b.must(err)
	kept, err := b.silence.keep(b.t.Context(), asked)
	b.must(err)
	return len(kept) > 0
}

func TestExpiredValueStaysUntilHalfOfTheMembersAreHeard(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		after func(b *balancer) (seen time.Time)
		stays bool
	}{
		"all answer":              {after: cutTo(0, 1, 2, 3)},
		"half of them":            {after: cutTo(0, 1)},
		"a cut-off pair":          {after: cutTo(0), stays: true},
		"nobody":                  {after: cutTo(), stays: true},
		"only hosts that are new": {after: cutTo(0, 4, 5), stays: true},
		"never renewed":           {after: func(b *balancer) (none time.Time) { b.connect(); return none }},
		"connected, and paused": {stays: true, after: func(b *balancer) time.Time {
			for _, h := range b.hosts {
				b.net.paused[h.key] = true
			}
			return cutTo(0, 1, 2, 3)(b)
		}},
		"the others were off before the renewal": {after: func(b *balancer) time.Time {
			b.connect(0)
			return cutTo(0)(b)
		}},
		"the others are no members any more": {after: func(b *balancer) time.Time {
			seen := cutTo(0)(b)
			b.hosts = b.hosts[:2]
			b.setPolicy()
			return seen
		}},
		"the others have left": {after: func(b *balancer) time.Time {
			b.renew()
			b.sayLeft(1, 2, 3)
			b.connect(0)
			b.restart()
			return b.version.HLC.Time()
		}},
		"they had left, and are back": {stays: true, after: func(b *balancer) time.Time {
			b.sayLeft(1, 2, 3)
			b.connect(0)
			b.connect(0, 1, 2, 3)
			return cutTo(0)(b)
		}},
		"they had left, and restarted unseen": {stays: true, after: func(b *balancer) time.Time {
			b.sayLeft(1, 2, 3)
			for range leftKept / (2 * time.Second) {
				b.renew()
			}
			return cutTo(0)(b)
		}},
		"deleted": {after: func(b *balancer) time.Time {
			seen := cutTo()(b)
			_, err := b.store.Write(b.t.Context(), []crdtstore.Op{{Path: "/web/a", Delete: true}})
			b.must(err)
			return seen
		}},
		"after a restart": {stays: true, after: func(b *balancer) time.Time {
			b.renew()
			seen := time.Now()
			b.connect()
			b.restart()
			return seen
		}},
		"renewed during one cut, seen before the next": {stays: true, after: func(b *balancer) time.Time {
			b.connect()
			b.renew()
			b.wait(2 * time.Second)
			b.connect(0, 1, 2, 3)
			seen := time.Now()
			b.connect()
			return seen
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBalancer(t)
				seen := c.after(b)
				b.wait(backendTTL)
				if got := b.keeps(seen); got != c.stays {
					t.Errorf("it stays: %v", got)
				}
				clear(b.net.paused)
				b.connect(0, 1)
				if b.keeps(seen) {
					t.Error("it stays although half of the members have answered")
				}
			})
		})
	}
}

// cutTo renews the value, which only the agent sees, and then leaves these members connected.
func cutTo(members ...int) func(*balancer) time.Time {
	return func(b *balancer) (none time.Time) {
		b.renew()
		b.connect(members...)
		return none
	}
}

func TestContactsOfALineThatComesAndGoesAreBounded(t *testing.T) {
	t.Parallel()
	c, member, start := openContacts(filepath.Join(t.TempDir(), "contacts.json"), quiet()), record.PublicKey{1}, time.Now()
	for n := range 1000 {
		connected := map[record.PublicKey]time.Time{member: {}}
		if n%2 == 1 {
			connected = nil
		}
		c.note(connected, func(record.PublicKey) bool { return true }, start.Add(time.Duration(n)*time.Minute))
	}
	if _, silent := c.since(start, start); len(c.spans[member]) > maxSpans || len(silent) != 1 {
		t.Errorf("%d spans, and %d members at the start", len(c.spans[member]), len(silent))
	}
}
