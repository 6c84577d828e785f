package mirrorset

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"syncagent/agent/alarm"
	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/internal/test/testkit"
)

// TestManyMirrors needs some seconds, or a quarter of an hour if something looks at all pairs or reads a shared directory again.
func TestManyMirrors(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	text := bytes.NewBufferString("triggers:\n")
	for i := range 1000 {
		fmt.Fprintf(text, "  - {path: /hosts/h%d/certs, command: [systemctl, reload, nginx]}\n", i)
	}
	text.WriteString("mirrors:\n")
	for i := range 5000 {
		// With include it is a directory, whatever the store has.
		fmt.Fprintf(text, "  - {prefix: /hosts/h%d/certs, dir: out/h%d, include: ['*'], owner: root, triggers_dir: triggers.d}\n", i, i)
	}
	if err := os.Mkdir(filepath.Join(dir, "triggers.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if err := os.WriteFile(filepath.Join(dir, "triggers.d", fmt.Sprint(i)), fmt.Appendf(nil, `{"path":"/hosts/h%d","command":"true"}`, i), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(dir, "syncagent.yaml")
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := config.Check(file)
	if err != nil {
		t.Fatal(err)
	}
	c.MissingParts()
	c.DataDir = filepath.Join(dir, "data")
	set, err := New(&c, Options{CatchUp: NewCatchUp(), Store: mirrortest.ShownBy(mirrortest.LoneStore(t)), Alarms: alarm.New(quiet()), Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	if all := set.current(); len(all.list) != 5000 || all.missing() != "" {
		t.Errorf("%d mirrors, lacking %s", len(all.list), all.missing())
	}
}
