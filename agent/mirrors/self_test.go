package mirrors

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"syncagent/agent/config"
	"syncagent/internal/record"
	"syncagent/sync/template"
)

func TestTemplateKeepsALiteralSelfThatHadValues(t *testing.T) {
	self := Self{StateDir: t.TempDir(), Name: func() (string, error) { return "web1", nil }}
	for used, want := range map[string]string{"/hosts/{self}/a": "/hosts/{self}", "/hosts/web0/a": "/hosts/web1"} {
		tc := config.TemplateConfig{Prefix: "/hosts/{self}", Destination: "/etc/motd"}
		memory := `{"` + used + `":"` + record.Version{HLC: 1}.String() + `"}`
		err := errors.Join(os.WriteFile(template.MemoryFile(self.StateDir, tc.Destination), []byte(memory), 0o600), self.Template(&tc))
		if err != nil || tc.Prefix != want {
			t.Errorf("after a text of %s, the prefix is %s, %v", used, tc.Prefix, err)
		}
	}
}

func TestLogWarnsOfWavesBelowSelf(t *testing.T) {
	waves := config.ChangeConfig{Waves: []string{"1"}}
	locked := config.ChangeConfig{Waves: []string{"1"}, RestartLock: "/locks/db"}
	var log strings.Builder
	warnOfWaves(slog.New(slog.NewTextHandler(&log, nil)), &config.Config{
		Mirrors: []config.MirrorConfig{
			{Prefix: "/own/{self}", ChangeConfig: waves}, {Prefix: "/shared", ChangeConfig: waves}, {Prefix: "/locked/{self}", ChangeConfig: locked},
		},
		Templates: []config.TemplateConfig{{Name: "motd", Prefix: "/own/{self}", ChangeConfig: waves}},
	})
	if got := log.String(); strings.Count(got, "level=WARN") != 2 || !strings.Contains(got, "mirror=/own/{self}") || !strings.Contains(got, "template=motd") {
		t.Errorf("the log has:\n%s", got)
	}
}
