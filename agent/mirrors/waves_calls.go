package mirrors

import (
	"bytes"
	"context"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/sync/wave"
)

// A guide calls its followers when it has other news, so they need not keep asking. A call only makes a gate look earlier. If it is lost,
// the gate looks after wave.AskHeld.

// replace puts other news in place, and has the followers called if that matters to them.
func (n *news) replace(next news) {
	next.outdated = n.outdated
	if n.outdated != nil && (!bytes.Equal(n.topic, next.topic) || next.verdict.Outdates(n.verdict)) {
		close(n.outdated)
		next.outdated = nil
	}
	if next.outdated == nil {
		next.outdated = make(chan struct{})
	}
	*n = next
}

// handOn returns the message with the news for a host, and calls it once if it follows them and they become outdated. It returns nil for nil.
func (n *waveNetwork) handOn(news *news, host record.PublicKey, follower *apiv1.WaveFollower) *apiv1.WaveNews {
	if news == nil {
		return nil
	}
	if follower.GetFollows() && !news.verdict.Take {
		topic, outdated := news.topic, news.outdated
		n.start(func(ctx context.Context) {
			select {
			case <-outdated:
				n.call(ctx, host, topic)
			case <-time.After(wave.AskHeld):
			case <-ctx.Done():
			}
		})
	}
	return news.message(follower)
}

func (n *waveNetwork) call(ctx context.Context, host record.PublicKey, topic []byte) {
	ctx, cancel := n.forQuestion(ctx, host)
	defer cancel()
	_, _ = n.send(ctx, host, &apiv1.WaveQuestion{NewsAbout: topic})
}

// takeCall has the gates look again that wait with a change. That of a service does so at its next report, within a second.
func (s *Set) takeCall(topic []byte) {
	gates := s.services.gates()
	for _, one := range s.current().list {
		gates = append(gates, one.gate)
	}
	for _, g := range gates {
		if g != nil {
			g.takeCall(topic)
			g.aside.takeCall(topic)
		}
	}
}

func (g *waveGate) takeCall(topic []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.change != "" && !g.news.verdict.Take && bytes.Equal(g.news.topic, topic) {
		g.called = true
		g.wake.Notify()
	}
}
