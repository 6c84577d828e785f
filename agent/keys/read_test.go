package keys

import (
	"crypto/ed25519"
	"fmt"
	"os"
	"strings"
	"testing"
)

// pipeWith returns a pipe that holds a text, and its name as a shell gives it.
func pipeWith(t *testing.T, text string) (*os.File, string) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	if _, err := w.WriteString(text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return r, fmt.Sprint("/dev/fd/", r.Fd())
}

func TestKeysFromPipes(t *testing.T) {
	want := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	encoded, err := Encode(want)
	if err != nil {
		t.Fatal(err)
	}
	text := string(encoded)
	pipe, name := pipeWith(t, text)
	for range 2 { // as for two connections
		if got, err := Load(name); err != nil || !got.Equal(want) || !Drained(pipe) {
			t.Errorf("one key: %v", err)
		}
	}
	_, name = pipeWith(t, strings.TrimSpace(text)+text)
	if all, err := LoadAll(name); err != nil || len(all) != 2 {
		t.Errorf("%d of two keys: %v", len(all), err)
	}
	for content, message := range map[string]string{"": "the pipe is empty", text + text: "more than one", strings.Repeat("x", maxKeyBytes+1): "over the limit"} {
		_, name = pipeWith(t, content)
		if _, err := Load(name); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("got %v, want %q", err, message)
		}
	}
	if _, err := Load("/dev/zero"); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("a device: %v", err)
	}
}

// On macOS, the name of a pipe does not show that it was read before.
func TestDrainedPipeIsRecognisedOnceItIsOpen(t *testing.T) {
	pipe, _ := pipeWith(t, "key")
	for range 2 {
		if text, _, err := readOpen(pipe, maxKeyBytes); err != nil || string(text) != "key" {
			t.Errorf("%q, %v", text, err)
		}
	}
}
