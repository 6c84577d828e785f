package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"time"
)

// tbsCertificate is the TBSCertificate of RFC 5280. Only its dates have to be valid.
type tbsCertificate struct {
	Version                   int `asn1:"optional,explicit,tag:0"`
	Serial, Signature, Issuer asn1.RawValue
	Validity                  struct{ NotBefore, NotAfter time.Time }
	Subject, PublicKey        asn1.RawValue
	IssuerID                  asn1.RawValue `asn1:"optional,tag:1"`
	SubjectID                 asn1.RawValue `asn1:"optional,tag:2"`
	Extensions                asn1.RawValue `asn1:"optional,tag:3"`
}

// parse returns a certificate, or nil if not even its dates can be read.
//
// Servers use certificates that x509.ParseCertificate refuses, such as those with a brainpool key or a negative serial number. Of these,
// parse fills in the dates, and as much as it can read of the names, the key and IsCA. Their signature cannot be verified.
func parse(der []byte) *x509.Certificate {
	c, err := x509.ParseCertificate(der)
	if err == nil {
		return c
	}
	tbs := decoded[struct{ TBS tbsCertificate }](der).TBS
	if tbs.Validity.NotAfter.IsZero() {
		return nil
	}
	c = &x509.Certificate{Raw: der, NotBefore: tbs.Validity.NotBefore, NotAfter: tbs.Validity.NotAfter}
	c.Issuer.FillFromRDNSequence(new(decoded[pkix.RDNSequence](tbs.Issuer.FullBytes)))
	c.Subject.FillFromRDNSequence(new(decoded[pkix.RDNSequence](tbs.Subject.FullBytes)))
	key, err := x509.ParsePKIXPublicKey(tbs.PublicKey.FullBytes)
	if err == nil {
		c.PublicKey = key
	}
	for _, e := range decoded[[]pkix.Extension](tbs.Extensions.Bytes) {
		switch e.Id.String() {
		case "2.5.29.19": // basicConstraints
			c.IsCA = decoded[struct{ IsCA bool }](e.Value).IsCA
		case "2.5.29.17": // subjectAltName
			addNames(c, decoded[[]asn1.RawValue](e.Value))
		}
	}
	return c
}

// addNames adds the host names and addresses among some GeneralNames to a certificate.
func addNames(c *x509.Certificate, names []asn1.RawValue) {
	const tagDNS, tagIP = 2, 7
	for _, name := range names {
		switch name.Tag {
		case tagDNS:
			c.DNSNames = append(c.DNSNames, string(name.Bytes))
		case tagIP:
			c.IPAddresses = append(c.IPAddresses, name.Bytes)
		}
	}
}

// decoded returns what der encodes, or the zero value if that is not a T.
func decoded[T any](der []byte) (zero T) {
	var v T
	_, err := asn1.Unmarshal(der, &v)
	if err != nil {
		return zero
	}
	return v
}
