package gates

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A host that has run a change for the hold signs its answer to a follower. Hosts that would put the very same question can then take
// the answer from any neighbour. A pass has no paths or versions: only a host that can make the question itself can verify it.

const (
	passContext = "syncagent wave pass v1\n"
	// passLife is how long a pass counts, since its host may have failed afterwards. Hosts whose clocks differ by more ask each other.
	passLife      = 30 * time.Second
	maxSignatures = 1024 // in one answer
)

// digestOfQuestion covers all that the answer about a change depends on.
func digestOfQuestion(q *apiv1.ChangeQuestion, holdMs int64) [sha256.Size]byte {
	var b []byte
	number := func(n int64) { b = binary.BigEndian.AppendUint64(b, uint64(n)) }
	text := func(s string) { b = append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	flag := func(set bool) {
		b = append(b, 0)
		if set {
			b[len(b)-1] = 1
		}
	}
	number(holdMs)
	number(int64(q.GetTests()))
	text(q.GetTemplate())
	flag(q.GetAside())
	number(int64(len(q.GetWaves())))
	for _, step := range q.GetWaves() {
		text(step)
	}
	for _, v := range q.GetChange() {
		text(v.GetPath())
		text(v.GetVersion())
		text(v.GetHad())
		text(string(v.GetContent()))
		flag(v.GetCommand())
	}
	if d := progress.Definition(q.GetDefinition()); d.Known() {
		number(int64(d.Masked()))
	}
	return sha256.Sum256(b)
}

// hashOfPass returns what a signature covers.
func hashOfPass(question [sha256.Size]byte, s *apiv1.WaveSignature) [sha256.Size]byte {
	b := binary.BigEndian.AppendUint64(question[:], uint64(s.GetAtMs()))
	return sha256.Sum256(binary.BigEndian.AppendUint32(b, s.GetHosts()))
}

// sign returns the signature for an answer; nil unless that is a full success which has lasted for the hold of the follower.
func (n *waveNetwork) sign(answer *apiv1.WaveAnswer, question [sha256.Size]byte, follower *apiv1.WaveFollower) *apiv1.WaveSignature {
	passed := answer.GetKind() == apiv1.WaveAnswer_KIND_WELL && !answer.GetPartial() && answer.GetForMs() >= follower.GetHoldMs()
	if !passed || n.Key == nil {
		return nil
	}
	s := &apiv1.WaveSignature{AtMs: n.Store.AgentTime().UnixMilli(), Hosts: answer.GetHosts()}
	s.Signature = record.Sign(n.Key, passContext, n.Network, hashOfPass(question, s))
	return s
}

// pass is a verified one, in the forms for the turn and for followers.
type pass struct {
	wave.Pass
	signed  time.Time // the oldest signature, in agent time
	message *apiv1.WavePass
}

// passes has those of one change, by host.
type passes map[wave.ID]pass

// list returns as many as fit into an answer, the first hosts first.
func (all passes) list() (list []*apiv1.WavePass) {
	signatures := 0
	for _, id := range slices.SortedFunc(maps.Keys(all), func(a, b wave.ID) int { return bytes.Compare(a[:], b[:]) }) {
		signatures += len(all[id].message.GetSignatures())
		if signatures > maxSignatures {
			break
		}
		list = append(list, all[id].message)
	}
	return list
}

// addPasses takes in the passes that came with some replies.
func (g *Gate) addPasses(replies map[wave.ID]reply, hosts map[wave.ID]p2p.PeerStatus, change []mirror.Planned) {
	if !g.turn.Follows() {
		return
	}
	questions := sync.OnceValue(func() [][sha256.Size]byte { return g.digestsOf(change) })
	for id, r := range replies {
		var offered []*apiv1.WavePass
		if len(r.signatures) > 0 && !slices.Contains(r.signatures, nil) {
			host := hosts[id].Peer
			offered = append(offered, &apiv1.WavePass{Host: host[:], Signatures: r.signatures})
		}
		others := r.news.GetPasses()
		for _, m := range append(offered, others[:min(len(others), maxSignatures)]...) {
			p, isNew := g.readPass(m, hosts)
			if !isNew || !g.readsAll(hosts[p.Host].Peer, change) { // the answer of a reader of a part would not count either
				continue
			}
			if !isSigned(m, g.Network, questions()) { // it has put other questions, so the rest will not fit either
				break
			}
			g.asked.passes[p.Host] = p
		}
	}
	g.setPasses(change)
}

func (g *Gate) readsAll(host record.PublicKey, change []mirror.Planned) bool {
	rights := g.Store.Policy()
	return !slices.ContainsFunc(change, func(p mirror.Planned) bool { return !rights.MayReadPath(host, p.Path) })
}

// digestsOf returns the digests of the questions that askPage sends about a change.
func (g *Gate) digestsOf(change []mirror.Planned) (digests [][sha256.Size]byte) {
	for _, page := range pagesOf(change) {
		digests = append(digests, digestOfQuestion(g.sentQuestion(page), g.turn.Hold().Milliseconds()))
	}
	return digests
}

// readPass returns a pass without verifying it; false unless it is a member's, is recent, and is newer than the one that the gate has.
func (g *Gate) readPass(m *apiv1.WavePass, hosts map[wave.ID]p2p.PeerStatus) (p pass, isNew bool) {
	if len(m.GetHost()) != len(record.PublicKey{}) {
		return p, false
	}
	p.Host, p.message = g.place(record.PublicKey(m.GetHost())), m
	now := g.Store.AgentTime()
	for i, s := range m.GetSignatures() {
		at := time.UnixMilli(s.GetAtMs())
		if now.Sub(at).Abs() > passLife {
			return p, false
		}
		if i == 0 || at.Before(p.signed) {
			p.signed = at
		}
		p.Hosts = max(p.Hosts, int(min(s.GetHosts(), math.MaxUint16)))
	}
	p.At = time.Now().Add(-max(now.Sub(p.signed), 0))
	return p, hosts[p.Host].Member && p.signed.After(g.asked.passes[p.Host].signed)
}

// isSigned reports whether the host of a pass has signed the answers to all questions.
func isSigned(m *apiv1.WavePass, network record.NetworkID, questions [][sha256.Size]byte) bool {
	return slices.EqualFunc(m.GetSignatures(), questions, func(s *apiv1.WaveSignature, question [sha256.Size]byte) bool {
		return record.PublicKey(m.GetHost()).Verify(passContext, network, hashOfPass(question, s), s.GetSignature())
	})
}

// setPasses gives the turn the passes that still count.
func (g *Gate) setPasses(change []mirror.Planned) {
	maps.DeleteFunc(g.asked.passes, func(_ wave.ID, p pass) bool { return time.Since(p.At) > passLife || !g.turn.Follows() })
	var list []wave.Pass
	for _, p := range g.asked.passes {
		list = append(list, p.Pass)
	}
	var stoppedBy []wave.ID
	for _, s := range g.memory.get(ofHost).Stops {
		names := func(p mirror.Planned) bool { return s.Change[p.Path] != "" && s.Change[p.Path] == p.Version.String() }
		if slices.ContainsFunc(change, names) {
			stoppedBy = append(stoppedBy, s.Host)
		}
	}
	g.turn.SetPasses(list, stoppedBy)
}
