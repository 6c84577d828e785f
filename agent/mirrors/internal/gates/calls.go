package gates

import (
	"bytes"
	"context"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/sync/wave"
)

// A guide calls its followers when it has other news, so they need not keep asking. A call only makes a gate look earlier. If it is lost,
// the gate looks after wave.AskHeld.

// callGap is the least time from one look to the next that a call brings about.
const callGap = 100 * time.Millisecond

// followers are the hosts that wait for the news of a gate to be outdated. It is safe for concurrent use.
type followers struct {
	mu     sync.Mutex
	asked  map[record.PublicKey]time.Time
	called bool
}

// add returns false if it is too late.
func (f *followers) add(host record.PublicKey) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked[host] = time.Now()
	return !f.called
}

// end returns the hosts to call. One that has not asked again in time follows another guide, or is off.
func (f *followers) end() (hosts []record.PublicKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.called = true
	for host, at := range f.asked {
		if time.Since(at) < wave.AskHeld {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// replaceNews calls the followers if the change matters to them. The caller holds mu.
func (g *Gate) replaceNews(next news) {
	old := g.news
	isSame := old.followers != nil && bytes.Equal(old.topic, next.topic) && !next.verdict.Outdates(old.verdict)
	g.news = next
	if isSame {
		g.news.followers = old.followers
		return
	}
	g.news.followers = &followers{asked: map[record.PublicKey]time.Time{}}
	if old.followers != nil {
		g.call(old.followers.end(), old.topic)
	}
}

// handOn returns the message with the news for a host, which is called later if it follows them. It returns nil for nil.
func (n *waveNetwork) handOn(news *news, host record.PublicKey, follower *apiv1.WaveFollower) *apiv1.WaveNews {
	if news == nil {
		return nil
	}
	if follower.GetFollows() && !news.verdict.Take && !news.followers.add(host) {
		n.call([]record.PublicKey{host}, news.topic)
	}
	return news.message(follower)
}

// call does not block.
func (n *waveNetwork) call(hosts []record.PublicKey, topic []byte) {
	notice := &apiv1.HostQuestion{Question: &apiv1.HostQuestion_News{News: &apiv1.NewsNotice{Topic: topic}}}
	for _, host := range hosts {
		n.Start(func(ctx context.Context) {
			ctx, cancel := n.forQuestion(ctx, host)
			defer cancel()
			_, _ = n.Ask(ctx, host, notice)
		})
	}
}

// NoteNews implements hostquestion.Waves: the gates that wait with the change look again. That of a service does so at its next report,
// within a second.
func (h *Host) NoteNews(n *apiv1.NewsNotice) {
	topic := n.GetTopic()
	h.wakeGates(func(g *Gate) bool { return len(topic) > 0 && bytes.Equal(g.news.topic, topic) })
}

// wakeHeld has the gates look again that a host has stopped. That host has said that it works, so its refusal may have ended.
func (h *Host) wakeHeld(by wave.ID) {
	h.wakeGates(func(g *Gate) bool { return g.current.last.Held && g.current.last.stoppedBy.Host == by })
}

// wakeGates has the gates look again that wait with a change and are concerned. It holds the mu of a gate while it asks.
func (h *Host) wakeGates(concerned func(*Gate) bool) {
	for _, one := range h.Mirrors() {
		if g := one.Gate(); g != nil {
			g.wakeIf(concerned)
			g.aside.wakeIf(concerned)
		}
	}
}

func (g *Gate) wakeIf(concerned func(*Gate) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current.name != "" && concerned(g) {
		g.looks.called = true
		g.wake.Notify()
	}
}
