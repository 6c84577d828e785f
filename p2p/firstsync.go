package p2p

import (
	"log/slog"
	"slices"
	"time"

	"syncagent/internal/firstsync"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
)

const (
	hiddenAhead = 10 * time.Minute // a store hides the writes that are dated further ahead of its time
	clockPoll   = time.Second      // nothing announces that a clock was set
)

// stages tells peers whether this host is new, and notes what they say of themselves. Two new hosts sync like any others, but only a sync
// with a host that is not new is the first one: otherwise they would confirm each other's empty stores. Nor does a sync
// count while the clock of this host is so far behind the peer's that its store hides what has come.
//
// It has no state of its own. The zero value is for a host that is not new.
type stages struct {
	own        *firstsync.State
	sessions   *sessionTable
	replica    Replica
	wakeSyncer pause.Signal
	log        *slog.Logger
}

func (st stages) stage() firstsync.Stage { return st.own.Stage() }
func (st stages) isNew() bool            { return st.stage() != firstsync.Synced }

// lagsBehind reports whether this host would hide the recent writes of a peer. The caller holds s.mu.
func (st stages) lagsBehind(s *session) bool { return s.skewFrom(st.replica) > hiddenAhead }

// isFirst reports whether a sync with a peer would end the time in which this host is new.
func (st stages) isFirst(s *session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return st.isNew() && s.stage == firstsync.Synced && !st.lagsBehind(s)
}

// awaitsClock reports whether only the clocks keep a new host from its first sync.
func (st stages) awaitsClock() bool {
	peers := st.sessions.members()
	hasValues := func(s *session) bool { return s.peerStage() == firstsync.Synced }
	return st.isNew() && slices.ContainsFunc(peers, hasValues) && !slices.ContainsFunc(peers, st.isFirst)
}

// queue adds the stage of this host to the next frame if it is another than the peer assumes, and returns it.
func (st stages) queue(f *codec.Conn, assumed firstsync.Stage) firstsync.Stage {
	stage := st.stage()
	if stage != assumed {
		f.Queue(codec.FrameStage, []byte{byte(stage)})
	}
	return stage
}

func parseStage(payload []byte) (firstsync.Stage, error) {
	if len(payload) != 1 || firstsync.Stage(payload[0]) > firstsync.Synced {
		return firstsync.Unknown, codec.Invalidf("no stage of a first sync")
	}
	return firstsync.Stage(payload[0]), nil
}

// note takes the stage of a peer.
func (st stages) note(s *session, stage firstsync.Stage) {
	if s.role == member && stage > firstsync.Alone && st.stage() == firstsync.Alone {
		if err := st.own.NoteNetwork(); err != nil {
			st.log.Warn("state of the first sync not saved", "err", err)
		}
		st.announce()
	}
	s.mu.Lock()
	s.stage = max(s.stage, stage) // streams overtake each other
	s.mu.Unlock()
	if st.isNew() {
		st.wakeSyncer.Notify()
	}
}

// arrive ends the time in which this host is new if it is in this stage, and reports whether it was.
func (st stages) arrive(from firstsync.Stage) bool {
	defer st.announce()
	return st.own.Arrive(from)
}

func (st stages) announce() {
	for _, s := range st.sessions.members() {
		s.hintSignal.Notify()
	}
}

// peerStage returns the highest stage that the peer has named.
func (s *session) peerStage() firstsync.Stage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stage
}
