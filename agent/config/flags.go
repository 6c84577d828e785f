package config

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"syncagent/internal/shell"
	"syncagent/sync/trigger"
)

// FlagName returns the flag of the setting with a key.
func FlagName(key string) string {
	if key == "timeout" { // all commands have a flag of this name
		return "command-timeout"
	}
	return strings.ReplaceAll(key, "_", "-")
}

// MirrorFlags returns the settings that are not empty by their flags, as `syncagent mirror` reads them from variables.
func MirrorFlags(m *MirrorConfig) map[string]string {
	return flagsOf(reflect.ValueOf(m).Elem(), &m.ChangeConfig)
}

// TemplateFlags is MirrorFlags for `syncagent render`.
func TemplateFlags(t *TemplateConfig) map[string]string {
	return flagsOf(reflect.ValueOf(t).Elem(), &t.ChangeConfig)
}

func flagsOf(of reflect.Value, c *ChangeConfig) map[string]string {
	flags := map[string]string{}
	for _, s := range fields(of, "") {
		if s.tag.Get("flag") == "" {
			continue
		}
		if text := c.flagText(s); text != "" {
			flags[FlagName(s.key)] = text
		}
	}
	return flags
}

// flagText returns the value of a setting's flag; empty: it needs none.
func (c *ChangeConfig) flagText(s setting) string {
	list, isList := s.value.Interface().([]string)
	switch {
	case s.value.IsZero(), isList && len(list) == 0:
		return ""
	case s.key == "check", s.key == "on_change", s.key == "probe":
		return shellLine(list)
	case isList:
		text, _ := json.Marshal(list) // texts only
		return string(text)
	case s.key == "debounce" && c.Rollback: // it has no effect then, and the flag is refused
		return ""
	case s.key == "debounce" && c.Debounce.Max == 0:
		return c.Debounce.Min.String()
	case s.key == "debounce":
		quiet := cmp.Or(c.Debounce.Min, min(Duration(trigger.DefaultDebounceMin), c.Debounce.Max))
		return quiet.String() + ":" + c.Debounce.Max.String()
	}
	return s.word()
}

// word returns a setting that is one word as setWord reads it.
func (s setting) word() string {
	if m, ok := s.value.Interface().(encoding.TextMarshaler); ok {
		text, _ := m.MarshalText() // ours never fail
		return string(text)
	}
	return fmt.Sprint(s.value.Interface())
}

// shellLine returns a command of the settings as a line for the shell. A plain string is one already.
func shellLine(command []string) string {
	if len(command) == 1 {
		return command[0]
	}
	quoted := make([]string, len(command))
	for i, word := range command {
		quoted[i] = shell.Quote(word)
		if strings.Contains(word, "\n") { // Quote would write $'...', which /bin/sh may not know
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
