package p2p

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/p2p/internal/codec"
)

// Two members have diverged if they differ though nothing explains it: a store is damaged, or the program has a bug. Two
// things are compared: the blocks of two members when neither lacks one that the other has, and what two members show if they
// have the same blocks, policy and read rights. Both sides find a difference within 30 seconds.
const (
	divergedAfter = 5 * time.Second // a difference that lasts longer, plus twice the difference of the clocks, raises the alarm
	roundPause    = 3 * time.Second // until the heads are compared again
)

func shownNote(r Replica) codec.ShownNote {
	shown, settled := r.View()
	return codec.ShownNote{Settled: settled, Blocks: r.BlockDigest(), Policy: r.Rights().Hash(), Shown: shown}
}

// compareShown compares a peer's digest of its values with ours. If the two cannot be compared, nothing changes.
func (n *Node) compareShown(s *session, payload []byte) error {
	theirs, err := codec.ParseShownNote(payload)
	ours, rights := shownNote(n.replica), n.replica.Rights()
	sameBlocks := ours.Settled && theirs.Settled && ours.Blocks == theirs.Blocks
	if err != nil || !sameBlocks {
		return err
	}
	differs := ours.Policy == theirs.Policy && ours.Shown != theirs.Shown && rights.SameReads(n.me.public, s.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !differs:
		s.differsSince = time.Time{}
	case s.differsSince.IsZero():
		s.differsSince = time.Now()
	}
	s.shownDiverged = differs && time.Since(s.differsSince) >= divergedAfter+2*n.skew(s).Abs()
	return nil
}

// divergence returns the message of the alarm about members that have diverged from this one, or "" if none has.
func (n *Node) divergence() string {
	rights := n.replica.Rights()
	var found []string
	for _, s := range n.sessions.sorted() {
		s.mu.Lock()
		blocks := s.sameRounds >= sameRounds
		shown := s.shownDiverged
		s.mu.Unlock()
		if !blocks && !shown {
			continue
		}
		name := cmp.Or(rights.Alias(s.key), s.key.String())
		switch {
		case blocks:
			found = append(found, name+" has other blocks, although neither side reports a missing one")
		case shown:
			found = append(found, name+" shows other values, although blocks, policy and rights are the same")
		}
	}
	slices.Sort(found)
	return strings.Join(found, "; ")
}
