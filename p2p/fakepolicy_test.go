package p2p

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"

	"syncagent/internal/record"
)

// fakePolicy is a simple policy: members, and prefixes that only some of them may read.
type fakePolicy struct {
	Number  uint64
	Keys    []record.PublicKey
	Private map[string][]record.PublicKey // prefix -> readers
	Former  []string                      // keys of hosts that were retired
	Gone    []record.PublicKey            // hosts that were away for too long
	Ending  []record.PublicKey            // members that have said that they stop

	Permanent bool // it has a permanent invitation
}

func (p *fakePolicy) Member(k record.PublicKey) bool  { return slices.Contains(p.Keys, k) }
func (p *fakePolicy) Members() []record.PublicKey     { return p.Keys }
func (p *fakePolicy) MemberCount() int                { return len(p.Keys) }
func (p *fakePolicy) Absent() []record.PublicKey      { return p.Gone }
func (p *fakePolicy) Invited(record.PublicKey) bool   { return false }
func (p *fakePolicy) Stopped(k record.PublicKey) bool { return slices.Contains(p.Ending, k) }
func (p *fakePolicy) InvitesPermanently() bool        { return p.Permanent }
func (p *fakePolicy) Serial() uint64                  { return p.Number }
func (p *fakePolicy) Alias(k record.PublicKey) string { return "" }
func (p *fakePolicy) Hash() [32]byte                  { return sha256.Sum256(p.text()) }

func (p *fakePolicy) SameReads(a, b record.PublicKey) bool {
	for _, readers := range p.Private {
		if slices.Contains(readers, a) != slices.Contains(readers, b) {
			return false
		}
	}
	return true
}

func (p *fakePolicy) MembersMayRead(tags []record.Tag) bool { return p.readers(tags) == nil }

func (p *fakePolicy) MayRead(k record.PublicKey, tags []record.Tag) bool {
	r := p.readers(tags)
	return p.Member(k) && (r == nil || slices.Contains(r, k))
}

func (p *fakePolicy) readers(tags []record.Tag) []record.PublicKey {
	for prefix, keys := range p.Private {
		if slices.Contains(tags, testNetwork.TagOf(prefix)) {
			return keys
		}
	}
	return nil
}

func (p *fakePolicy) text() []byte {
	names := make([]string, len(p.Keys))
	for i, k := range p.Keys {
		names[i] = k.String()
	}
	b, err := json.Marshal(struct {
		*fakePolicy
		Names []string // as a real policy has them
	}{p, names})
	if err != nil {
		panic(err)
	}
	return b
}

func (r *fakeReplica) Policies() [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.texts)
}

func (r *fakeReplica) FirstBlock(context.Context) ([]byte, error) { return r.first, nil }

// Admit takes the block "invited".
func (r *fakeReplica) Admit(_ context.Context, host record.PublicKey, block []byte) error {
	if string(block) != "invited" {
		return errors.New("the invitation has \x1b[31mended")
	}
	r.mu.Lock()
	p := *r.policy
	r.mu.Unlock()
	p.Number, p.Keys = p.Number+1, append(slices.Clone(p.Keys), host)
	r.setPolicy(&p)
	return nil
}

func (r *fakeReplica) OfferPolicy(_ context.Context, _ record.PublicKey, text []byte) error {
	p := new(fakePolicy)
	if err := json.Unmarshal(text, p); err != nil {
		return err
	}
	r.setPolicy(p)
	return nil
}

// setPolicy puts a policy in force if it is newer.
func (r *fakeReplica) setPolicy(p *fakePolicy) {
	r.mu.Lock()
	newer := p.Number > r.policy.Number
	if newer {
		r.policy = p
		r.texts = append([][]byte{p.text()}, r.texts...)
	}
	node := r.node
	r.mu.Unlock()
	if newer && node != nil {
		node.PolicyChanged()
	}
}

func (r *fakeReplica) Rights() record.Rights {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.policy
}
