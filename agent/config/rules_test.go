package config

import "testing"

// An entry means the same in the file and in the services file, except for what depends on the host.
func TestRulesByOrigin(t *testing.T) {
	const ok, warns, fails = "ok", "warning", "error"
	outcome := func(faults, warnings Faults) string {
		switch {
		case len(faults) > 0:
			return fails
		case len(warnings) > 0:
			return warns
		}
		return ok
	}
	for _, c := range []struct{ settings, file, services string }{
		{"on_change: x, rollback: true", ok, ok},
		{"probe: x, rollback: true, hold: 5s", ok, ok},
		{"mode: push, swap: files, drift: keep, preserve_mode: true", ok, ok},
		{"on_change: x, rollback: true, debounce: {min: 1s}", warns, warns},
		{"timeout: 0s", warns, warns},
		{"mode: push, waves: [1, all]", warns, warns},
		{"mode: both, drift: keep", warns, warns},
		{"share_output: true", warns, warns},
		{"paused: true", ok, ok},
		{"triggers_dir: triggers", ok, fails},
		{"owner: nobody-has-this-name", fails, ok},
		{"rollback: true", fails, fails},
		{"check_in_place: true", fails, fails},
		{"on_change: x, rollback: true, splay: 1s", fails, fails},
		{"mode: push, waves: [1, all], splay: 1s", fails, fails},
		{"hold: 1s", fails, fails},
		{"probe: x, hold: 2h", fails, fails},
		{"mode: push, check: x", fails, fails},
		{"mode: both, swap: directory", fails, fails},
		{"conflict_copy: true", fails, fails},
		{"on_change: x, restart_lock: /locks/a/", ok, ok},
		{"triggers_dir: /etc/t, restart_lock: /locks/a", ok, ok},
		{"restart_lock: /locks/a", fails, fails},
		{"check: x, probe: x, restart_lock: /locks/a", fails, fails},
		{"mode: push, triggers_dir: /etc/t, restart_lock: /locks/a", fails, fails},
		{"on_change: x, restart_lock: /a", fails, fails},
		{"on_change: x, restart_lock: /a/lock", fails, fails},
		{"on_change: x, restart_lock: /", fails, fails},
		{"on_change: x, restart_lock: locks", fails, fails},
		{"on_change: x, restart_lock: /.sys/lock", fails, fails},
		{"on_change: x, restart_lock: '/locks/{self}'", fails, fails},
		{"drift: never", fails, fails},
		{"include: ['[']", fails, fails},
	} {
		list := "mirrors: [{prefix: /a, dir: /srv/a, " + c.settings + "}]"
		r := read("", []byte(list), func(string) (string, bool) { return "", false }, nil)
		file := outcome(r.faults, r.warnings)

		groups, faults := ParseServices([]byte(`"@web": {` + list + "}"))
		services := outcome(faults, groups[0].Warnings())
		if file != c.file || services != c.services {
			t.Errorf("%s: file %s, services %s", c.settings, file, services)
		}
	}
}
