package config

import "syncagent/sync/spec"

// Flags returns the settings that are not empty by their flags, as `syncagent mirror` and `syncagent render` read them from variables.
func Flags(e spec.Entry) map[string]string {
	flags := map[string]string{}
	for _, s := range spec.Settings(e) {
		if text := s.Text(); text != "" && s.Tag.Get("flag") != "" {
			flags[spec.FlagName(s.Key)] = text
		}
	}
	if m, isMirror := e.(*spec.Mirror); isMirror {
		flags["mode"] = m.Mode
		if m.Rollback {
			delete(flags, "debounce")
		}
	}
	if t, isTemplate := e.(*spec.Template); isTemplate && t.Rollback {
		delete(flags, "debounce")
	}
	return flags
}
