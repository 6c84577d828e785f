package access

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
)

// Chain is the certificates of a client that is identified again and again. It remembers who has signed them, as checking the signatures
// is most of the work. It is for one goroutine at a time.
type Chain struct {
	Certs []*x509.Certificate

	authorities *x509.CertPool      // by which path was found
	path        []*x509.Certificate // from the leaf to an authority
}

// verify fails unless one of the authorities vouches for the leaf at this time.
func (ch *Chain) verify(authorities *x509.CertPool, now time.Time) error {
	invalid := func(c *x509.Certificate) bool { return now.Before(c.NotBefore) || now.After(c.NotAfter) }
	if ch.authorities == authorities && !slices.ContainsFunc(ch.path, invalid) {
		return nil
	}
	between := x509.NewCertPool()
	for _, c := range ch.Certs[1:] {
		between.AddCert(c)
	}
	paths, err := ch.Certs[0].Verify(x509.VerifyOptions{
		Roots: authorities, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return err
	}
	ch.authorities, ch.path = authorities, paths[0]
	return nil
}

// Caller returns the caller for the chain, whose first certificate's key the TLS handshake has verified. That certificate either holds
// an identity key which the policy names, signed by anyone, or bears a name and is signed by an authority in clientCAs.
// The policy and the pool may be nil. The pool must not be modified between two calls.
func (ch *Chain) Caller(p *acl.Policy, clientCAs *x509.CertPool, now time.Time) (*Caller, error) {
	leaf := ch.Certs[0]
	if now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return nil, fmt.Errorf("certificate is valid from %s to %s", api.UTC(leaf.NotBefore), api.UTC(leaf.NotAfter))
	}
	if c, err := identity(leaf, p); c != nil || err != nil {
		return c, err
	}
	if clientCAs == nil {
		return nil, errors.New("the policy names no identity with this key, and api.tls.client_ca is not set")
	}
	if err := ch.verify(clientCAs, now); err != nil {
		return nil, err
	}
	names, err := subjectsOf(leaf)
	if err != nil {
		return nil, err
	}
	text := strings.Join(names, " ")
	rights := subjectRights{names: names}
	if key, ok := leaf.PublicKey.(ed25519.PublicKey); ok {
		rights.key = new(record.PublicKey(key))
	}
	return &Caller{Name: text, Rights: rights, Mark: markOf(text)}, nil
}

// identity returns the caller whose identity key a certificate holds, nil if the policy never named the key.
func identity(leaf *x509.Certificate, inForce *acl.Policy) (*Caller, error) {
	public, ok := leaf.PublicKey.(ed25519.PublicKey)
	if !ok {
		return nil, nil
	}
	k := record.PublicKey(public)
	if err := k.Check(); err != nil {
		return nil, err
	}
	switch {
	case inForce == nil || !inForce.Known(k):
		return nil, nil
	case !inForce.Live(k):
		return nil, fmt.Errorf("key %s is revoked, retired or no identity any more", k)
	}
	return &Caller{Name: inForce.Alias(k), Rights: identityRights(k), Policy: true, Mark: markOf(k.String())}, nil
}

var commonName = asn1.ObjectIdentifier{2, 5, 4, 3}

// subjectsOf returns the names in a certificate that rules can use for its bearer: one common name, one SPIFFE ID. A
// certificate that could be read in two ways is refused.
func subjectsOf(leaf *x509.Certificate) (names []string, err error) {
	common := 0
	for _, n := range leaf.Subject.Names {
		if n.Type.Equal(commonName) {
			common++
		}
	}
	if common > 1 {
		return nil, errors.New("certificate has two common names")
	}
	if common == 1 {
		names = append(names, "cn:"+leaf.Subject.CommonName)
	}
	for _, u := range leaf.URIs {
		if strings.EqualFold(u.Scheme, "spiffe") {
			if len(leaf.URIs) > 1 { // X.509-SVID, section 2
				return nil, errors.New("certificate has a SPIFFE ID beside another URI")
			}
			names = append(names, u.String())
		}
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !acl.IsSubject(n) })
	if len(names) == 0 {
		return nil, errors.New("certificate has neither a common name nor a SPIFFE ID that a rule could name")
	}
	return names, nil
}

// identityRights are those of an identity in the policy.
type identityRights record.PublicKey

func (k identityRights) MayRead(p *acl.Policy, path string) bool {
	return p.MayReadPath(record.PublicKey(k), path)
}

func (k identityRights) MayWrite(p *acl.Policy, path string) bool {
	return p.MayWritePath(record.PublicKey(k), path)
}
