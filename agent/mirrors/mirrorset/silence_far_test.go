package mirrorset

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"syncagent/internal/record"
	"syncagent/p2p"
)

// fewLinks is a network whose unconnected members run, unless this host is cut off.
type fewLinks struct {
	*fakeHearing
	small, cutOff bool
	asked         atomic.Int64

	namedBy map[record.PublicKey][]record.PublicKey
	counts  int
}

func (f *fewLinks) Census(context.Context) map[record.PublicKey][]record.PublicKey {
	f.counts++
	return f.namedBy
}

func (f *fewLinks) Sparse() bool { return !f.small }

func (f *fewLinks) CatchUpWith(context.Context, record.PublicKey) error {
	f.asked.Add(1)
	if f.cutOff {
		return p2p.ErrNotConnected
	}
	return nil
}

// Three of the four connections at the last renewal were opened for a question, and have ended.
func TestExpiredValueGoesWhenUnconnectedMembersAnswer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		small, cutOff, stays bool
		asked                int64
	}{
		"they run":        {asked: 3},
		"a partition":     {cutOff: true, stays: true, asked: 3},
		"a small network": {small: true, stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBalancer(t)
				network := &fewLinks{fakeHearing: b.net, small: c.small, cutOff: c.cutOff}
				b.silence.network = network
				seen := cutTo(0)(b)
				b.wait(backendTTL)
				for range 3 {
					b.keeps(seen)
					b.silence.hearFar(t.Context())
				}
				if stays := b.keeps(seen); stays != c.stays || network.asked.Load() != c.asked {
					t.Errorf("it stays: %t, after %d questions", stays, network.asked.Load())
				}
				network.cutOff, network.small = false, false
				b.wait(farAgain)
				b.keeps(seen)
				b.silence.hearFar(t.Context())
				if b.keeps(seen) {
					t.Error("it stays although the members answer")
				}
			})
		})
	}
}
