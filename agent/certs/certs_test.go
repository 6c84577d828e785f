package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"maps"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
)

const day = 24 * time.Hour

var now = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// signed is a certificate and its key.
type signed struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// sign makes a certificate that was valid for life and has some of it left. Nobody signs an authority but itself.
func (by *signed) sign(t *testing.T, name string, life, left time.Duration) *signed {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(left - life), NotAfter: now.Add(left),
		IsCA: strings.HasPrefix(name, "authority"), BasicConstraintsValid: true,
	}
	if strings.Contains(name, ".") {
		template.Subject, template.DNSNames = pkix.Name{}, strings.Fields(name)
	}
	if by == nil {
		by = &signed{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, key.Public(), by.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &signed{cert, key}
}

func (by *signed) certPEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: by.cert.Raw}))
}

func (by *signed) keyPEM(t *testing.T) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(by.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func TestFaultsOfADirectory(t *testing.T) {
	root := (*signed)(nil).sign(t, "authority", 3650*day, 1000*day)
	middle := root.sign(t, "authority 2", 1000*day, 500*day)
	otherMiddle := root.sign(t, "authority 2", 1000*day, 500*day)
	a, b := middle.sign(t, "a", 90*day, 60*day), middle.sign(t, "b", 90*day, 60*day)
	const stranger, broken = "belongs to another certificate", "certificate 2 did not sign the one before"
	for _, tc := range []struct {
		name  string
		files map[string]string
		want  map[string]string // part of the fault, by file
	}{
		{"certbot", map[string]string{
			"cert.pem": a.certPEM(), "chain.pem": middle.certPEM(), "fullchain.pem": a.certPEM() + middle.certPEM() + root.certPEM(), "privkey.pem": a.keyPEM(t),
		}, nil},
		{"certbot with an old key", map[string]string{"fullchain.pem": a.certPEM() + middle.certPEM(), "privkey.pem": b.keyPEM(t)}, map[string]string{"fullchain.pem": stranger}},
		{"two pairs", map[string]string{"a.crt": a.certPEM(), "a.key": a.keyPEM(t), "b.crt": b.certPEM(), "b.key": b.keyPEM(t)}, nil},
		{"one of two pairs", map[string]string{"a.crt": a.certPEM(), "a.key": a.keyPEM(t), "b.crt": b.certPEM(), "b.key": root.keyPEM(t)}, map[string]string{"b.crt": stranger}},
		{"haproxy", map[string]string{"a.pem": a.certPEM() + middle.certPEM() + a.keyPEM(t)}, nil},
		{"haproxy with an old key", map[string]string{"a.pem": a.certPEM() + b.keyPEM(t)}, map[string]string{"a.pem": stranger}},
		{"signed by itself", map[string]string{"tls.crt": root.certPEM(), "tls.key": a.keyPEM(t)}, map[string]string{"tls.crt": stranger}},
		{"a key for other uses beside an authority", map[string]string{"ca.crt": root.certPEM(), "token.key": a.keyPEM(t)}, nil},
		{"another party's certificate and a key for other uses", map[string]string{"idp.crt": a.certPEM(), "jwt.pem": b.keyPEM(t)}, nil},
		{"a key of no name beside another party's certificate", map[string]string{"idp.crt": a.certPEM(), "key.pem": b.keyPEM(t)}, nil},
		{"a pair and a key for other uses", map[string]string{"cert.pem": a.certPEM(), "privkey.pem": a.keyPEM(t), "private.pem": b.keyPEM(t)}, nil},
		{"an old key beside another party's certificate", map[string]string{
			"web-cert.pem": a.certPEM(), "web-key.pem": root.keyPEM(t), "idp.crt": b.certPEM(),
		}, map[string]string{"web-cert.pem": stranger}},
		{"acme.sh with an old key", map[string]string{
			"fullchain.cer": middle.sign(t, "www.example.com", 90*day, 60*day).certPEM(), "www.example.com.key": b.keyPEM(t),
		}, map[string]string{"fullchain.cer": stranger}},
		{"another authority of that name", map[string]string{"a.crt": a.certPEM() + otherMiddle.certPEM()}, map[string]string{"a.crt": broken}},
		{"a list of servers", map[string]string{"known.pem": a.certPEM() + b.certPEM()}, nil},
	} {
		files := map[string]File{}
		for name, text := range tc.files {
			f, ok := Read([]byte(text))
			if !ok {
				t.Errorf("%s: %s is not read", tc.name, name)
			}
			files[name] = f
		}
		got := faults(files)
		if len(got) != len(tc.want) {
			t.Errorf("%s: %v", tc.name, got)
		}
		for name, part := range tc.want {
			if !strings.Contains(got[name], part) {
				t.Errorf("%s: %s: %q, want %q", tc.name, name, got[name], part)
			}
		}
	}
}

func TestReadLeavesOutWhatIsNoCertificate(t *testing.T) {
	for _, text := range []string{"", "port: 80", "-----BEGIN PGP MESSAGE-----\n\nAAAA\n-----END PGP MESSAGE-----\n", strings.Repeat("-----BEGIN ", maxText)} {
		if f, ok := Read([]byte(text)); ok {
			t.Errorf("%.30q: %v", text, f)
		}
	}
}

// TestAlarms holds when the alarms about the end come and go.
func TestAlarms(t *testing.T) {
	raised := map[string]string{}
	set := func(code string, byPath map[string]string) {
		maps.DeleteFunc(raised, func(alarm, _ string) bool { return strings.HasPrefix(alarm, code) })
		for path, message := range byPath {
			raised[code+" "+path] = message
		}
	}
	w := New(nil, nil, set, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	w.clear(false)
	put := func(path string, s *signed) {
		_ = w.take(crdtstore.Event{Type: crdtstore.EventPut, Item: crdtstore.Item{Path: path, Value: []byte(s.certPEM())}})
	}
	check := func(want ...string) {
		t.Helper()
		clear(w.changed) // there is no store with their histories
		w.look(now)
		if len(raised) != len(want) {
			t.Errorf("raised: %v, want %v", raised, want)
		}
		for _, path := range want {
			if raised[alarmcode.CertificateEnds+" "+path] == "" {
				t.Errorf("nothing about %s in %v", path, raised)
			}
		}
	}
	old := (*signed)(nil).sign(t, "authority", 3650*day, -day)
	put("/certs/late", old.sign(t, "late", 90*day, 13*day))
	check() // before all are known
	_ = w.take(crdtstore.Event{Type: crdtstore.EventSynced})
	put("/certs/fine", old.sign(t, "fine", 90*day, 15*day))
	put("/certs/short", old.sign(t, "short", 6*day, 2*day))
	put("/certs/ended", old.sign(t, "ended", 90*day, -day))
	check("/certs/late", "/certs/ended")
	if !strings.Contains(raised[alarmcode.CertificateEnds+" /certs/ended"], "expired on 2026-12-31") {
		t.Error(raised)
	}
	put("/certs/late", old.sign(t, "late", 90*day, 90*day))
	_ = w.take(crdtstore.Event{Type: crdtstore.EventDelete, Item: crdtstore.Item{Path: "/certs/ended"}})
	check()
	if len(w.files) != 1 || len(w.files["/certs/"]) != 3 || w.count != 3 {
		t.Error(w.count, maps.Keys(w.files))
	}

	put("/certs/ended", old.sign(t, "ended", 90*day, -day))
	_ = w.take(crdtstore.Event{Type: crdtstore.EventPut, Item: crdtstore.Item{Path: "/certs/crl.pem", Value: []byte(crlPEM(t, 2, "a", day, time.Hour))}})
	check("/certs/ended", "/certs/crl.pem")
	_ = w.take(crdtstore.Event{Type: crdtstore.EventPut, Item: crdtstore.Item{Path: "/certs/empty.crt"}})
	w.Selection = func() func(string) bool {
		return func(path string) bool { return !strings.HasPrefix(path, "/certs/e") }
	}
	check("/certs/crl.pem")
}
