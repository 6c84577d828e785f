package e2e

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"regexp"
	"strings"
	"syncagent/test/process"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

// stallers are members that keep what an agent asks them open for as long as it lets them. Each writes an answer, after
// the hello, until the agent ends the stream; io.EOF: it has nothing more to say. What comes at a brisk pace and is of no
// known kind may continue without end, within the budget: later versions of the program may have something to say.
var stallers = []struct {
	name   string
	ends   bool
	answer func(w io.Writer, n noise) error
}{
	{"says nothing", true, func(io.Writer, noise) error { return io.EOF }},
	{"drips a byte now and then", true, func(w io.Writer, _ noise) error {
		return until(w, frame(99, make([]byte, 1000)), 1, 100*time.Millisecond)
	}},
	{"never ends", false, func(w io.Writer, _ noise) error {
		return until(w, frame(99, make([]byte, 10_000)), 10_000, time.Millisecond)
	}},
	{"claims to have everything", true, func(w io.Writer, n noise) error {
		vector := make([]byte, 56*1000)
		for i := range vector {
			vector[i] = byte(n.Uint32())
		}
		for range 16 {
			if _, err := w.Write(frame(20, packed(vector))); err != nil {
				return err
			}
		}
		return io.EOF
	}},
	{"sends blocks that nobody asked for", false, func(w io.Writer, n noise) error {
		var blocks []byte
		for range 20 {
			blocks = append(blocks, frame(24, packed(n.bytes(10_000)))...)
		}
		return until(w, blocks, 10_000, time.Millisecond)
	}},
}

// until writes b again and again, so many bytes at a time, until the other side has had enough.
func until(w io.Writer, b []byte, step int, pause time.Duration) error {
	for rest := b; ; rest = rest[min(step, len(rest)):] {
		if len(rest) == 0 {
			rest = b
		}
		if _, err := w.Write(rest[:min(step, len(rest))]); err != nil {
			return err
		}
		time.Sleep(pause)
	}
}

// Honest agents write, sync after a restart and show each other everything while members stall every stream that they open
// to them, and hold as many open to them as they are given, of a thousand that each asks for.
func TestG10_MembersThatStallTheirStreams(t *testing.T) {
	t.Parallel()
	n := newNoise(t)
	f := process.NewFleet(t, "a", "b")
	keys, rules := members(f, t, len(stallers))
	f.StartWith(append(rules, process.Everything)...)
	a, b := f.Hosts[0], f.Hosts[1]
	ended := make([]chan struct{}, len(stallers))
	for i, c := range stallers {
		p := newRawPeer(t, keys[i])
		ended[i] = make(chan struct{}, 1)
		p.stall(noise{rand.New(rand.NewPCG(n.Uint64(), 0))}, c.answer, ended[i])
		id, err := p.connect(t, addresses(a)[i%2])
		if err != nil {
			t.Fatalf("a member is refused: %v", err)
		}
		go p.hold(t.Context(), id, 1000)
	}
	serves(f, t, "/stalled")
	b.Kill()
	a.MustPut("/missed", "x")
	b.Start()
	f.Connect()
	process.Eventually(t, func() error { return b.Shows("/missed", "x") })
	serves(f, t, "/again")
	process.Eventually(t, func() error {
		if !regexp.MustCompile(`syncagent_limited_total\{limit="streams"\} [1-9]`).MatchString(metrics(a)) {
			return errors.New("a bounded no streams")
		}
		return nil
	})
	for i, c := range stallers {
		if !c.ends {
			continue
		}
		select {
		case <-ended[i]:
		case <-time.After(process.Patience):
			t.Errorf("a still waits for a member that %s", c.name)
		}
	}
	if strings.Contains(wholeLog(a), "panic") {
		t.Error("the log tells of a panic")
	}
}

// stall has all streams that an agent opens answered so. Ended gets the first that ends.
func (p *rawPeer) stall(n noise, answer func(io.Writer, noise) error, ended chan<- struct{}) {
	for _, proto := range protocols {
		p.SetStreamHandler(proto, func(s network.Stream) {
			defer s.Reset() //nolint:errcheck // the other side is what is tested
			head := make([]byte, 5)
			if _, err := io.ReadFull(s, head); err != nil {
				return
			}
			hello := make([]byte, min(binary.BigEndian.Uint32(head[1:]), 1<<20))
			if _, err := io.ReadFull(s, hello); err != nil {
				return
			}
			p.mu.Lock() // one noise for all streams
			own := noise{rand.New(rand.NewPCG(n.Uint64(), 0))}
			p.mu.Unlock()
			if _, err := s.Write(frame(1, hello)); err == nil && answer(s, own) == io.EOF {
				_, _ = io.Copy(io.Discard, s)
			}
			select {
			case ended <- struct{}{}:
			default:
			}
		})
	}
}

// hold opens streams without end and says half of a hello on each.
func (p *rawPeer) hold(ctx context.Context, to peer.ID, streams int) {
	for i := range streams {
		s, err := p.NewStream(network.WithNoDial(ctx, "test"), to, protocols[i%len(protocols)])
		if err != nil {
			return // there is no room for more, no connection any more, or the test is over
		}
		_ = s.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = s.Write([]byte{1, 0, 0})
	}
}
