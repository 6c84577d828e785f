package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A configuration is read up to its limit, also from what does not know its size.
func TestConfigFromAnEndlessFile(t *testing.T) {
	if _, err := Load("/dev/zero", nil); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("%v", err)
	}
	large := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(large, make([]byte, MaxBytes+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(large, nil); err == nil || !strings.Contains(err.Error(), "limit") {
		t.Errorf("%v", err)
	}
}

// TestConfiguredSocket: the socket is found although somebody is editing the rest, and never guessed.
func TestConfiguredSocket(t *testing.T) {
	t.Parallel()
	const good = "name: a\napi:\n  socket: /tmp/s\nlog:\n  level: info\n"
	for _, tc := range []struct{ name, text, want string }{
		{"whole", good, "/tmp/s"},
		{"unknown key", good + "mirorrs: []\n", "/tmp/s"},
		{"no YAML below", good + "mirrors:\n\t- x\n", "/tmp/s"},
		{"no YAML below, in several places", good + "mirrors:\n\t- x\n\t\"y\n  bad\n z: [", "/tmp/s"},
		{"cut off", good[:len(good)-9], "/tmp/s"},
		{"no YAML above", "name: \"a\n" + good, ""},
		{"misspelled", strings.Replace(good, "socket", "soket", 1), ""},
		{"no path", strings.Replace(good, "/tmp/s", "[1]", 1), ""},
		{"not named", "name: a\nlgo: x\n", ""},
		{"empty", "", ""},
	} {
		file := filepath.Join(t.TempDir(), "c.yaml")
		if err := os.WriteFile(file, []byte(tc.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := Socket(file); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
	if got := Socket("/nowhere/c.yaml"); got != "" {
		t.Errorf("without a file: %q", got)
	}
}

func TestKeyInPlaceOfItsFileIsDropped(t *testing.T) {
	file := filepath.Join(t.TempDir(), "c.yaml")
	text := "api:\n  tls:\n    listen: 127.0.0.1:7426\n    cert: a.crt\n    key: |\n      -----BEGIN PRIVATE KEY-----\n      hunter2\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(file, nil)
	if err != nil || strings.Contains(c.API.TLS.Key, "hunter2") || !strings.Contains(c.API.TLS.Key, "not the name of its file") {
		t.Errorf("%q, %v", c.API.TLS.Key, err)
	}
}
