package acl

import (
	"bytes"
	"cmp"
	"slices"

	"syncagent/internal/record"
)

const (
	recentTexts = 11 // the one in force and the ten before it, to go back to
	maxForks    = 64 // that are kept beyond those; the others follow from other agents once these are merged
)

// Descending orders texts by rank, the one that would be in force first.
func Descending(a, b *Signed) int {
	return cmp.Or(cmp.Compare(b.Serial, a.Serial), bytes.Compare(b.Hash[:], a.Hash[:]))
}

// Keeper decides which texts an agent keeps, so that their number does not grow with the age of a network:
//   - The latest ones.
//   - The last text of each fork, until it is merged, and the text from which it forked. That tells which side changed a line.
//   - For each admin key its latest text, and every text with a revocation that no later text of this key has. So the texts of a
//     stolen key displace nothing that counts after that key is removed.
//   - The latest text that proves the handovers. Without it, the next start would trust the replaced keys again.
//
// Set the exported fields, then pass the texts to Keeps in Descending order.
type Keeper struct {
	Network record.NetworkID
	Admins  []record.PublicKey // nil: every good signature counts
	Proves  func(*Signed) bool // may be nil

	proven   bool
	seen     int
	first    *Signed
	forks    []*Signed
	rootless []*Signed                                      // forks whose last common ancestor with first has not come yet
	revoked  map[record.PublicKey]map[record.PublicKey]bool // by admin, in the texts so far
}

// Keeps reports whether the next text is kept.
func (k *Keeper) Keeps(s *Signed) bool {
	if k.seen == 0 {
		k.first, k.revoked = s, map[record.PublicKey]map[record.PublicKey]bool{}
	}
	k.seen++
	keep := k.seen <= recentTexts
	if len(k.forks) < maxForks && isFork(s, k.first, k.forks) {
		k.forks, k.rootless, keep = append(k.forks, s), append(k.rootless, s), true
	}
	forkedHere := func(fork *Signed) bool { return fork.Descends(s) }
	if k.first.Descends(s) && slices.ContainsFunc(k.rootless, forkedHere) {
		k.rootless, keep = slices.DeleteFunc(k.rootless, forkedHere), true
	}
	if !k.proven && k.Proves != nil && k.Proves(s) {
		k.proven, keep = true, true
	}
	for _, sig := range s.Signatures {
		admins := k.Admins
		if admins == nil {
			admins = []record.PublicKey{sig.Admin}
		}
		one := *s
		one.Signatures = []Signature{sig}
		if _, good := one.SignedBy(k.Network, admins); good && k.isNewFor(sig.Admin, s.File) {
			keep = true
		}
	}
	return keep
}

// isNewFor notes a text of an admin, and reports whether it is the first, or revokes a key that the texts before did not.
func (k *Keeper) isNewFor(admin record.PublicKey, f *File) bool {
	revoked, known := k.revoked[admin]
	if !known {
		revoked = map[record.PublicKey]bool{}
		k.revoked[admin] = revoked
	}
	before := len(revoked)
	for _, r := range f.Revoked {
		revoked[r.Key] = true
	}
	return !known || len(revoked) > before
}
