package policies

import (
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

func private(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func keys(names ...string) (keys []record.PublicKey) {
	for _, name := range names {
		keys = append(keys, record.KeyOf(private(name)))
	}
	slices.SortFunc(keys, record.CompareKeys)
	return keys
}

var network = record.Genesis{Nonce: [32]byte{1}, Admins: keys("first")}.ID()

func signed(t *testing.T, admin string, text []byte) *acl.Signed {
	t.Helper()
	p, err := acl.ParseSigned(acl.Sign(text, network, private(admin)))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func body(serial uint64, lines string) []byte { return acl.SetHeader([]byte(lines), network, serial) }

// child returns the text after parent, made on an agent.
func child(t *testing.T, parent *acl.Signed, agent, lines string, merged ...*acl.Signed) *acl.Signed {
	t.Helper()
	serial := parent.Serial + 1
	return signed(t, "first", acl.SetLineage(body(serial, lines), acl.NextLineage(parent, serial, agent, merged, nil)))
}

// handedOver returns the first text of an admin to whom "first" has handed the network.
func handedOver(t *testing.T, to string, serial uint64) *acl.Signed {
	t.Helper()
	h, err := acl.Pin(network, keys("first")).HandOver(keys(to), time.Unix(1e9, 0), private("first"))
	if err != nil {
		t.Fatal(err)
	}
	return signed(t, to, acl.WithHandovers(body(serial, ""), []acl.Handover{h}))
}

// host stores what its set decides.
type host struct {
	Set
	t    *testing.T
	pins acl.Admins
	rows map[ID]*acl.Signed
}

func newHost(t *testing.T, floor *acl.Signed, admins ...string) *host {
	t.Helper()
	h := &host{t: t, pins: acl.Pin(network, keys(admins...)), rows: map[ID]*acl.Signed{}}
	h.Set = h.load(floor)
	return h
}

func (h *host) stored(each func([]byte) error) error {
	for _, p := range slices.SortedFunc(maps.Values(h.rows), acl.Descending) {
		if err := each(p.Encode()); err != nil {
			return err
		}
	}
	return nil
}

func (h *host) load(floor *acl.Signed) Set {
	h.t.Helper()
	s, _, err := Load(network, h.pins, floor, h.stored)
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

// add takes a text, and checks that a restart would arrive at the same set.
func (h *host) add(p *acl.Signed) Change {
	h.t.Helper()
	next, change, err := h.Add(p, h.stored)
	if err != nil {
		h.t.Fatal(err)
	}
	h.Set = next
	for _, id := range change.Delete {
		delete(h.rows, id)
	}
	if change.Store != nil {
		h.rows[ID{p.Serial, p.Hash}] = change.Store
	}
	restarted := h.load(h.floor)
	if restarted.Fingerprint(nil) != h.Fingerprint(nil) || !slices.Equal(restarted.Admins().Keys(), h.Admins().Keys()) {
		h.t.Fatalf("after serial %d, a restart gives other texts or admins", p.Serial)
	}
	return change
}

func TestHighestTextIsInForceAndOldOnesGo(t *testing.T) {
	t.Parallel()
	h, oldest := newHost(t, nil, "first"), signed(t, "first", body(1, ""))
	h.add(oldest)
	latest := oldest
	for range 30 {
		before := h.Set
		latest = child(t, latest, "a", "")
		if change := h.add(latest); !change.New || h.InForce() != latest || before.InForce() == latest {
			t.Fatalf("serial %d: %+v", latest.Serial, change)
		}
	}
	if len(h.rows) > 15 {
		t.Errorf("%d texts are stored", len(h.rows))
	}
	for _, nothingNew := range []*acl.Signed{oldest, latest} {
		if change := h.add(nothingNew); change.Store != nil || change.Delete != nil || change.Refused != nil {
			t.Errorf("serial %d again: %+v", nothingNew.Serial, change)
		}
	}
}

func TestNothingBelowTheFloorComesIntoForce(t *testing.T) {
	t.Parallel()
	floor := signed(t, "first", body(5, ""))
	h := newHost(t, &acl.Signed{Serial: floor.Serial, Hash: floor.Hash}, "first")
	if change := h.add(signed(t, "first", body(4, ""))); change.Refused == nil || change.Store == nil || h.InForce() != nil {
		t.Errorf("below the floor: %+v", change)
	}
	if change := h.add(floor); change.Refused != nil || h.InForce() != floor {
		t.Errorf("the floor itself: %+v", change)
	}
}

func TestOnlySignaturesOfAdminsAreMerged(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil, "first", "second")
	h.add(signed(t, "first", body(1, "")))
	other := signed(t, "second", body(1, ""))
	other.Signatures = append(other.Signatures, signed(t, "stranger", body(1, "")).Signatures...)
	if change := h.add(other); change.New || change.Store == nil || len(h.InForce().Signatures) != 2 {
		t.Errorf("%+v, with %d signatures", change, len(h.InForce().Signatures))
	}
}

func TestFirstHandoverStays(t *testing.T) {
	t.Parallel()
	h, next := newHost(t, nil, "first"), handedOver(t, "next", 2)
	h.add(signed(t, "first", body(50, "")))
	if change := h.add(next); !change.HandedOver || h.InForce() != next {
		t.Fatalf("the handover: %+v", change)
	}
	replaced := h.add(signed(t, "first", body(60, ""))).Refused
	if !errors.Is(replaced, acl.ErrNoAdmin) || h.RivalAlarm(replaced) != "" {
		t.Errorf("a text of the replaced key: %v", replaced)
	}
	rival := h.add(handedOver(t, "thief", 70)).Refused
	if !strings.Contains(h.RivalAlarm(rival), keys("next")[0].String()) || h.InForce() != next {
		t.Errorf("a rival handover: %v", rival)
	}
}

func TestForkIsAnAlarmUntilItIsMerged(t *testing.T) {
	t.Parallel()
	h, root := newHost(t, nil, "first"), signed(t, "first", body(1, ""))
	for _, p := range []*acl.Signed{root, child(t, root, "a", "# one\n"), child(t, root, "b", "# other\n")} {
		h.add(p)
	}
	if h.Alarms(time.Now()).Fork == "" {
		t.Error("two children of one text are no alarm")
	}
	h.add(child(t, h.InForce(), "a", "", h.Texts()[1]))
	if alarms := h.Alarms(time.Now()); alarms != (Alarms{}) {
		t.Errorf("after the merge: %+v", alarms)
	}
}
