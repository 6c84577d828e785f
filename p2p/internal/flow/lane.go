package flow

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// CheckEvery is how often a caller that waits for a lane should check it.
const CheckEvery = 250 * time.Millisecond

const (
	slowAfter = 2 * time.Second // a younger transfer is not judged
	fastRate  = 512 << 10       // bytes a second from which a transfer is not slow
	idleRate  = 1 << 10         // bytes a second below which a line is not full
	longRun   = 2 << 20         // bytes beside which the queue of a line is small; twice the largest frame

	raceTime   = 2 * time.Second // for the other peer
	raceMargin = 3               // times as fast as the slow transfers, and it wins
	raceClear  = 48 << 10        // bytes a second from which one win is enough
	raceShare  = 10              // races take one part in so many of a full line
	raceMost   = time.Minute     // between two races
)

// Race fetches codec.EchoSize bytes from a peer on another line than these, and returns how many a second came: 0 if it failed,
// and NoRival if there is no such peer.
type Race func(ctx context.Context, busy []*Line) (rate float64)

// NoRival is the result of a Race that had nobody to ask. It has cost nothing, so a peer that connects is raced at once.
const NoRival = -1

// Lane holds the transfers of one kind, such as all syncs. The zero value is ready, and safe for concurrent use.
//
// Peers mostly have the same data. If a transfer is slow because this host's own line is full, asking another peer would bring that
// data twice, and ending the transfer would waste what is queued for it. If it is slow because of its peer, it must not hold up the
// others. A race tells which: a few packets from another peer come much faster only if this host's line has room. Then the slow
// transfers are passed: they continue, and no longer hold the lane.
//
// A rival that is slow itself has to win twice. This host's line may be full of other things, such as the gossip that
// announced the data, and a transfer that has lost packets behind them pauses for a second or two.
type Lane struct {
	mu       sync.Mutex // taken before the lock of a Transfer
	holders  map[*Transfer]struct{}
	nextRace time.Time
	outrun   []*Transfer // those that a slow rival has beaten once
}

// Transfer is one sync, or one run of requests for entries or chunks.
type Transfer struct {
	lane    *Lane
	line    *Line
	release func()
	ended   chan struct{} // closed by release
	began   time.Time
	from    uint64 // bytes that the line had received then

	mu      sync.Mutex
	since   time.Time     // when the wait for the present frame began; zero: there is none
	waited  time.Duration // for earlier frames
	atFrame uint64        // bytes that the line had received at the end of the last frame
}

// Begin puts a transfer into the lane. It calls release once, when the transfer ends or is passed. release must not block.
func (l *Lane) Begin(line *Line, release func()) *Transfer {
	received, _ := line.reading()
	t := &Transfer{lane: l, line: line, ended: make(chan struct{}), began: time.Now(), from: received, atFrame: received}
	t.release = sync.OnceFunc(func() {
		close(t.ended)
		release()
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holders == nil {
		l.holders = map[*Transfer]struct{}{}
	}
	l.holders[t] = struct{}{}
	return t
}

// End takes the transfer out of its lane. It may be called more than once.
func (t *Transfer) End() {
	t.lane.mu.Lock()
	delete(t.lane.holders, t)
	t.lane.mu.Unlock()
	t.release()
}

// Next returns the next frame of the transfer, which has one of these types.
func (t *Transfer) Next(f *codec.Conn, kinds ...byte) (kind byte, payload []byte, err error) {
	t.mu.Lock()
	t.since = time.Now()
	t.mu.Unlock()
	kind, payload, err = f.Next(limits.Stall, kinds...)
	received, _ := t.line.reading()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waited += time.Since(t.since)
	t.since, t.atFrame = time.Time{}, received
	return kind, payload, err
}

// slow reports whether the transfer waits for the network or the peer, and not for this host's store.
func (t *Transfer) slow() bool {
	_, rate := t.line.reading()
	t.mu.Lock()
	defer t.mu.Unlock()
	var present time.Duration
	if !t.since.IsZero() {
		present = time.Since(t.since)
	}
	age := time.Since(t.began)
	return rate < fastRate && (present >= slowAfter || age >= slowAfter && t.waited+present > age/2)
}

// padded reports whether the line has carried more than any frame since the transfer's last one: its peer sends other things.
func (t *Transfer) padded() bool {
	received, _ := t.line.reading()
	t.mu.Lock()
	defer t.mu.Unlock()
	return received-t.atFrame > longRun
}

// Interruptible reports whether the transfer should end now if another one waits. A slow one should not, because the bytes that are
// queued for it would arrive for nothing, unless they are few beside what it has brought. resumable says that all of that is stored.
func (t *Transfer) Interruptible(resumable bool) bool {
	t.lane.mu.Lock()
	_, holds := t.lane.holders[t]
	t.lane.mu.Unlock()
	received, _ := t.line.reading()
	return holds && (!t.slow() || resumable && received-t.from > longRun)
}

// Crowded reports whether another transfer of the lane is slow. This one should then ask for no more: by now the replica may want
// again what the other one is bringing.
func (t *Transfer) Crowded() bool {
	return slices.ContainsFunc(t.lane.slow(), func(other *Transfer) bool { return other != t })
}

// Full reports whether a transfer in the lane may be filling this host's line.
func (l *Lane) Full() bool {
	return slices.ContainsFunc(l.slow(), func(t *Transfer) bool { return t.line.Slow() })
}

func (l *Lane) slow() (slow []*Transfer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for t := range l.holders {
		if t.slow() {
			slow = append(slow, t)
		}
	}
	return slow
}

// Check reports whether no slow transfer holds the lane. If one does and a race is due, it runs the race, for two seconds at most.
func (l *Lane) Check(ctx context.Context, race Race) (free bool) {
	var slow []*Transfer
	for _, t := range l.slow() {
		if t.padded() {
			t.End()
		} else {
			slow = append(slow, t)
		}
	}
	if len(slow) == 0 {
		return true
	}
	lines, rate := linesOf(slow)
	if !l.claimRace(rate) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, raceTime)
	defer cancel()
	other := race(ctx, lines)
	_, after := linesOf(slow)
	if !l.noteRace(slow, max(rate, after), other) {
		return false
	}
	for _, t := range slow {
		t.End()
	}
	return true
}

// noteRace takes the rates of the slow transfers and of their rival, and reports whether the transfers are to be passed.
func (l *Lane) noteRace(slow []*Transfer, rate, rival float64) (passed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	firstTime := slices.ContainsFunc(slow, func(t *Transfer) bool { return !slices.Contains(l.outrun, t) })
	switch {
	case rival == NoRival:
		l.nextRace = time.Time{}
		return false
	case rival <= raceMargin*rate:
		return false
	case rival < raceClear && firstTime:
		l.outrun, l.nextRace = slow, time.Now().Add(raceTime)
		return false
	default: // the line has room, also for races
		l.outrun, l.nextRace = nil, time.Time{}
		return true
	}
}

// Wait returns true when no slow transfer holds the lane, or false when ctx ends.
func (l *Lane) Wait(ctx context.Context, race Race) bool {
	for !l.Check(ctx, race) {
		if !pause.For(ctx, CheckEvery) {
			return false
		}
	}
	return true
}

// WaitForYoung returns when the transfers that are in the lane now have ended, or are old enough to be judged. That takes two seconds
// at most.
func (l *Lane) WaitForYoung(ctx context.Context) {
	l.mu.Lock()
	holders := slices.Collect(maps.Keys(l.holders))
	l.mu.Unlock()
	for _, t := range holders {
		select {
		case <-t.ended:
		case <-time.After(slowAfter - time.Since(t.began)):
		case <-ctx.Done():
		}
	}
}

// claimRace reports whether a race is due, and sets the time of the next one by what it costs on a line of this rate.
func (l *Lane) claimRace(rate float64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.nextRace) {
		return false
	}
	rest := raceTime
	if rate >= idleRate {
		rest = max(rest, min(time.Duration(raceShare*codec.EchoSize/rate*float64(time.Second)), raceMost))
	}
	l.nextRace = time.Now().Add(rest)
	return true
}

// linesOf returns the lines of transfers, and the sum of their rates.
func linesOf(transfers []*Transfer) (lines []*Line, rate float64) {
	for _, t := range transfers {
		_, one := t.line.reading()
		lines, rate = append(lines, t.line), rate+one
	}
	return lines, rate
}
