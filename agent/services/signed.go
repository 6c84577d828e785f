package services

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
)

const (
	// MaxText is the size of the largest file, in bytes.
	MaxText = 64 << 10

	maxSigned     = MaxText + 512
	signedContext = "syncagent services v1\n"
	signedMark    = "# signed "
)

var errUnsigned = errors.New("it is not signed")

// Signed is a file of services with its last line, `# signed NETWORK SERIAL ADMIN SIGNATURE`. That it parsed does not mean that the
// signature is good: Verify says so.
type Signed struct {
	Text    []byte // ends with a line feed
	Network record.NetworkID
	Serial  uint64
	Admin   record.PublicKey

	signature []byte
}

// PathOf returns the path of a group's copy.
func PathOf(group string) string { return api.ServicesPrefix + "/" + group }

// Sign signs a text, which the caller has checked.
func Sign(text []byte, network record.NetworkID, serial uint64, admin ed25519.PrivateKey) *Signed {
	s := &Signed{Text: bytes.Clone(text), Network: network, Serial: serial, Admin: record.KeyOf(admin)}
	if !bytes.HasSuffix(text, []byte("\n")) {
		s.Text = append(s.Text, '\n')
	}
	s.signature = record.Sign(admin, signedContext, network, s.hash())
	return s
}

func (s *Signed) hash() [32]byte {
	return sha256.Sum256(append(binary.BigEndian.AppendUint64(nil, s.Serial), s.Text...))
}

// Encode returns the value that is published.
func (s *Signed) Encode() []byte {
	signature := base64.StdEncoding.EncodeToString(s.signature)
	return fmt.Appendf(nil, "%s%s%s %d %s %s\n", s.Text, signedMark, s.Network, s.Serial, s.Admin, signature)
}

// ParseSigned reads exactly what Encode returns. It does not look at the text. Its errors quote nothing.
func ParseSigned(value []byte) (*Signed, error) {
	if len(value) > maxSigned {
		return nil, fmt.Errorf("it has more than %d bytes", maxSigned)
	}
	end := bytes.LastIndex(value, []byte("\n"+signedMark)) + 1
	words := strings.Fields(strings.TrimPrefix(string(value[end:]), signedMark))
	if end == 0 || len(words) != 4 {
		return nil, errUnsigned
	}
	network, err1 := record.ParseNetworkID(words[0])
	serial, err2 := strconv.ParseUint(words[1], 10, 63)
	admin, err3 := record.ParsePublicKey(words[2])
	signature, err4 := base64.StdEncoding.DecodeString(words[3])
	s := &Signed{value[:end:end], network, serial, admin, signature}
	if errors.Join(err1, err2, err3, err4) != nil || !bytes.Equal(s.Encode(), value) {
		return nil, errUnsigned
	}
	return s, nil
}

// Verify returns an error unless a present admin has signed the file for this network.
func (s *Signed) Verify(network record.NetworkID, admins acl.Admins) error {
	switch {
	case s.Network != network:
		return errors.New("it is of another network")
	case !s.Admin.Verify(signedContext, network, s.hash(), s.signature):
		return errors.New("its signature is wrong: it was changed or forged")
	case !admins.Has(s.Admin):
		return fmt.Errorf("it is signed by %s, which is not an admin key", s.Admin)
	}
	return nil
}

// Same reports whether two files have the same serial and text. Either may be nil, which is not the same as anything.
func (s *Signed) Same(other *Signed) bool {
	return s != nil && other != nil && s.Network == other.Network && s.Admin == other.Admin && s.hash() == other.hash()
}
