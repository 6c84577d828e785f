package access

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

// A Chain remembers its signatures only while they are valid, and only for the authorities that it checked them against.
func TestG7_ChainEndsWithItsAuthority(t *testing.T) {
	now := time.Now()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	sign := func(c, by *x509.Certificate) *x509.Certificate {
		der, err := x509.CreateCertificate(rand.Reader, c, by, key.Public(), key)
		if err == nil {
			c, err = x509.ParseCertificate(der)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, NotAfter: now.Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	ca = sign(ca, ca)
	leaf := sign(&x509.Certificate{Subject: pkix.Name{CommonName: "reader"}, NotAfter: now.Add(3 * time.Hour)}, ca)
	trusted := x509.NewCertPool()
	trusted.AddCert(ca)
	chain := &Chain{Certs: []*x509.Certificate{leaf}}
	if _, err := chain.Caller(nil, trusted, now); err != nil {
		t.Fatal(err)
	}
	if _, err := chain.Caller(nil, x509.NewCertPool(), now); err == nil {
		t.Error("accepted after its authority was removed")
	}
	if _, err := chain.Caller(nil, trusted, now.Add(2*time.Hour)); err == nil {
		t.Error("accepted after its authority has expired")
	}
}
