package mirrors

import (
	"errors"
	"os"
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
