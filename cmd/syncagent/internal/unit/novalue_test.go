package unit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
)

func TestOnlyAnEmptyDirectoryMayBeMeantAsAFile(t *testing.T) {
	for name, want := range map[string]bool{".syncagent-mirror": true, "nginx.conf": false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		NoteNoValue(&cli.Env{Stderr: &said}, "/config/"+filepath.Base(dir), dir)
		if strings.Contains(said.String(), "single file") != want {
			t.Errorf("with %s in the directory, the note is %q", name, said.String())
		}
	}
}
