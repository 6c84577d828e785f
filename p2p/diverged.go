package p2p

import (
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/record"
)

// Two members have diverged if they differ though nothing explains it: a store is damaged, or the program has a bug. Two
// things are compared: the blocks of two members when neither lacks one that the other has, and what two members show if they
// have the same blocks, policy and read rights. Both sides find a difference within 30 seconds.
const (
	viewLasts  = 5 * time.Second // a difference that lasts longer, plus twice the difference of the clocks, raises the alarm
	roundPause = 3 * time.Second // until the heads are compared again
)

// viewNote is a digest of what the sender shows, and of what that depends on.
type viewNote struct {
	Settled              bool // nothing is missing or waits to be judged
	Blocks, Policy, View [32]byte
}

func (v viewNote) encode() []byte {
	return slices.Concat(appendFlag(nil, v.Settled), v.Blocks[:], v.Policy[:], v.View[:])
}

func parseViewNote(b []byte) (v viewNote, err error) {
	r := newReader(b)
	v = viewNote{Settled: flagFrom(&r), Blocks: r.Array(), Policy: r.Array(), View: r.Array()}
	return v, r.End()
}

func (n *Node) viewNote() viewNote {
	view, settled := n.replica.View()
	return viewNote{Settled: settled, Blocks: n.replica.BlockDigest(), Policy: n.replica.Rights().Hash(), View: view}
}

// noteView compares what a peer says it shows with what we show. If the two cannot be compared, nothing changes.
func (n *Node) noteView(s *session, payload []byte) error {
	theirs, err := parseViewNote(payload)
	ours, rights := n.viewNote(), n.replica.Rights()
	if err != nil || !ours.Settled || !theirs.Settled || ours.Blocks != theirs.Blocks {
		return err
	}
	differs := ours.Policy == theirs.Policy && ours.View != theirs.View && rights.SameReads(n.self, s.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !differs:
		s.differsSince = time.Time{}
	case s.differsSince.IsZero():
		s.differsSince = time.Now()
	}
	s.viewDiverged = differs && time.Since(s.differsSince) >= viewLasts+2*n.skew(s).Abs()
	return nil
}

// divergence returns the message of the alarm about members that have diverged from this one, or "" if none has.
func (n *Node) divergence() string {
	rights := n.replica.Rights()
	var found []string
	for _, s := range n.members() {
		s.mu.Lock()
		blocks := s.sameRounds >= sameRounds
		view := s.viewDiverged
		s.mu.Unlock()
		switch {
		case blocks:
			found = append(found, nameOf(rights, s.key)+" has other blocks, although neither side reports a missing one")
		case view:
			found = append(found, nameOf(rights, s.key)+" shows other values, although blocks, policy and rights are the same")
		}
	}
	slices.Sort(found)
	return strings.Join(found, "; ")
}

// nameOf returns the alias of a member, or else its key.
func nameOf(rights record.Rights, k record.PublicKey) string {
	if alias := rights.Alias(k); alias != "" {
		return alias
	}
	return k.String()
}
