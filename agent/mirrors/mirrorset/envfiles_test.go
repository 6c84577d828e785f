package mirrorset

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnlyTheEnvFilesOfServicesAreAnAlarm(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"mirror-web.env", "render-a.b.env", "app.env", "mirror-web.env.bak"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := slices.Sorted(maps.Keys(envFilesIn(dir))); !slices.Equal(got, []string{"mirror-web.env", "render-a.b.env"}) {
		t.Errorf("got %q", got)
	}
}
