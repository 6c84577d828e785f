package p2p

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/flow"
	"syncagent/p2p/limits"
)

// The tests of this file run parts without a Node, and without a socket.

func tableOf(all ...*session) *sessionTable {
	t := newSessionTable()
	for _, s := range all {
		t.add(s)
	}
	return t
}

func testIdentity(r *fakeReplica) identity {
	return identity{key: libraryKey(r.key), public: r.self, id: r.self.PeerID(), network: testNetwork, name: "test"}
}

func testGater(t *testing.T, r *fakeReplica) *gater {
	g := newGater(testIdentity(r), r, limits.New(0, func(string) {}), newWaitingHosts(), newLogLimiter(testLogger(t, "part")))
	g.open()
	return g
}

func testMeter(t *testing.T, r *fakeReplica, closePeer func(peer.ID)) *meter {
	g := testGater(t, r)
	return &meter{limits: g.limits, gate: g, stats: newCounters(), log: testLogger(t, "part"), lines: g.lines, closePeer: closePeer}
}

// twoReplicas returns the replicas of two members.
func twoReplicas(t *testing.T) (a, b *fakeReplica) {
	keys, policy := testMembers(t, 2)
	return newFake(keys[0], policy), newFake(keys[1], policy)
}

// servedBy returns an opener whose streams are in memory, and lead to a server that takes them for those of the member from.
func servedBy(t *testing.T, from record.PublicKey, serve server) opener {
	return func(ctx context.Context, _ *session, _ protocol.ID) (*codec.Conn, func(error), error) {
		unpack := func(kind byte, payload []byte) ([]byte, error) {
			if slices.Contains(codec.Packed, kind) {
				return codec.Decompress(payload)
			}
			return payload, nil
		}
		requests, ask := io.Pipe()
		answers, answer := io.Pipe()
		here, there := pipe{answers, ask}, pipe{requests, answer}
		var serving sync.WaitGroup
		serving.Go(func() {
			defer answer.Close()
			defer requests.Close()
			if err := serve(ctx, newSession(from, member), codec.NewConn(there, unpack)); err != nil {
				t.Log("served:", err)
			}
		})
		return codec.NewConn(here, unpack), func(error) { ask.Close(); answers.Close(); serving.Wait() }, nil
	}
}

func TestGaterGivesRoles(t *testing.T) {
	a, b := twoReplicas(t)
	pinned, other := record.KeyOf(testKey(t)).PeerID(), record.KeyOf(testKey(t)).PeerID()
	g := testGater(t, a)
	g.setBootstrap([]peeraddr.Target{{ID: pinned}})
	for p, want := range map[peer.ID]role{b.self.PeerID(): member, pinned: bootstrap, other: stranger} {
		g.setPaused(false)
		if got := g.role(p); got != want {
			t.Errorf("role %d, want %d", got, want)
		}
		g.setPaused(true)
		if got := g.role(p); got != stranger {
			t.Errorf("role %d during a pause", got)
		}
	}
}

func TestMeterBansOnlyForGarbage(t *testing.T) {
	a, b := twoReplicas(t)
	closed := make(chan peer.ID, limits.Violations+1)
	m, s := testMeter(t, a, func(p peer.ID) { closed <- p }), newSession(b.self, member)
	for range limits.Violations + 1 {
		m.penalize(s, io.ErrUnexpectedEOF)
	}
	if m.gate.role(s.id) != member {
		t.Fatal("a member is banned for broken streams")
	}
	for range limits.Violations + 1 {
		m.penalize(s, codec.Invalidf("garbage"))
	}
	if m.gate.role(s.id) != stranger || <-closed != s.id {
		t.Error("a member that sends garbage stays connected")
	}
}

func TestAddrExchangePassesOnANewRecordOnce(t *testing.T) {
	keys, policy := testMembers(t, 3)
	a := newFake(keys[0], policy)
	moved, other := newSession(policy.Keys[1], member), newSession(policy.Keys[2], member)
	theirs := must(addrbook.Open(""))
	must(theirs.SignOwn(libraryKey(keys[1]), moved.id, []ma.Multiaddr{ma.StringCast("/ip4/192.0.2.1/tcp/1")}, nil))
	r, _ := theirs.Get(moved.id)
	wakes := 0
	ax := &addrExchange{me: testIdentity(a), book: must(addrbook.Open("")), sessions: tableOf(moved, other), replica: a,
		wakeDialer: func() { wakes++ }, unsaved: pause.NewSignal()}
	for range 2 {
		if _, err := ax.noteRecord(moved.id, r.Signed); err != nil {
			t.Fatal(err)
		}
	}
	back, on := len(moved.records.take()), len(other.records.take())
	if back != 0 || on != 1 || wakes != 1 {
		t.Errorf("%d records went back and %d on, and the dialer was woken %d times", back, on, wakes)
	}
}

func TestHandshakerShowsThePolicyOnlyToThoseItNames(t *testing.T) {
	a, b := twoReplicas(t)
	retired, unknown := record.KeyOf(testKey(t)), record.KeyOf(testKey(t))
	a.setPolicy(&fakePolicy{Number: 2, Keys: a.policy.Keys, Former: []string{retired.String()}})
	h := &handshaker{gate: testGater(t, a), replica: a}
	for k, want := range map[record.PublicKey]bool{b.self: true, retired: true, unknown: false} {
		if got := h.policyFor(k.PeerID()) != nil; got != want {
			t.Errorf("shown: %v, want %v", got, want)
		}
	}
}

func TestAdmissionReportsOnceThatNoMemberIsReached(t *testing.T) {
	a, _ := twoReplicas(t)
	pinned := newSession(record.KeyOf(testKey(t)), bootstrap)
	synctest.Test(t, func(t *testing.T) {
		messages := make(chan string, 100)
		ad := &admission{self: a.self, gate: testGater(t, a), sessions: tableOf(pinned), book: must(addrbook.Open("")), replica: a,
			alarm: func(_, message string) { messages <- message }}
		go ad.proofLoop(t.Context())
		time.Sleep(unprovenAfter)
		if len(messages) > 0 {
			t.Fatalf("too early: %s", <-messages)
		}
		time.Sleep(time.Hour)
		if len(messages) != 1 || !strings.Contains(<-messages, pinned.id.String()) {
			t.Fatal("want one alarm that names the peer")
		}
		ad.sessions.add(newSession(a.policy.Keys[1], member))
		time.Sleep(2 * offerEvery)
		if len(messages) != 1 || <-messages != "" {
			t.Error("the alarm does not end when a member connects")
		}
	})
}

func TestPolicyExchangeWorksInBothDirections(t *testing.T) {
	part := func(r *fakeReplica) *policyExchange {
		return &policyExchange{self: r.self, limits: limits.New(0, func(string) {}), replica: r}
	}
	for _, askerIsNewer := range []bool{false, true} {
		a, b := twoReplicas(t)
		newer := b
		if askerIsNewer {
			newer = a
		}
		newer.setPolicy(&fakePolicy{Number: 2, Keys: a.policy.Keys})
		asker := part(a)
		asker.open = servedBy(t, a.self, part(b).serve)
		err := asker.exchange(t.Context(), newSession(b.self, member))
		if err != nil || a.Rights().Serial() != 2 || b.Rights().Serial() != 2 {
			t.Errorf("serials %d and %d, %v", a.Rights().Serial(), b.Rights().Serial(), err)
		}
	}
}

func TestSyncerPullsWhatItLacks(t *testing.T) {
	a, b := twoReplicas(t)
	b.put([]byte("v"), "/x")
	b.put([]byte("v"), "/y")
	part := func(r *fakeReplica) *syncer {
		m := testMeter(t, r, nil)
		return &syncer{seen: newSeenBlocks(), gate: m.gate, meter: m, replica: r, past: newPastDigests()}
	}
	sy, s := part(a), newSession(b.self, member)
	sy.open = servedBy(t, a.self, func(ctx context.Context, s *session, f *codec.Conn) error {
		if _, _, err := f.Next(time.Minute, codec.FramePull); err != nil {
			return err
		}
		return part(b).servePull(ctx, s, f, nil)
	})
	got, err := sy.sync(t.Context(), s, new(flow.Lane).Begin(&s.line, func() {}), nil)
	if err != nil || got.blocks != 2 || a.BlockDigest() != b.BlockDigest() {
		t.Errorf("%d blocks, %v", got.blocks, err)
	}
}

func TestBroadcasterPushesPrivateEntriesToTheirReaders(t *testing.T) {
	keys, policy := testMembers(t, 3)
	policy.Private = map[string][]record.PublicKey{"/secret": policy.Keys[:2]}
	reader, other := newSession(policy.Keys[1], member), newSession(policy.Keys[2], member)
	br, r := &broadcaster{onDemand: &onDemand{sessions: newSessionTable()}, sessions: tableOf(reader, other)}, newFake(keys[0], policy)
	br.push([]record.Outgoing{r.put([]byte("v"), "/secret/x"), r.put([]byte("v"), "/public")}, policy)
	if toReader, toOther := len(reader.pushes.take()), len(other.pushes.take()); toReader != 1 || toOther != 0 {
		t.Errorf("%d pushes to the reader, %d to another member", toReader, toOther)
	}
}

func TestQuerierFindsARelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, policy := testMembers(t, 4)
		a, relay, far, off := newFake(keys[0], policy), newSession(policy.Keys[1], member), policy.Keys[2], policy.Keys[3]
		there := &querier{onDemand: &onDemand{sessions: newSessionTable()}, sessions: tableOf(newSession(far, member))}
		demand := &onDemand{sessions: newSessionTable(), replica: a, connections: defaultConnections}
		q := &querier{onDemand: demand, self: a.self, sessions: tableOf(relay), routes: newRouteTable(), life: &lifetime{}, meter: testMeter(t, a, nil), replica: a,
			relayed: newRelayedTable(), dialFailure: func(peer.ID) string { return "no route" }}
		q.life.begin(func() {})
		q.open = servedBy(t, a.self, func(_ context.Context, _ *session, f *codec.Conn) error {
			_, question, err := f.Next(time.Minute, codec.FrameNear)
			if err == nil {
				_, _, err = f.Next(time.Minute, codec.FramePing)
			}
			return cmp.Or(err, there.serveNear(f, question))
		})
		if s, err := q.reach(t.Context(), far); err != nil || s.over != relay {
			t.Errorf("the member behind the relay: %v", err)
		}
		if _, err := q.reach(t.Context(), off); !errors.Is(err, ErrNotConnected) || !strings.Contains(err.Error(), "no route") {
			t.Errorf("the member that is off: %v", err)
		}
	})
}

func TestSeekerLetsAFailedHolderRest(t *testing.T) {
	holder := newSession(record.KeyOf(testKey(t)), member)
	holder.over = newSession(record.KeyOf(testKey(t)), member)
	for failure, rest := range map[error]time.Duration{errNoAnswer: restFailed, codec.ErrRefused: restRefused} {
		synctest.Test(t, func(t *testing.T) {
			var asked []time.Time
			ctx, cancel := context.WithTimeout(t.Context(), rest+3*fetchEvery)
			defer cancel()
			sk := &seeker{routes: newRouteTable(), sessions: tableOf(), log: testLogger(t, "part"),
				holders: func(func(record.PublicKey) bool) record.Holders {
					return record.Holders{Others: []record.PublicKey{holder.key}}
				},
				fetch: func(context.Context, *session) (bool, error) {
					asked = append(asked, time.Now())
					return false, failure
				}}
			sk.routes.add(map[record.PublicKey]*session{holder.key: holder})
			sk.run(ctx)
			if len(asked) != 2 || asked[1].Sub(asked[0]) < rest {
				t.Errorf("after %q it was asked at %v", failure, asked)
			}
		})
	}
}
