package p2p

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"syncagent/internal/firstsync"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
)

const (
	controlRetry    = 300 * time.Millisecond
	controlFailures = 5 // control streams that fail in a row, then the connection is closed
)

// note is a small frame for the control stream.
type note struct {
	kind    byte
	payload []byte
}

// tell sends a note to a member, unless too many wait.
func (s *session) tell(kind byte, payload []byte) { s.notes.put(note{kind, payload}, len(payload)) }

// told is what a control stream has last said about this host.
type told struct {
	stage firstsync.Stage
	texts [32]byte
}

// controls keeps one control stream open.
func (n *Node) controls(ctx context.Context, s *session) {
	for failures := 0; ctx.Err() == nil; {
		began := time.Now()
		err := n.control(ctx, s)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > time.Minute {
			failures = 0
		}
		failures++
		n.log.Debug("control stream ended", "peer", s.id, "err", err)
		if failures >= controlFailures {
			s.noteClosing("peer does not answer, connection closed", slog.Any("err", err))
			n.closePeer(s.id)
			return
		}
		pause.For(ctx, controlRetry+rand.N(controlRetry))
	}
}

// control runs one control stream. It has no timer: other parts say when to send our digest, addresses or a ping.
func (n *Node) control(ctx context.Context, s *session) error {
	sent := told{stage: n.stages.stage(), texts: n.policies.texts()} // before the hello, which has this stage or a later one
	f, done, err := n.streams.open(ctx, s, protoSync)
	if err != nil {
		return err
	}
	defer done(nil)
	greeted := time.Now()
	var held []byte
	if !s.further && sent.stage == firstsync.Synced { // a new host would drop the records: it does not know the members
		held = n.addrs.held()
	}
	f.Queue(codec.FrameHeld, held)
	f.Queue(codec.FrameEarly, nil)
	f.Queue(codec.FrameRun, n.runs.id().Encode())
	f.Queue(codec.FrameLowest, n.partition.current().Encode())
	f.Queue(codec.FrameDigest, n.syncer.digestNote(!s.further).Encode())
	if err := f.Write(codec.FrameTexts, sent.texts[:]); err != nil {
		return err
	}
	broken := make(chan error, 1)
	go func() { broken <- n.readControl(s, f, greeted) }()
	defer s.forgetQuestion()
	defer func() { done(nil); n.meter.penalize(s, <-broken) }()

	for err == nil {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case err = <-broken:
			broken <- err
		case <-s.hintSignal:
			err = n.sendHint(s, f, &sent)
		case <-s.hearSignal:
			err = n.askToHear(s, f)
		case <-s.lowestSignal:
			err = f.Write(codec.FrameLowest, n.partition.current().Encode())
		case <-s.arrivingSignal:
			err = f.Write(codec.FrameArriving)
		case <-s.records.ready:
			err = f.Write(codec.FramePeers, codec.EncodeRecords(s.records.take()))
		case <-s.notes.ready:
			err = sendNotes(f, s.notes.take())
		case <-s.pingSignal:
			err = f.Write(codec.FramePing, codec.EncodePing(uptime()))
		}
	}
	return err
}

func sendNotes(f *codec.Conn, notes []note) error {
	for _, one := range notes {
		if err := f.Write(one.kind, one.payload); err != nil {
			return err
		}
	}
	return nil
}

// sendHint sends our digest in one packet with what is to go with it, and with what has changed since it was sent.
func (n *Node) sendHint(s *session, f *codec.Conn, sent *told) error {
	s.mu.Lock()
	ask, shown, ping := s.askDigest, s.sendShown, s.sendPing
	s.askDigest, s.sendShown, s.sendPing = false, false, false
	s.mu.Unlock()
	wasNew := sent.stage != firstsync.Synced
	sent.stage = n.stages.queue(f, sent.stage)
	if wasNew && sent.stage == firstsync.Synced && !s.further {
		f.Queue(codec.FrameHeld, n.addrs.held())
	}
	if texts := n.policies.texts(); texts != sent.texts {
		sent.texts = texts
		f.Queue(codec.FrameTexts, texts[:])
	}
	if shown {
		f.Queue(codec.FrameShown, shownNote(n.replica).Encode())
	}
	if ping {
		f.Queue(codec.FramePing, codec.EncodePing(uptime()))
	}
	return f.Write(codec.FrameDigest, n.syncer.digestNote(ask).Encode())
}

// readControl takes the answers on a control stream. greeted is when this host said hello there.
func (n *Node) readControl(s *session, f *codec.Conn, greeted time.Time) error {
	if err := f.AwaitHello(); err != nil {
		return err
	}
	s.mu.Lock()
	s.helloTook = time.Since(greeted)
	s.mu.Unlock()
	var last codec.DigestNote
	for {
		kind, payload, err := f.Read(0)
		if err != nil {
			return err
		}
		switch kind {
		case codec.FramePong:
			p, err := codec.ParsePong(payload)
			if err != nil {
				return err
			}
			if !s.line.Slow() {
				s.noteRoundTrip(max(uptime()-p.Sent, 0))
			}
			s.noteTime(p.Milli)
			s.noteAnswer(p, last.Digest)
		case codec.FrameOtherRun:
			if err := n.runs.noteAnswer(s.key, payload); err != nil {
				return err
			}
		case codec.FrameDigest:
			last, err = n.syncer.noteDigest(s, payload)
			if err != nil {
				return err
			}
		}
	}
}
