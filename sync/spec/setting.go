package spec

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"syncagent/internal/filter"
	"syncagent/internal/text/shell"
	"syncagent/internal/text/usertext"
)

// Entry is a pointer to a Mirror, Template, Registration or Trigger.
type Entry interface {
	// Title names the entry in messages.
	Title() string
}

// Setting is one field of an entry.
type Setting struct {
	Key string // such as on_change
	Tag reflect.StructTag

	value reflect.Value
}

// Settings returns the settings of an entry, in the order of its fields. Changes to them change the entry.
func Settings(e Entry) (all []Setting) {
	of := reflect.ValueOf(e).Elem()
	for _, field := range reflect.VisibleFields(of.Type()) {
		if !field.Anonymous {
			all = append(all, Setting{field.Tag.Get("yaml"), field.Tag, of.FieldByIndex(field.Index)})
		}
	}
	return all
}

// FlagName returns the flag of the setting with a key.
func FlagName(key string) string {
	if key == "timeout" { // all commands have a flag of this name
		return "command-timeout"
	}
	return strings.ReplaceAll(key, "_", "-")
}

// Pointer returns the address of the field, for a flag that fills it.
func (s Setting) Pointer() any { return s.value.Addr().Interface() }

// Take gives the setting the value that it has in another entry of the same kind.
func (s Setting) Take(from Setting) { s.value.Set(from.value) }

// IsCommand reports whether the setting is a command. Its text may hold a secret.
func (s Setting) IsCommand() bool { return s.Tag.Get("is") == "command" }

// Text returns the value as Set reads it: a command as a line for the shell, and another list in JSON. It is empty if the setting can be
// left out.
func (s Setting) Text() string {
	text := s.text()
	standard, hasDefault := s.Tag.Lookup("default")
	if text == standard || (!hasDefault && s.value.IsZero()) {
		return ""
	}
	return text
}

func (s Setting) text() string {
	switch value := s.value.Interface().(type) {
	case []string:
		if len(value) == 0 || s.IsCommand() {
			return ShellLine(value)
		}
		text, _ := json.Marshal(value) // texts only
		return string(text)
	case encoding.TextMarshaler:
		text, _ := value.MarshalText() // ours never fail
		return string(text)
	default:
		return fmt.Sprint(value)
	}
}

// Set reads what Text returns.
func (s Setting) Set(text string) (err error) {
	switch to := s.Pointer().(type) {
	case *string:
		*to = text
	case *bool:
		*to, err = strconv.ParseBool(text)
	case *int:
		*to, err = strconv.Atoi(text)
	case *[]string:
		*to = []string{text}
		if !s.IsCommand() {
			*to = usertext.List(text)
		}
		mayBeOneName := s.Tag.Get("is") == "pattern" && !slices.Contains(*to, text) && !json.Valid([]byte(text))
		if mayBeOneName && filter.CheckPattern(text) == nil { // it has spaces
			*to = append(*to, text)
		}
	case *Debounce:
		err = to.Set(text)
	case encoding.TextUnmarshaler:
		err = to.UnmarshalText([]byte(text))
	default:
		err = fmt.Errorf("a %T cannot be read from text", to)
	}
	return err
}

// Variables returns the variables in which the commands of a mirror or template get its two paths, as NAME=VALUE.
func Variables(e Entry) []string {
	switch e := e.(type) {
	case *Mirror:
		if e.File != "" { // DIR is the file too, as it is when dir names one
			return []string{"PREFIX=" + e.Prefix, "DIR=" + e.File, "FILE=" + e.File}
		}
		return []string{"PREFIX=" + e.Prefix, "DIR=" + e.Dir}
	case *Template:
		return []string{"TEMPLATE=" + e.Source, "FILE=" + e.Destination}
	}
	return nil
}

// Clone returns a copy of an entry. The two share their lists, which nobody changes.
func Clone(e Entry) Entry {
	of := reflect.ValueOf(e).Elem()
	clone := reflect.New(of.Type())
	clone.Elem().Set(of)
	return clone.Interface().(Entry)
}

// ShellLine returns a command of the settings as a line for the shell. A plain string is one already.
func ShellLine(command []string) string {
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

// setDefaults gives the settings of an entry the values of their tag default.
func setDefaults(e Entry) {
	for _, s := range Settings(e) {
		if text, has := s.Tag.Lookup("default"); has {
			_ = s.Set(text) // TestTagsNameWhatExists reads them all
		}
	}
}
