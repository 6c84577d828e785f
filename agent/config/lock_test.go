package config

import "testing"

func TestRestartLockIsAccepted(t *testing.T) {
	for name, text := range map[string]string{
		"in the prefix of a template": "templates: [{source: /t, destination: /srv/a/f, prefix: /, on_change: x, restart_lock: /locks/a}]",
		"with only a trigger":         "mirrors: [{prefix: /a, dir: /srv/a, restart_lock: /locks/a}]\ntriggers: [{path: /a/b, command: x}]",
	} {
		r := read("", []byte(text), func(string) (string, bool) { return "", false }, nil)
		if len(r.faults)+len(r.warnings) > 0 {
			t.Errorf("%s: %v %v", name, r.faults, r.warnings)
		}
	}
}
