package p2p

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// askedInVain returns a querier whose questions get no answer, and the number of those that it has sent.
func askedInVain(t *testing.T) (q *querier, s *session, sent *int) {
	keys, policy := testMembers(t, 2)
	s, sent = newSession(policy.Keys[1], member), new(int)
	s.rtt = time.Millisecond
	q = &querier{sessions: tableOf(s), meter: testMeter(t, newFake(keys[0], policy), nil)}
	q.open = func(ctx context.Context, _ *session, _ protocol.ID) (*codec.Conn, func(error), error) {
		*sent++
		<-ctx.Done()
		return nil, nil, ctx.Err()
	}
	return q, s, sent
}

func poll(q *querier, s *session, each, total time.Duration) {
	for end := time.Now().Add(total); time.Now().Before(end); {
		ctx, cancel := context.WithTimeout(context.Background(), each)
		_, _ = q.ask(ctx, s, protoSync, codec.FrameReport, nil)
		cancel()
	}
}

func TestMemberThatDoesNotAnswerIsAskedEverMoreRarely(t *testing.T) {
	for each, rare := range map[time.Duration]bool{5 * time.Second: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			const watched = 10 * time.Minute
			q, s, sent := askedInVain(t)
			poll(q, s, each, watched)
			if polls := int(watched / each); (*sent < polls/2) != rare || *sent < polls/10 {
				t.Errorf("%d of %d questions of %s each were sent", *sent, polls, each)
			}
		})
	}
}

func TestDistantMemberRestsOnlyIfItHadTimeToAnswer(t *testing.T) {
	for _, relayed := range []bool{false, true} {
		for each, rare := range map[time.Duration]bool{3 * time.Second: false, limits.Frame: true} {
			synctest.Test(t, func(t *testing.T) {
				const polls = 100
				q, s, sent := askedInVain(t)
				if relayed {
					s = newRoute(record.PublicKey{1}, s)
				} else {
					s.rtt = 2 * time.Second
				}
				poll(q, s, each, polls*each)
				if (*sent < polls) != rare {
					t.Errorf("relayed is %t: %d of %d questions of %s each were sent", relayed, *sent, polls, each)
				}
			})
		}
	}
}

func TestPromptPongEndsTheRestOfAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow slowMembers
		s := newSession(record.PublicKey{1}, member)
		slow.noteUnanswered(s.key, time.Now().Add(-time.Minute))
		go func() {
			<-s.pingSignal
			s.noteRoundTrip(time.Millisecond)
		}()
		ctx, cancel := context.WithTimeout(t.Context(), slowRestLeast/4)
		defer cancel()
		if !slow.awaitTurn(ctx, s) {
			t.Error("it is not asked")
		}
	})
}

func TestMissedMemberOfALargeNetworkIsSearchedRarely(t *testing.T) {
	for name, c := range map[string]struct {
		wasLost       bool
		least, atMost int
	}{
		"it may be at another site": {least: 2, atMost: 8},
		"this host has lost it":     {wasLost: true, atMost: 3},
	} {
		virtual(t, func(t *testing.T) {
			simulationOf(t).SetStar(0)
			keys, policy := testMembers(t, 10)
			hub := start(t, "hub", newFake(keys[0], policy), Options{})
			o := Options{Bootstrap: hub.node.Addrs(), Connections: 1}
			shop := start(t, "shop", newFake(keys[1], policy), o).node
			asker := start(t, "asker", newFake(keys[2], policy), o).node
			time.Sleep(syncEvery)
			off := policy.Keys[3]
			if c.wasLost {
				lost := newSession(off, member)
				lost.hello = &codec.Hello{}
				asker.departures.note(lost, policy)
			}
			var last time.Time
			wide := 0 // searches that have reached the other shop
			for range 2 * time.Minute / time.Second {
				if _, err := asker.Report(t.Context(), off); !errors.Is(err, ErrNotConnected) {
					t.Fatal(err)
				}
				if called := shop.relayed.all()[asker.Self()].Last; called.After(last) {
					last = called
					wide++
				}
				if c.wasLost && wide > 0 && time.Since(asker.departures.of(off)) < time.Duration(len(keys))*wideRest/2 {
					t.Fatalf("%s: the whole network is asked at once", name)
				}
				time.Sleep(time.Second)
			}
			if wide < c.least || wide > c.atMost {
				t.Errorf("%s: %d wide searches", name, wide)
			}

			start(t, "back", newFake(keys[3], policy), o)
			eventuallyIn(t, nearRestMost+searchAgain, func() bool {
				_, err := asker.Report(t.Context(), off)
				return err == nil
			}, "it is found when it returns")
		})
	}
}

func TestBusyMemberIsNotAskedThroughARelayDuringItsHandshake(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 3)
		slow := start(t, "slow", newFake(keys[0], policy), Options{})
		address := busy(t, slow).String() + "/p2p/" + slow.self.String()
		asker := start(t, "asker", newFake(keys[1], policy), Options{Bootstrap: []string{address}, Connections: 1}).node
		time.Sleep(time.Second)
		ctx, cancel := asker.WithPatience(t.Context(), slow.self, time.Second)
		defer cancel()
		asker.onDemand.awaitHandshake(ctx, slow.self)
		if !asker.Connected(slow.self) {
			t.Error("the wait has ended before the handshake")
		}
	})
}
