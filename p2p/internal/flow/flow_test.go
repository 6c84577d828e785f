package flow

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// eachSecond calls do with the number of seconds, until the test ends.
func eachSecond(t *testing.T, do func(second int)) {
	go func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for second := 1; ; second++ {
			select {
			case <-t.Context().Done():
				return
			case <-tick.C:
				do(second)
			}
		}
	}()
}

// open returns a stream of a line, and the peer's end of it.
func open(t *testing.T, l *Line) (*codec.Conn, net.Conn) {
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = ours.Close() })
	return codec.NewConn(l.Patient(ours), nil), theirs
}

func TestFrameMayTakeAsLongAsItMoves(t *testing.T) {
	const size = 200_000
	for perSecond, want := range map[int]error{1000: nil, 10: os.ErrDeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			f, peer := open(t, new(Line))
			go func() { _, _ = peer.Write([]byte{codec.FrameChunk, 0, size >> 16, size >> 8 & 0xff, size & 0xff}) }()
			eachSecond(t, func(int) { _, _ = peer.Write(make([]byte, perSecond)) })
			if _, _, err := f.Read(limits.Stall); !errors.Is(err, want) {
				t.Errorf("%d bytes a second: %v, want %v", perSecond, err, want)
			}
		})
	}
}

// Encryption and multiplexing make many bytes on the line of a few on the stream.
func TestFramingKeepsNoDrippingStreamAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Line
		f, peer := open(t, &l)
		go func() { _, _ = peer.Write([]byte{codec.FrameChunk, 0, 1, 0, 0}) }()
		eachSecond(t, func(second int) {
			_, _ = peer.Write(make([]byte, 10))
			synctest.Wait()
			l.Sample(uint64(second) * 1000)
		})
		began := time.Now()
		if _, _, err := f.Read(limits.Stall); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != limits.Frame {
			t.Errorf("%v after %s, want the end after %s", err, time.Since(began), limits.Frame)
		}
	})
}

// TestHowLongAnAnswerIsAwaited: nothing comes on the stream itself.
func TestHowLongAnAnswerIsAwaited(t *testing.T) {
	for name, c := range map[string]struct {
		sample func(l *Line, second int)
		want   time.Duration
	}{
		"silence":                {func(l *Line, _ int) { l.Sample(0) }, limits.Stall},
		"pings":                  {func(l *Line, s int) { l.Sample(uint64(s) * 100) }, limits.Stall},
		"steady gossip":          {func(l *Line, s int) { l.Completed(); l.Sample(uint64(s) * 5000) }, limits.Stall},
		"one packet":             {func(l *Line, _ int) { l.Sample(1500) }, time.Second + limits.Stall},
		"a frame for a minute":   {func(l *Line, s int) { l.Sample(uint64(min(s, 60)) * 4000) }, time.Minute + limits.Lull},
		"a frame without an end": {func(l *Line, s int) { l.Sample(uint64(s) * 4000) }, limits.Queued - time.Second + limits.Lull},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l Line
			f, _ := open(t, &l)
			eachSecond(t, func(second int) { c.sample(&l, second) })
			began := time.Now()
			if _, _, err := f.Read(limits.Stall); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != c.want {
				t.Errorf("%s: %v after %s, want %s", name, err, time.Since(began), c.want)
			}
		})
	}
}

func TestWriteWaitsWhileThePeerReceives(t *testing.T) {
	for says, want := range map[bool]error{true: nil, false: os.ErrDeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			var l Line
			f, peer := open(t, &l)
			eachSecond(t, func(second int) {
				if says {
					l.PeerReceives()
				}
				if second == 60 { // the window opens
					go func() { _, _ = io.Copy(io.Discard, peer) }()
				}
			})
			if err := f.Write(codec.FrameChunk, make([]byte, 256<<10)); !errors.Is(err, want) {
				t.Errorf("the peer says that it receives: %t; %v, want %v", says, err, want)
			}
		})
	}
}

func TestDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const usual = 8 * time.Second
		var l Line
		if !l.Dead(usual, usual) {
			t.Error("a silent peer is alive")
		}
		l.SetCrowded(true)
		if l.Dead(usual, usual) || !l.Dead(limits.Lull, usual) {
			t.Error("on a crowded line the limit is not Lull")
		}
		l.SetCrowded(false)
		l.Sample(1500)
		if l.Dead(time.Hour, usual) {
			t.Error("a peer is dead while its bytes arrive")
		}
		time.Sleep(usual)
		if !l.Dead(time.Hour, usual) {
			t.Error("one packet has made the line slow")
		}
	})
}

// waiting returns a transfer that has waited ten seconds for a frame, while its line brought so many bytes a second.
func waiting(t *testing.T, lane *Lane, perSecond uint64) (transfer *Transfer, released chan struct{}) {
	l := new(Line)
	released = make(chan struct{})
	transfer = lane.Begin(l, func() { close(released) })
	f, _ := open(t, l)
	go func() { _, _, _ = transfer.Next(f, codec.FrameChunk) }()
	eachSecond(t, func(second int) { l.Sample(uint64(second) * perSecond) })
	time.Sleep(10*time.Second + time.Millisecond)
	return transfer, released
}

func TestLane(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond     uint64
		race          float64
		free, passed  bool
		interruptible bool
	}{
		"this host's line is full":    {perSecond: 4000, race: 3000},
		"the race fails":              {perSecond: 4000},
		"the peer's line is slow":     {perSecond: 4000, race: 100_000, free: true, passed: true},
		"the peer sends other things": {perSecond: 300_000, race: 3000, free: true, passed: true},
		"the transfer is fast":        {perSecond: 10 << 20, free: true, interruptible: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lane Lane
			transfer, released := waiting(t, &lane, c.perSecond)
			other := lane.Begin(new(Line), func() {})
			free := lane.Check(t.Context(), func(context.Context, []*Line) float64 { return c.race })
			passed := false
			select {
			case <-released:
				passed = true
			default:
			}
			if free != c.free || passed != c.passed || transfer.Interruptible(true) != c.interruptible {
				t.Errorf("%s: free %t, passed %t, interruptible %t", name, free, passed, transfer.Interruptible(true))
			}
			if other.Crowded() == free || lane.Full() == free || transfer.Crowded() {
				t.Errorf("%s: crowded %t, by itself %t, full %t", name, other.Crowded(), transfer.Crowded(), lane.Full())
			}
		})
	}
}

// TestSlowRivalHasToWinTwice: a transfer that pauses behind other traffic loses one race, although this host's line is full.
func TestSlowRivalHasToWinTwice(t *testing.T) {
	const perSecond, wins, loses = 4000, 15_000, 5000
	for name, c := range map[string]struct {
		rivals []float64
		passed bool
	}{
		"once":              {[]float64{wins, loses, 0, loses}, false},
		"twice in a row":    {[]float64{wins, wins}, true},
		"among slow rivals": {[]float64{wins, 0, loses, wins}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lane Lane
			waiting(t, &lane, perSecond)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var raced []time.Time
			passed := lane.Wait(ctx, func(context.Context, []*Line) float64 {
				raced = append(raced, time.Now())
				if len(raced) == len(c.rivals) {
					cancel()
				}
				return c.rivals[len(raced)-1]
			})
			if passed != c.passed || len(raced) != len(c.rivals) {
				t.Fatalf("%s: passed %t after %d races", name, passed, len(raced))
			}
			if rest := raced[1].Sub(raced[0]); rest < raceTime || rest > raceTime+CheckEvery {
				t.Errorf("%s: the second race came after %s", name, rest)
			}
		})
	}
}

func TestRacesTakeATenthOfAFullLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond, seconds = 4000, 240
		var lane Lane
		waiting(t, &lane, perSecond)
		ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
		defer cancel()
		races := 0
		if lane.Wait(ctx, func(context.Context, []*Line) float64 { races++; return 0 }) {
			t.Error("the lane is free")
		}
		if races < 2 || races > 1+perSecond*seconds/10/codec.EchoSize {
			t.Errorf("%d races", races)
		}
	})
}

func TestLastArrivingCountsOnlyPartsOfFrames(t *testing.T) {
	var l Line
	l.Sample(packet - 1)
	l.Completed()
	l.Sample(10 * packet)
	if at := l.LastArriving(); !at.IsZero() {
		t.Errorf("a ping and a whole frame count as arriving, at %v", at)
	}
	l.Sample(11 * packet)
	if l.LastArriving().IsZero() {
		t.Error("part of a frame does not count as arriving")
	}
}
