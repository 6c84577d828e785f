package keys

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// authority is a certificate with its key, as PEM blocks.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func (a *authority) sign(t *testing.T, name string) *authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := Template(name, time.Hour)
	template.Subject = pkix.Name{CommonName: name}
	if a == nil {
		a = &authority{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{cert, key}
}

func (a *authority) certPEM() string {
	return string(encode(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw}))
}

func (a *authority) keyDER(t *testing.T) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(a.key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func (a *authority) keyPEM(t *testing.T, kind string) string {
	t.Helper()
	return string(encode(&pem.Block{Type: kind, Bytes: a.keyDER(t)}))
}

func TestPairInEveryForm(t *testing.T) {
	root := (*authority)(nil).sign(t, "root")
	middle := root.sign(t, "middle")
	leaf := middle.sign(t, "leaf")
	key := leaf.keyPEM(t, Block)
	windows := func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") }
	for _, tc := range []struct{ name, cert, key, chain, fault string }{
		{"as it should be", leaf.certPEM() + middle.certPEM(), key, "leaf middle", ""},
		{"authority first", root.certPEM() + middle.certPEM() + leaf.certPEM(), key, "leaf middle root", ""},
		{"saved on Windows", windows(leaf.certPEM()), windows(key), "leaf", ""},
		{"DER", string(leaf.cert.Raw), string(leaf.keyDER(t)), "leaf", ""},
		{"both in one file", key + leaf.certPEM(), leaf.certPEM() + key, "leaf", ""},

		{"passphrase", leaf.certPEM(), leaf.keyPEM(t, "ENCRYPTED PRIVATE KEY"), "", "the.key has a passphrase"},
		{"passphrase of old", leaf.certPEM(), strings.Replace(key, "-----\n", "-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES,00\n\n", 1), "", "the.key has a passphrase"},
		{"key of another", root.certPEM() + middle.certPEM(), key, "", "the.key is not the key of a certificate in "},
		{"swapped", key, leaf.certPEM(), "", "the.crt holds no certificate, but a private key"},
		{"certificate as key", leaf.certPEM(), leaf.certPEM(), "", "the.key holds no private key, but a certificate"},
		{"nothing", leaf.certPEM(), "", "", "the.key holds no private key in PEM form"},
		{"PKCS#12", "\x30\x82\x0a\x00\x02\x01\x03\x30\x82\x09\x00\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01", key, "", "the.crt is a PKCS#12 file"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			certFile, keyFile := filepath.Join(dir, "the.crt"), filepath.Join(dir, "the.key")
			if err := errors.Join(os.WriteFile(certFile, []byte(tc.cert), 0o600), os.WriteFile(keyFile, []byte(tc.key), 0o600)); err != nil {
				t.Fatal(err)
			}
			pair, err := Pair(certFile, keyFile)
			if tc.fault != "" {
				if err == nil || !strings.Contains(err.Error(), tc.fault) {
					t.Errorf("%v, want %s", err, tc.fault)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			var names []string
			for _, der := range pair.Certificate {
				c, err := x509.ParseCertificate(der)
				if err != nil {
					t.Fatal(err)
				}
				names = append(names, c.Subject.CommonName)
			}
			if got := strings.Join(names, " "); got != tc.chain || pair.Leaf.Subject.CommonName != "leaf" {
				t.Errorf("chain %s, want %s", got, tc.chain)
			}
		})
	}
	if _, err := Pair("nosuch.crt", "nosuch.key"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// TestJoinedFilesWithoutALineEnd holds that `cat a b c` of authorities names all of them, though b ends without a line end.
func TestJoinedFilesWithoutALineEnd(t *testing.T) {
	var root *authority
	a, b, c := root.sign(t, "a").certPEM(), root.sign(t, "b").certPEM(), root.sign(t, "c").certPEM() // each signed by itself
	file := filepath.Join(t.TempDir(), "clients.pem")
	if err := os.WriteFile(file, []byte(a+strings.TrimRight(b, "\n")+c), 0o600); err != nil {
		t.Fatal(err)
	}
	if certs, err := Certificates(file); err != nil || len(certs) != 3 {
		t.Errorf("%d certificates, %v", len(certs), err)
	}
}

func TestKeyInPlaceOfItsFileIsNotRepeated(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----\n"
	_, load := Load(key)
	_, pair := Pair(key, key)
	for name, err := range map[string]error{"Load": load, "Pair": pair, "CheckMode": CheckMode(key)} {
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
