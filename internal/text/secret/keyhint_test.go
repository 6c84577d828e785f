package secret

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyVolumesGetAdviceForTheManifest(t *testing.T) {
	volume := t.TempDir()
	if err := os.Symlink("..2030_01_01", filepath.Join(volume, "..data")); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]bool{
		volume + "/id.key":        true,
		volume + "/keys/id.key":   true,
		volume + "/..data/id.key": true,
		t.TempDir() + "/id.key":   false,
		"id.key":                  false,
	} {
		for _, hint := range []string{ExposedHint(file), ExposedIdentityHint(file), UnreadableIdentityHint(file)} {
			if strings.Contains(hint, "defaultMode") != want {
				t.Errorf("%s: %s", file, hint)
			}
		}
	}
}
