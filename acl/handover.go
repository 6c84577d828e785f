package acl

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
)

const (
	handoverContext = "syncagent handover v1\n"
	handoverPrefix  = "#handover "

	// maxChain bounds the handovers of a text, in bytes: some 200 with one key each.
	maxChain = 64 << 10
)

// Handover replaces one set of admin keys by another. It proves itself, so it does not matter who delivers it. That it parsed does not
// mean that its signatures are good: Admins.Follow checks them.
//
// It is one line of a policy text, and a comment to agents of earlier releases:
//
//	#handover TIME from KEY,... to KEY,... signed KEY:BASE64,...
//
// Each signature is Ed25519(key, "syncagent handover v1\n" || networkID[32] || SHA-256(the line before " signed")).
type Handover struct {
	Time       time.Time          // in milliseconds; each handover is later than the previous one
	From, To   []record.PublicKey // ascending
	Signatures []Signature        // by keys of From, ascending
}

// Majority returns how many of so many admin keys must sign a handover.
func Majority(admins int) int { return admins/2 + 1 }

// String returns the line, without its end.
func (h Handover) String() string {
	signatures := make([]string, len(h.Signatures))
	for i, s := range h.Signatures {
		signatures[i] = s.Admin.String() + ":" + base64.StdEncoding.EncodeToString(s.Sig)
	}
	return h.statement() + " signed " + strings.Join(signatures, ",")
}

// statement returns what is signed.
func (h Handover) statement() string {
	return fmt.Sprintf("%s%s from %s to %s", handoverPrefix, h.Time.UTC().Format(time.RFC3339Nano), JoinKeys(h.From, ","), JoinKeys(h.To, ","))
}

// same reports whether both say the same, whoever signed them.
func (h Handover) same(o Handover) bool {
	return h.Time.Equal(o.Time) && slices.Equal(h.From, o.From) && slices.Equal(h.To, o.To)
}

// proven reports whether more than half of the keys that h replaces have signed it.
func (h Handover) proven(network record.NetworkID) bool {
	return h.goodSignatures(network) >= Majority(len(h.From))
}

// goodSignatures counts the keys that h replaces and that have signed it for this network.
func (h Handover) goodSignatures(network record.NetworkID) (good int) {
	hash := sha256.Sum256([]byte(h.statement()))
	for _, admin := range h.From {
		i := slices.IndexFunc(h.Signatures, func(s Signature) bool { return s.Admin == admin })
		if i >= 0 && admin.Verify(handoverContext, network, hash, h.Signatures[i].Sig) {
			good++
		}
	}
	return good
}

// SignedBy reports whether h has a signature in the name of a key. It does not check that signature.
func (h Handover) SignedBy(admin record.PublicKey) bool {
	return slices.ContainsFunc(h.Signatures, func(s Signature) bool { return s.Admin == admin })
}

// PeerIDs returns keys as people read them.
func PeerIDs(keys []record.PublicKey) (ids []string) {
	for _, k := range keys {
		ids = append(ids, k.String())
	}
	return ids
}

// ParsePeerIDs reads what PeerIDs returns.
func ParsePeerIDs(ids []string) (keys []record.PublicKey, err error) {
	for _, id := range ids {
		k, err := record.ParsePublicKey(id)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}

// JoinKeys returns the peer IDs of keys, with a separator between them.
func JoinKeys(keys []record.PublicKey, separator string) string {
	return strings.Join(PeerIDs(keys), separator)
}

func sortedKeys(keys []record.PublicKey) []record.PublicKey {
	return slices.Compact(slices.SortedFunc(slices.Values(keys), record.CompareKeys))
}

// Handovers returns the handovers in a text, in its order. A line that is not exactly what String returns is an ordinary comment.
// Handovers beyond 64 KB are left out.
func Handovers(text []byte) (chain []Handover) {
	size := 0
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte(handoverPrefix)) {
			continue
		}
		size += len(line)
		if size > maxChain {
			break
		}
		if h, ok := parseHandover(strings.TrimRight(string(line), "\r\n")); ok {
			chain = append(chain, h)
		}
	}
	return chain
}

func parseHandover(line string) (h Handover, ok bool) {
	words := strings.Split(line, " ")
	if len(words) != 8 {
		return h, false
	}
	// A part that does not parse is missing from h, so the comparison at the end fails.
	h.Time, _ = time.Parse(time.RFC3339Nano, words[1])
	h.From, h.To = parseKeySet(words[3]), parseKeySet(words[5])
	for word := range strings.SplitSeq(words[7], ",") {
		if s, err := parseSignature("signature " + strings.Replace(word, ":", " ", 1)); err == nil {
			h.Signatures = append(h.Signatures, s)
		}
	}
	return h, len(h.From) > 0 && len(h.To) > 0 && len(h.Signatures) > 0 && h.String() == line
}

// parseKeySet returns nil unless the list has 1 to MaxAdmins keys.
func parseKeySet(list string) (keys []record.PublicKey) {
	for word := range strings.SplitSeq(list, ",") {
		key, err := parseKey(word)
		if err != nil || len(keys) == record.MaxAdmins {
			return nil
		}
		keys = append(keys, key)
	}
	return sortedKeys(keys)
}

// WithHandovers returns an unsigned text whose handovers are chain, in its last lines. If they take more than 64 KB, the oldest are left
// out. With a nil text it encodes a chain for Handovers.
func WithHandovers(text []byte, chain []Handover) []byte {
	var out []byte
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte(handoverPrefix)) {
			out = append(out, line...)
		}
	}
	var lines string
	for _, h := range slices.Backward(chain) {
		longer := h.String() + "\n" + lines
		if len(longer) > maxChain {
			break
		}
		lines = longer
	}
	if lines != "" && len(out) > 0 && out[len(out)-1] != '\n' {
		out = append(out, '\n')
	}
	return append(out, lines...)
}

// Errors of HandOver and Cosign.
var (
	// ErrMinority means that too few admins have signed so far. The handover that comes with it has their signatures.
	ErrMinority = errors.New("too few signatures")
	// ErrStale means that the admin keys have changed since a handover was begun.
	ErrStale = errors.New("the admin keys have changed since this handover was begun")
)

// HandOver returns the handover from the present keys to others. More than half of the present keys must be among the signers; other
// signers are ignored.
func (a Admins) HandOver(to []record.PublicKey, now time.Time, signers ...ed25519.PrivateKey) (Handover, error) {
	h := Handover{Time: now.UTC().Truncate(time.Millisecond), From: a.keys, To: sortedKeys(to)}
	if len(h.To) == 0 || len(h.To) > record.MaxAdmins {
		return Handover{}, fmt.Errorf("%d new admin keys: want 1 to %d", len(h.To), record.MaxAdmins)
	}
	if !h.Time.After(a.since()) {
		h.Time = a.since().Add(time.Millisecond)
	}
	return a.Cosign(h, signers...)
}

// Cosign is HandOver for a handover that other admins have begun. It must start from the present keys, and its signatures must be good
// for this network.
func (a Admins) Cosign(h Handover, signers ...ed25519.PrivateKey) (Handover, error) {
	if !slices.Equal(h.From, a.keys) || !h.Time.After(a.since()) {
		return Handover{}, ErrStale
	}
	if h.goodSignatures(a.network) < len(h.Signatures) {
		return Handover{}, errors.New("a signature of the handover is wrong: it was changed, or made for another network")
	}
	hash := sha256.Sum256([]byte(h.statement()))
	h.Signatures = slices.Clone(h.Signatures)
	for _, key := range signers {
		if admin := record.KeyOf(key); a.Has(admin) && !h.SignedBy(admin) {
			h.Signatures = append(h.Signatures, Signature{admin, record.Sign(key, handoverContext, a.network, hash)})
		}
	}
	slices.SortFunc(h.Signatures, func(a, b Signature) int { return record.CompareKeys(a.Admin, b.Admin) })
	if need := Majority(len(h.From)); len(h.Signatures) < need {
		return h, fmt.Errorf("%w: a handover needs %d of the %d present admin keys, and got %d", ErrMinority, need, len(h.From), len(h.Signatures))
	}
	return h, nil
}
