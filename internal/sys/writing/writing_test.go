package writing

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFileIsOpenUntilItsWriterClosesIt(t *testing.T) {
	t.Parallel()
	var own events
	t.Cleanup(func() { unix.Close(own.fd) })
	for name, isOpen := range map[string]func(*os.File, string) bool{
		"lease":  Open,
		"events": func(_ *os.File, path string) bool { return own.isOpen(path) },
	} {
		path := filepath.Join(t.TempDir(), "file")
		expect := func(when string, want bool) {
			t.Helper()
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if got := isOpen(f, path); got != want {
				t.Errorf("by %s, %s: open is %v", name, when, got)
			}
		}
		if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		expect("at first", false)
		w, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		expect("after it was truncated", true)
		_, _ = w.WriteString("half")
		expect("after a part was written", true)
		w.Close()
		expect("after the close", false)
	}
}
