//go:build linux && !client

package datacmd

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"syncagent/cmd/syncagent/internal/cli"
)

func TestRecipientsOfAgeKeygen(t *testing.T) {
	classic, classicErr := age.GenerateX25519Identity() //nolint:staticcheck // users have such keys
	hybrid, hybridErr := age.GenerateHybridIdentity()
	if err := errors.Join(classicErr, hybridErr); err != nil {
		t.Fatal(err)
	}
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "recipients")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "@" + name
	}
	for identity, recipient := range map[age.Identity]string{classic: classic.Recipient().String(), hybrid: hybrid.Recipient().String()} {
		to, err := parseRecipients(&cli.Env{}, []string{recipient, file("# ann\r\n" + recipient + "\r\n")})
		if err != nil || len(to) != 2 {
			t.Fatalf("%T: %d recipients, %v", identity, len(to), err)
		}
		var empty bytes.Buffer
		if _, err := age.Encrypt(&empty, markingEmpty{to[0]}, to[1]); err != nil {
			t.Fatalf("%T: %v", identity, err)
		}
		if _, err := age.Decrypt(bytes.NewReader(empty.Bytes()), identity); err != nil || !markedEmpty(&empty) {
			t.Errorf("%T: an empty backup lacks its mark, or cannot be opened: %v", identity, err)
		}
	}
	mixed := []string{classic.Recipient().String(), hybrid.Recipient().String()}
	for n, words := range [][]string{mixed, {""}, {file("# nobody\n")}, {file(hybrid.String())}} {
		if _, err := parseRecipients(&cli.Env{}, words); err == nil || strings.Contains(err.Error(), "AGE-SECRET") {
			t.Errorf("mistake %d: %v", n, err)
		}
	}
}
