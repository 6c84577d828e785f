package certs

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math"
	"strings"
	"testing"
	"time"
)

// crlPEM returns a revocation list of version 1 or 2 that was valid for life and has some of it left.
func crlPEM(t *testing.T, version int, issuer string, life, left time.Duration) string {
	t.Helper()
	type list struct {
		Version                int `asn1:"optional"`
		Signature              pkix.AlgorithmIdentifier
		Issuer                 pkix.RDNSequence
		ThisUpdate, NextUpdate time.Time
		Revoked                []int
	}
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 3, 101, 112}}
	der, err := asn1.Marshal(struct {
		List      list
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}{List: list{version - 1, algorithm, pkix.Name{CommonName: issuer}.ToRDNSequence(), now.Add(left - life), now.Add(left), nil}, Algorithm: algorithm})
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func TestCRLIsLateInItsLastTenthAndUrgentOnceExpired(t *testing.T) {
	t.Parallel()
	fresh, expired := crlPEM(t, 2, "a", 30*day, 4*day), crlPEM(t, 2, "a", 30*day, -time.Hour)
	shortLived := (*signed)(nil).sign(t, "short", day, 20*time.Hour).certPEM()
	for name, c := range map[string]struct {
		text, alarm string
		urgent      bool
	}{
		"fresh":                      {text: fresh},
		"late":                       {text: crlPEM(t, 2, "a", 30*day, 2*day), alarm: "CRL expires"},
		"version 1, in its last day": {text: crlPEM(t, 1, "a", day, time.Hour), alarm: "CRL expires"},
		"beside a good certificate":  {text: shortLived + crlPEM(t, 2, "a", day, time.Hour), alarm: "CRL expires"},
		"expired":                    {text: expired, alarm: "CRL expired", urgent: true},
		"with its successor":         {text: fresh + expired},
		"with another issuer's":      {text: crlPEM(t, 2, "b", 30*day, 20*day) + expired, alarm: "CRL expired", urgent: true},
		"unreadable":                 {text: "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n"},
	} {
		f, _ := Read([]byte(c.text))
		e := endings{now: now, alarms: map[string]string{}, first: math.Inf(1), urgent: math.Inf(1)}
		e.add("/crl", f)
		got := e.alarms["/crl"]
		if (got == "") != (c.alarm == "") || !strings.Contains(got, c.alarm) || math.IsInf(e.urgent, 1) == c.urgent || (e.first < 0) != c.urgent || f.Fault != "" {
			t.Errorf("%s: %+v, fault %q", name, e, f.Fault)
		}
	}
}
