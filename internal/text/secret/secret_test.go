package secret

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKeysAreNoFileNames(t *testing.T) {
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"AGE-SECRET-KEY-1" + strings.Repeat("Q", 58), "sat1" + strings.Repeat("a", 200) + "+" + strings.Repeat("b", 43)}
	for _, key := range []any{ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), ec} {
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			t.Fatal(err)
		}
		text := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
		names = append(names, text, "/etc/syncagent/"+text, strings.ReplaceAll(text, "\n", `\n`), strings.ReplaceAll(text, "\n", " "),
			base64.StdEncoding.EncodeToString([]byte(text)), base64.StdEncoding.EncodeToString(der))
	}
	for _, name := range names {
		if CheckFileName(name) == nil {
			t.Errorf("%q passes as the name of a file", name)
		}
	}
}

func TestFileNamesPass(t *testing.T) {
	odd := filepath.Join(t.TempDir(), "-----BEGIN NOTES-----")
	if err := os.WriteFile(odd, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"", "ci.key", "/etc/ssl/PRIVATE KEY.pem", "sat1+x", "/srv/MIGRATION/" + strings.Repeat("directory/", 9), odd} {
		if err := CheckFileName(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}
