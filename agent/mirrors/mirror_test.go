package mirrors

import (
	"testing"

	"syncagent/agent/config"
	"syncagent/sync/trigger"
)

// Syncagent mirror --once runs one command after the other. That of --on-change can rely on what the triggers have done.
func TestOnChangeOfTheCommandLineRunsLast(t *testing.T) {
	m, err := New(&config.MirrorConfig{Prefix: "/p", Dir: t.TempDir(), OnChange: []string{"restart"}}, Source{}, Setup{
		StateDir: t.TempDir(), Triggers: []trigger.Spec{{Name: "a", Path: "/p", Command: "prepare"}}, Log: quiet(), Shell: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	if all := m.triggers.Status(); len(all) != 2 || all[1].Command != "restart" {
		t.Errorf("%+v", all)
	}
}
