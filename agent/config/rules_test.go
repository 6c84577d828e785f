package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"syncagent/sync/trigger"
)

// What a release has accepted from an origin must stay accepted there.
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
	for _, c := range []struct{ settings, file, flags, services string }{
		{"on_change: x, rollback: true", ok, ok, ok},
		{"probe: x, rollback: true, hold: 5s", ok, ok, ok},
		{"mode: push, swap: files, drift: keep, preserve_mode: true", ok, ok, ok},
		{"on_change: x, rollback: true, debounce: {min: 1s}", warns, fails, warns},
		{"timeout: 0s", warns, fails, warns},
		{"mode: push, waves: [1, all]", fails, warns, fails},
		{"mode: both, drift: keep", fails, warns, fails},
		{"share_output: true", warns, warns, warns},
		{"paused: true", ok, ok, fails},
		{"triggers_dir: triggers", ok, ok, fails},
		{"owner: nobody-has-this-name", fails, ok, ok},
		{"rollback: true", fails, fails, fails},
		{"check_in_place: true", fails, fails, fails},
		{"on_change: x, rollback: true, splay: 1s", fails, fails, fails},
		{"mode: push, waves: [1, all], splay: 1s", fails, fails, fails},
		{"hold: 1s", fails, fails, fails},
		{"probe: x, hold: 2h", fails, fails, fails},
		{"mode: push, check: x", fails, fails, fails},
		{"mode: both, swap: directory", fails, fails, fails},
		{"conflict_copy: true", fails, fails, fails},
		{"on_change: x, restart_lock: /locks/a/", ok, ok, ok},
		{"triggers_dir: /etc/t, restart_lock: /locks/a", ok, ok, ok},
		{"restart_lock: /locks/a", fails, fails, fails},
		{"check: x, probe: x, restart_lock: /locks/a", fails, fails, fails},
		{"mode: push, triggers_dir: /etc/t, restart_lock: /locks/a", fails, fails, fails},
		{"on_change: x, restart_lock: /a", fails, fails, fails},
		{"on_change: x, restart_lock: /a/lock", fails, fails, fails},
		{"on_change: x, restart_lock: /", fails, fails, fails},
		{"on_change: x, restart_lock: locks", fails, fails, fails},
		{"on_change: x, restart_lock: /.sys/lock", fails, fails, fails},
		{"on_change: x, restart_lock: '/locks/{self}'", fails, fails, fails},
		{"drift: never", fails, fails, fails},
		{"include: ['[']", fails, fails, fails},
	} {
		list := "mirrors: [{prefix: /a, dir: /srv/a, " + c.settings + "}]"
		r := read("", []byte(list), func(string) (string, bool) { return "", false }, nil)
		file := outcome(r.faults, r.warnings)

		m := r.config.Mirrors[0]
		if !strings.Contains(c.settings, "timeout") {
			m.Timeout = Duration(trigger.DefaultTimeout) // as the flag has it
		}
		flags := outcome(CheckFlags(&m))

		groups, faults := ParseServices([]byte(`"@web": {` + list + "}"))
		services := outcome(faults, groups[0].Warnings())
		if file != c.file || flags != c.flags || services != c.services {
			t.Errorf("%s: file %s, flags %s, services %s", c.settings, file, flags, services)
		}
	}
}

// A misspelt tag would switch its rule off.
func TestTagsNameWhatExists(t *testing.T) {
	for _, settings := range []any{MirrorConfig{}, TemplateConfig{}, TriggerConfig{}} {
		e := entryOf(reflect.ValueOf(settings))
		keys := slices.Collect(maps.Keys(e))
		for tag, known := range map[string][]string{
			"needs": keys, "conflicts": keys,
			"modes":     {"pull", "push", "both"},
			"is":        {"command", "pattern", "key", "user", "group", "timeout", "splay", "waves", "lock"},
			"tolerated": origins,
		} {
			for _, s := range e {
				for word := range strings.FieldsSeq(s.tag.Get(tag)) {
					if !slices.Contains(known, word) {
						t.Errorf("%T.%s: %s has the unknown word %s", settings, s.key, tag, word)
					}
				}
			}
		}
	}
}
