// Package keys reads private keys and certificates of agents and clients. It refuses key files that other users can read.
package keys

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/record/wire"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/usertext"
)

// Block is the type of the PEM block of a key: PKCS#8, RFC 5958, as openssl genpkey -algorithm ed25519 writes it.
const Block = "PRIVATE KEY"

const (
	maxKeyBytes  = 16 << 10
	maxPEMBytes  = 16 << 20  // a bundle of all public authorities has 200 KB
	certBackdate = time.Hour // so that a certificate is valid on hosts whose clocks are behind
)

// Load reads an Ed25519 key from a PKCS#8 PEM file, from a pipe, or from standard input for the name "-". It refuses files that anyone but
// their owner can read or write.
func Load(file string) (ed25519.PrivateKey, error) {
	all, err := LoadAll(file)
	if err != nil {
		return nil, err
	}
	if len(all) > 1 {
		return nil, badKey(file, errors.New("more than one PEM block"))
	}
	return all[0], nil
}

// LoadAll is Load for one or more keys in a row.
func LoadAll(file string) ([]ed25519.PrivateKey, error) {
	if err := secret.CheckFileName(file); err != nil {
		return nil, api.Errorf(api.CodeBadKeyFile, "key file: %w", err).WithHint("write the key to a file with mode 0600, and name that file")
	}
	text, info, err := read(file, maxKeyBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &api.Error{
			Code: api.CodeNoKeyFile, Err: err, Message: "no key file " + file,
			Hint: "syncagent init or syncagent join makes one; a lost identity cannot be created again: the host must join again",
		}
	case err != nil:
		e := &api.Error{Code: api.CodeBadKeyFile, Err: err, Message: fmt.Sprintf("read key file: %v", err)}
		if errors.Is(err, fs.ErrPermission) {
			e.Hint = secret.UnreadableIdentityHint(file)
		}
		return nil, e
	case len(text) == 0 && !info.Mode().IsRegular():
		return nil, api.Errorf(api.CodeBadKeyFile, "key file %s: the pipe is empty", file).
			WithHint("check the command that writes the key; a pipe carries either a key or other input, not both")
	}
	if loose := permissions(info) & 0o077; loose != 0 {
		return nil, &api.Error{
			Code:    api.CodeBadKeyFile,
			Message: fmt.Sprintf("key file %s has mode %04o: others than its owner can use it", file, info.Mode().Perm()),
			Hint:    secret.ExposedIdentityHint(file),
		}
	}
	all, err := parseKeys(usertext.Clean(text))
	if err != nil {
		return nil, badKey(file, err)
	}
	return all, nil
}

func badKey(file string, err error) error {
	return &api.Error{
		Code: api.CodeBadKeyFile, Err: err, Message: fmt.Sprintf("key file %s: %v", file, err),
		Hint: "it must hold one Ed25519 key as PKCS#8 PEM; restore it from a copy",
	}
}

var errPassphrase = errors.New("a passphrase, which nobody types when a program starts; write the key without it: openssl pkey -in FILE -out NEWFILE")

// parseKeys returns at least one key.
func parseKeys(text []byte) (all []ed25519.PrivateKey, err error) {
	for _, block := range decodeAll(text) {
		key, err := parseKey(block)
		if err != nil {
			return nil, err
		}
		all = append(all, key)
	}
	if len(all) > 0 {
		return all, nil
	}
	if err := usertext.Check(text); err != nil { // only now, because the text around a block is a comment
		return nil, fmt.Errorf("no PEM block %s; %w", Block, err)
	}
	return nil, errors.New("no PEM block " + Block)
}

func parseKey(block *pem.Block) (ed25519.PrivateKey, error) {
	if locked(block) {
		return nil, fmt.Errorf("it has %w", errPassphrase)
	}
	if block.Type != Block {
		return nil, errors.New("no PEM block " + Block)
	}
	// Its error could quote what is in the file; ours does not.
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, errors.New("not a PKCS#8 key")
	}
	key, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return nil, errors.New("not an Ed25519 key")
	}
	return key, nil
}

// CheckMode refuses a file that others than its owner and its group can use. A key for TLS is often shared with a group.
func CheckMode(file string) error {
	if err := secret.CheckFileName(file); err != nil {
		return err
	}
	info, err := stat(file)
	if err != nil {
		return err
	}
	if permissions(info)&0o027 != 0 {
		return fmt.Errorf("%s has mode %04o: others can use it", file, info.Mode().Perm())
	}
	return nil
}

// Certificate makes a certificate of an identity key, signed by itself: for the API the key says who it is.
func Certificate(key ed25519.PrivateKey, valid time.Duration) (tls.Certificate, error) {
	return selfSigned(key, Template("", valid))
}

// TimelessCertificate is Certificate for a single connection, valid whatever the clocks of both sides say. The handshake proves the key,
// and the policy decides how long that counts.
func TimelessCertificate(key ed25519.PrivateKey) (tls.Certificate, error) {
	t := Template("", 0)
	t.NotBefore = time.Date(1950, 1, 1, 0, 0, 0, 0, time.UTC)
	t.NotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) // "no expiry" in RFC 5280
	return selfSigned(key, t)
}

func selfSigned(key ed25519.PrivateKey, t *x509.Certificate) (tls.Certificate, error) {
	t.Subject.CommonName = wire.KeyString([32]byte(key.Public().(ed25519.PublicKey)))
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// Template returns what all certificates of this program have in common.
func Template(name string, valid time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-certBackdate), NotAfter: now.Add(valid),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}
}

// Create makes a new key and writes it to file with mode 0600. The file appears whole or not at all, and an existing
// one is never replaced: then the error wraps fs.ErrExist.
func Create(file string) (ed25519.PrivateKey, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make key: %w", err)
	}
	text, err := Encode(key)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.Create(file, text, 0o600); err != nil {
		return nil, fmt.Errorf("create key file: %w", err)
	}
	return key, nil
}

// Encode returns the text of a key file.
func Encode(key ed25519.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: Block, Bytes: der}), nil
}
