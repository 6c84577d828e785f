package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/sync/spec"
)

func TestCheckWaves(t *testing.T) {
	t.Parallel()
	for steps, fine := range map[string]bool{
		"1,10%,all": true, "1,+2": true, "all": true, "+10%": true, "3": true,
		"0": false, "web1": false, "+2,all": false, "all,1": false, "101%": false, "-1": false, "": false, "+": false, "1,,all": false,
	} {
		if err := spec.CheckWaves(strings.Split(steps, ","), 0, 0); (err == nil) != fine {
			t.Errorf("%q: %v", steps, err)
		}
	}
	for _, err := range []error{
		spec.CheckWaves(nil, time.Second, 0), spec.CheckWaves([]string{"1"}, -time.Second, 0), spec.CheckWaves([]string{"1"}, 2*time.Hour, 0), spec.CheckWaves([]string{"1"}, 0, time.Second),
	} {
		if err == nil {
			t.Error("a hold or splay that does not fit was taken")
		}
	}
	file := filepath.Join(t.TempDir(), "syncagent.yaml")
	if err := os.WriteFile(file, []byte("mirrors: [{prefix: /a, dir: /srv/a, waves: [1, 10%, +2], hold: 30s}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(file, nil)
	if err != nil || !slices.Equal(c.Mirrors[0].Waves, []string{"1", "10%", "+2"}) {
		t.Errorf("%v, %v", c.Mirrors, err)
	}
}
