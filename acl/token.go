package acl

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
	"syncagent/internal/text/usertext"
)

// Limits of a join token.
const (
	MaxBootstrap = 32  // addresses
	MaxAddress   = 512 // bytes of an address
)

const (
	tokenContext = "syncagent token v1\n"
	tokenMagic   = "SAT1"
	tokenPrefix  = "sat1"
	maxToken     = 64 << 10 // characters; above what the other limits allow
	maxExpiry    = 1<<48 - 1
	pinnedSigner = 128 // added to the signer's place among the pins
)

// ErrToken is wrapped by every error of ParseToken: the text is no join token, or it was cut off or changed.
var ErrToken = errors.New("invalid join token")

// Token is what a host needs to join a network. It is no secret and can be used again: it only says whom to trust, and
// a policy must name the host before it can do anything.
//
// Its text is "sat1" and the unpadded base64url form of
//
//	"SAT1" genesis(uvarint len, bytes)
//	pins(uvarint 1..64) admin[32]*pins ascending
//	addresses(uvarint 0..32) address(uvarint len, bytes)*addresses
//	serial(u64) hash[32] expires(u64 Unix milliseconds, not 0)
//	signer(u8, place among the admins of the genesis, or 128 + place among the pins) sig[64]
//
// with sig = Ed25519(signer, "syncagent token v1\n" || networkID[32] || SHA-256(all before sig)). The network ID is the
// hash of the genesis and not sent.
type Token struct {
	Network      record.NetworkID // the ID of Genesis
	Genesis      record.Genesis
	Admins       []record.PublicKey // to be pinned
	Bootstrap    []string           // addresses of members, best first; not checked beyond being printable
	PolicySerial uint64             // of the policy in force: older ones are to be refused
	PolicyHash   [32]byte
	Expires      time.Time // in milliseconds
}

// Expired reports whether the token must no longer be used.
func (t *Token) Expired(now time.Time) bool { return !now.Before(t.Expires) }

// Sign returns the text of the token, signed by an admin of its genesis. Network is taken from Genesis. It fails if the
// key is not such an admin's or a field is beyond its limits.
func (t *Token) Sign(admin ed25519.PrivateKey) (string, error) {
	signer := slices.Index(t.Genesis.Admins, record.KeyOf(admin))
	if signer < 0 {
		return "", fmt.Errorf("sign join token: %s is no admin of the network's genesis", record.KeyOf(admin))
	}
	return t.signAt(signer, admin)
}

// SignByAnyAdmin is Sign for a key that may also be a later admin's: one of those that the token pins. Agents of earlier releases refuse
// a token with such a signature.
func (t *Token) SignByAnyAdmin(admin ed25519.PrivateKey) (string, error) {
	key := record.KeyOf(admin)
	pin := slices.Index(sortedKeys(t.Admins), key)
	if pin < 0 || slices.Contains(t.Genesis.Admins, key) {
		return t.Sign(admin)
	}
	return t.signAt(pinnedSigner+pin, admin)
}

func (t *Token) signAt(signer int, admin ed25519.PrivateKey) (string, error) {
	b := t.body(signer)
	b = append(b, record.Sign(admin, tokenContext, t.Genesis.ID(), sha256.Sum256(b))...)
	if _, err := parseToken(b); err != nil {
		return "", fmt.Errorf("sign join token: %w", err)
	}
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b), nil
}

// body returns all before the signature.
func (t *Token) body(signer int) []byte {
	sized := func(b, v []byte) []byte { return append(binary.AppendUvarint(b, uint64(len(v))), v...) }
	pins := slices.Clone(t.Admins)
	slices.SortFunc(pins, record.CompareKeys)
	b := sized([]byte(tokenMagic), t.Genesis.Encode())
	b = binary.AppendUvarint(b, uint64(len(pins)))
	for _, k := range pins {
		b = append(b, k[:]...)
	}
	b = binary.AppendUvarint(b, uint64(len(t.Bootstrap)))
	for _, a := range t.Bootstrap {
		b = sized(b, []byte(a))
	}
	b = binary.BigEndian.AppendUint64(b, t.PolicySerial)
	b = append(b, t.PolicyHash[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(t.Expires.UnixMilli()))
	return append(b, byte(signer))
}

// ParseToken reads a token strictly and verifies its signature. White space in it does not count, as mail programs break long
// lines. Whether it has expired is for the caller to ask. Errors wrap ErrToken.
func ParseToken(s string) (*Token, error) {
	s = CleanToken(s)
	data, ok := strings.CutPrefix(s, tokenPrefix)
	if !ok || len(s) > maxToken {
		return nil, fmt.Errorf("%w: want sat1 and about 300 characters", ErrToken)
	}
	for _, r := range data {
		if r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' && r != '_' {
			return nil, fmt.Errorf("%w: the character %q is in no token: something changed it on the way", ErrToken, r)
		}
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(data)
	if err != nil {
		return nil, fmt.Errorf("%w: not base64url: was it cut off?", ErrToken)
	}
	return parseToken(b)
}

// InvitationText returns what a host needs to join by an invitation: a token, and the invitation's key. It is a secret.
func InvitationText(token string, key ed25519.PrivateKey) string {
	return token + "+" + base64.RawURLEncoding.EncodeToString(key.Seed())
}

// ParseInvitation reads a token, or an invitation: then it also returns the key. The text need not be clean. Errors wrap ErrToken.
func ParseInvitation(s string) (t *Token, text string, key ed25519.PrivateKey, err error) {
	text, secret, invited := strings.Cut(CleanToken(s), "+")
	t, err = ParseToken(text)
	if err != nil || !invited {
		return t, text, nil, err
	}
	seed, err := base64.RawURLEncoding.Strict().DecodeString(secret)
	if err != nil || len(seed) != ed25519.SeedSize {
		return nil, "", nil, fmt.Errorf("%w: the part after the + is not whole: was it cut off?", ErrToken)
	}
	return t, text, ed25519.NewKeyFromSeed(seed), nil
}

// CleanToken returns the text of a token as Sign made it, without what mail programs and chats add: white space, characters that
// cannot be seen, quotation marks, backslashes, words before it, and the full stop of its sentence.
func CleanToken(s string) string {
	s = strings.Map(func(r rune) rune {
		if _, odd := usertext.Typeset(string(r)); odd || unicode.IsSpace(r) || strings.ContainsRune("\"'`<>\\", r) {
			return -1
		}
		return r
	}, s)
	return strings.TrimRight(s[max(strings.Index(s, tokenPrefix), 0):], ".,;:!?)")
}

func parseToken(b []byte) (*Token, error) {
	r := wire.NewReader(b, ErrToken)
	r.Magic(tokenMagic)
	t := &Token{}
	genesis, err := record.ParseGenesis(r.Blob(1 << 12))
	if err != nil {
		r.Fail("genesis: %w", err)
	}
	t.Genesis, t.Network = genesis, genesis.ID()
	t.Admins = parsePins(&r)
	for range r.Uvarint(MaxBootstrap) {
		a := r.Blob(MaxAddress)
		if len(a) == 0 || bytes.ContainsFunc(a, func(c rune) bool { return c <= ' ' || c > '~' }) {
			r.Fail("bad address")
		}
		t.Bootstrap = append(t.Bootstrap, string(a))
	}
	t.PolicySerial = r.U64()
	t.PolicyHash = r.Array()
	expires := r.U64()
	if expires == 0 || expires > maxExpiry || t.PolicySerial > MaxSerial {
		r.Fail("expiry or serial out of range")
	}
	t.Expires = time.UnixMilli(int64(min(expires, maxExpiry))).UTC()
	signer := int(r.U8())
	body := b[:len(b)-len(r.Left)]
	sig := r.Bytes(ed25519.SignatureSize)
	switch err := r.End(); {
	case errors.Is(err, wire.ErrShort):
		return nil, fmt.Errorf("%w: it is cut off", ErrToken)
	case err != nil:
		return nil, err
	}
	signers := genesis.Admins
	if signer >= pinnedSigner {
		signers, signer = t.Admins, signer-pinnedSigner
	}
	if signer >= len(signers) || !signers[signer].Verify(tokenContext, t.Network, sha256.Sum256(body), sig) {
		return nil, fmt.Errorf("%w: invalid signature: the token was changed", ErrToken)
	}
	return t, nil
}

// parsePins reads the admin keys that a host is to pin.
func parsePins(r *wire.Reader) (pins []record.PublicKey) {
	n := r.Uvarint(record.MaxAdmins)
	if n == 0 {
		r.Fail("no admin key to pin")
	}
	for range n {
		k := record.PublicKey(r.Array())
		if err := k.Check(); err != nil {
			r.Fail("admin key: %w", err)
		}
		if len(pins) > 0 && record.CompareKeys(pins[len(pins)-1], k) >= 0 {
			r.Fail("admin keys are not ascending")
		}
		pins = append(pins, k)
	}
	return pins
}
