package unit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAnEmptyDirectoryMayBeMeantAsAFile(t *testing.T) {
	for name, want := range map[string]bool{".syncagent-mirror": true, "nginx.conf": false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		NoteNoValue(func(format string, args ...any) { fmt.Fprintf(&said, format, args...) }, "/config/"+filepath.Base(dir), dir)
		if strings.Contains(said.String(), "single file") != want {
			t.Errorf("with %s in the directory, the note is %q", name, said.String())
		}
	}
}
