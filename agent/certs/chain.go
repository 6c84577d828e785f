package certs

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The certificates of a file are either the chain of a server, or a list of trusted authorities. IsCA alone does not tell them apart,
// because `openssl req -x509` sets it for servers too.

// beginsChain reports whether the certificates after the first one of a file have to be its authorities.
func beginsChain(first *x509.Certificate) bool {
	hasHosts := len(first.DNSNames)+len(first.IPAddresses) > 0
	return !first.IsCA || (hasHosts && !selfIssued(first))
}

// ofServer reports whether the first certificate of a file is a server's. A root needs more than a common name for that: many are named
// after the domain of their owner.
func ofServer(first *x509.Certificate) bool {
	if beginsChain(first) {
		return true
	}
	if selfIssued(first) {
		return len(first.IPAddresses) > 0 || slices.ContainsFunc(first.DNSNames, isHost)
	}
	return isHost(first.Subject.CommonName)
}

func isHost(name string) bool { return strings.Contains(name, ".") && !strings.Contains(name, " ") }

func selfIssued(c *x509.Certificate) bool { return sameName(c.Issuer, c.Subject) }

// sameName compares names as OpenSSL does, without regard to case, spacing and the type of the strings.
func sameName(a, b pkix.Name) bool {
	plain := func(n pkix.Name) string { return strings.NewReplacer(" ", "", `\`, "").Replace(n.String()) }
	return strings.EqualFold(plain(a), plain(b))
}

// decisive returns the certificate whose expiry makes a file useless. A chain needs all its members. A list serves as long as one
// authority does, but a server's certificate in it still counts.
func decisive(certs []*x509.Certificate) *x509.Certificate {
	if beginsChain(certs[0]) {
		return slices.MinFunc(certs, endsBefore)
	}
	needed := []*x509.Certificate{slices.MaxFunc(certs, endsBefore)}
	if ofServer(certs[0]) {
		needed = append(needed, certs[0])
	}
	for _, c := range certs[1:] {
		if !c.IsCA && !selfIssued(c) { // a root of version 1 cannot say that it is an authority
			needed = append(needed, c)
		}
	}
	return slices.MinFunc(needed, endsBefore)
}

func endsBefore(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// brokenChain says where authorities that follow a server's certificate did not sign the one before.
func brokenChain(certs []*x509.Certificate) string {
	if !beginsChain(certs[0]) {
		return ""
	}
	for i, c := range certs[1:] {
		if !c.IsCA { // a list, and no chain
			return ""
		}
		if !mayHaveSigned(c, certs[i]) {
			return fmt.Sprintf("the chain is broken: its certificate %d did not sign the one before", i+2)
		}
	}
	return ""
}

// mayHaveSigned reports whether nothing proves that an authority did not sign a certificate. If Go cannot verify the signature, only the
// name and the key ID of the issuer can prove that.
func mayHaveSigned(authority, c *x509.Certificate) bool {
	const leastRSA = 1024 // bits; Go verifies nothing with a shorter key
	err := authority.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	_, insecure := errors.AsType[x509.InsecureAlgorithmError](err)
	key, isRSA := authority.PublicKey.(*rsa.PublicKey)
	unverifiable := insecure || errors.Is(err, x509.ErrUnsupportedAlgorithm) || (isRSA && key.N.BitLen() < leastRSA)
	if !unverifiable {
		return err == nil
	}
	hasIDs := len(c.AuthorityKeyId) > 0 && len(authority.SubjectKeyId) > 0
	return sameName(c.Issuer, authority.Subject) && (!hasIDs || bytes.Equal(c.AuthorityKeyId, authority.SubjectKeyId))
}
