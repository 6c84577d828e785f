package certs

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// readJoined reads some certificates of testdata as one file.
func readJoined(t *testing.T, names string) File {
	t.Helper()
	var text []byte
	for name := range strings.FieldsSeq(names) {
		one, err := os.ReadFile("testdata/" + name + ".crt")
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, one...)
	}
	f, _ := Read(text)
	return f
}

func TestChainsThatGoCannotVerify(t *testing.T) {
	for names, broken := range map[string]bool{
		"pss ca-rsa": false, "brainpool ca-rsa": false, "negative ca-rsa": false,
		"by-pss ca-pss": false, "by-ed448 ca-ed448": false, "by-short ca-short": false, "by-brainpool ca-brainpool": false,
		"pss ca-ed448": true, "pss ca-rsa-twin": true, "brainpool ca-pss": true, "by-ed448 ca-brainpool": true,
	} {
		f := readJoined(t, names)
		if (f.Fault != "") != broken {
			t.Errorf("%s: the fault is %q", names, f.Fault)
		}
		authority := readJoined(t, strings.Fields(names)[1])
		if authority.Ends.Sub(f.Ends).Round(day) != (900-90)*day || !authority.authority {
			t.Errorf("%s: it expires at %v, and its authority at %v", names, f.Ends, authority.Ends)
		}
		if !slices.Equal(f.names, []string{"192.0.2.1", "www.example.com"}) {
			t.Errorf("%s: it is valid for %v", names, f.names)
		}
	}
}

func TestKeyOfACertificateThatGoCannotParseIsNotItsAuthoritys(t *testing.T) {
	for _, name := range []string{"negative", "brainpool"} {
		chain, alone := readJoined(t, name+" ca-rsa"), readJoined(t, name)
		if chain.shown != alone.shown || (chain.shown == keyID{}) != (name == "brainpool") {
			t.Errorf("%s: the chain shows the key %x, and the certificate %x", name, chain.shown, alone.shown)
		}
	}
}

// maySign returns a certificate that has the flag of an authority, and expires tomorrow. With a nil issuer it signs itself.
func maySign(t *testing.T, by *signed, common string, hosts ...string) string {
	t.Helper()
	own := (*signed)(nil).sign(t, "authority", 90*day, day)
	own.cert = &x509.Certificate{
		Subject: pkix.Name{CommonName: common}, DNSNames: hosts, NotBefore: own.cert.NotBefore, NotAfter: own.cert.NotAfter,
		IsCA: true, BasicConstraintsValid: true,
	}
	if by == nil {
		by = own
	}
	der, err := x509.CreateCertificate(rand.Reader, own.cert, by.cert, own.key.Public(), by.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestWhichCertificateOfAFileCounts(t *testing.T) {
	const long = 1000 * day
	root := (*signed)(nil).sign(t, "authority", 3650*day, long)
	other := (*signed)(nil).sign(t, "authority", 3650*day, long)
	for name, c := range map[string]struct {
		text   string
		left   time.Duration
		broken bool
	}{
		"a server that may sign":             {text: maySign(t, root, "www", "www") + root.certPEM(), left: day},
		"with the wrong authority":           {text: maySign(t, root, "www", "www") + other.certPEM(), left: day, broken: true},
		"with only a common name":            {text: maySign(t, root, "www.example.com") + root.certPEM(), left: day},
		"that signed itself":                 {text: maySign(t, nil, "www", "www.example.com") + root.certPEM(), left: day},
		"a server after its authority":       {text: root.certPEM() + root.sign(t, "www", 90*day, day).certPEM(), left: day},
		"an old root":                        {text: maySign(t, nil, "old root") + root.certPEM(), left: long},
		"an old intermediate":                {text: maySign(t, other, "old intermediate") + root.certPEM(), left: long},
		"an old root named after its domain": {text: maySign(t, nil, "example.com") + root.certPEM(), left: long},
		"an old root of kubeadm":             {text: maySign(t, nil, "kubernetes", "kubernetes") + root.certPEM(), left: long},
		"a later root with a host name":      {text: root.certPEM() + maySign(t, nil, "ca", "ca.example.com"), left: long},
	} {
		f, _ := Read([]byte(c.text))
		if f.Ends.Sub(now) != c.left || (f.Fault != "") != c.broken {
			t.Errorf("%s: it expires in %v, and its fault is %q", name, f.Ends.Sub(now), f.Fault)
		}
	}
}
