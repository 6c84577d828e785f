package mirrorset

import (
	"testing"

	"syncagent/agent/api"
)

func TestSelectionOfServices(t *testing.T) {
	t.Parallel()
	for name, info := range map[string]serviceInfo{
		"exclude":       {Prefix: "/certs", Exclude: []string{"old.*"}},
		"a single file": {Prefix: "/certs", Include: []string{"/tls.crt"}},
		"a template":    {Prefix: "/certs", Mode: api.ModeTemplate, Uses: []string{"/certs/tls.crt"}},
	} {
		takes := (&service{serviceInfo: info}).selection()
		if !takes("/certs/tls.crt") || takes("/certs/old.crt") || takes("/other/tls.crt") {
			t.Error(name)
		}
	}
}
