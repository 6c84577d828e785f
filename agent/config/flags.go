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
func MirrorFlags(m *MirrorConfig) map[string]string { return flagsOf(reflect.ValueOf(m).Elem()) }

// TemplateFlags is MirrorFlags for `syncagent render`.
func TemplateFlags(t *TemplateConfig) map[string]string { return flagsOf(reflect.ValueOf(t).Elem()) }

// flagsOf leaves out a setting without a meaning if its flag would be refused.
func flagsOf(of reflect.Value) map[string]string {
	flags, e := map[string]string{}, entryOf(of)
	for key, s := range e {
		refused := e.meaningless(s) != "" && !s.toleratedFrom(fromFlags)
		if s.tag.Get("flag") == "" || s.isImplied() || refused {
			continue
		}
		if text := s.flagText(); text != "" {
			flags[FlagName(key)] = text
		}
	}
	return flags
}

// flagText returns the value of a setting's flag; empty: it needs none.
func (s setting) flagText() string {
	switch value := s.value.Interface().(type) {
	case []string:
		if len(value) == 0 || s.tag.Get("is") == "command" {
			return shellLine(value)
		}
		text, _ := json.Marshal(value) // texts only
		return string(text)
	case DebounceConfig:
		if value.Max == 0 {
			return value.Min.String()
		}
		quiet := cmp.Or(value.Min, min(Duration(trigger.DefaultDebounceMin), value.Max))
		return quiet.String() + ":" + value.Max.String()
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
