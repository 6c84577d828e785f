package config

import (
	"bytes"
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"syncagent/configs"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/text/lazyregexp"
)

// Write writes the settings as Render gives them to a new file; an existing one is never replaced, then the error
// wraps fs.ErrExist.
func Write(file string, c Config) error {
	if err := atomicfile.Create(file, c.Render(), c.FileMode()); err != nil {
		return fmt.Errorf("create configuration: %w", err)
	}
	return nil
}

// Render returns the settings as a YAML file with a comment for every key: configs/syncagent.yaml with these values in it.
// Load reads the same settings from it.
func (c Config) Render() []byte {
	values := map[string]string{}
	changed := map[string]bool{} // keys that leave their comment, because they no longer have their default
	standard := Default()
	was := standard.settings()
	for i, s := range c.settings() {
		values[s.key] = s.yaml()
		changed[s.key] = s.tag.Get("comment") == "true" && s.yaml() != was[i].yaml()
	}
	var out bytes.Buffer
	var sections []string // that the line lies in, two spaces each
	for line := range strings.Lines(string(configs.Example)) {
		text := strings.TrimLeft(line, " ")
		indent := line[:len(line)-len(text)]
		sections = sections[:len(indent)/2]
		name, _, isKey := strings.Cut(strings.TrimPrefix(text, "# "), ":")
		key := strings.Join(append(slices.Clone(sections), name), ".")
		value, isSetting := values[key]
		switch {
		case !isKey || strings.HasPrefix(text, "#") && !changed[key]:
		case isSetting:
			line = indent + name + ":" + value
		default:
			sections = append(sections, name)
		}
		out.WriteString(line)
	}
	return out.Bytes()
}

// yaml returns the text after the colon of a setting. For a list such as mirrors, each entry has only the settings that it needs.
func (s setting) yaml() string {
	if s.isText() || s.value.Len() == 0 {
		return " " + s.text() + "\n"
	}
	out := "\n"
	for i := range s.value.Len() {
		lead, section := "  - ", ""
		for _, of := range settings(s.value.Index(i), "") {
			if of.isImplied() {
				continue
			}
			key := of.key
			if head, rest, nested := strings.Cut(key, "."); nested {
				if head != section {
					out += lead + head + ":\n"
				}
				section, key, lead = head, rest, "      "
			}
			text := of.text()
			if of.tag.Get("is") == "command" && of.value.Len() == 1 { // as people write a line for the shell
				text = yamlQuote(of.value.Index(0).String())
			}
			out += lead + key + ": " + text + "\n"
			lead = "    "
		}
	}
	return out
}

// text returns the value as YAML on one line.
func (s setting) text() string {
	if s.value.Kind() == reflect.Slice {
		quoted := make([]string, s.value.Len())
		for i := range quoted {
			quoted[i] = strconv.Quote(s.value.Index(i).String())
		}
		return "[" + strings.Join(quoted, ", ") + "]"
	}
	if choice, ok := s.value.Interface().(Choice); ok {
		return cmp.Or(choice.String(), "null")
	}
	if _, isText := s.value.Interface().(encoding.TextMarshaler); isText || s.value.Kind() == reflect.String {
		return yamlQuote(s.word())
	}
	return s.word()
}

var (
	// plainWord has only characters that YAML takes literally in these places. A leading 0 could make it octal.
	plainWord = lazyregexp.New(`^[A-Za-z1-9/._]([\w/.:-]*[\w/.-])?$`)
	yamlWords = strings.Fields("true false yes no on off null y n inf .inf .nan nan")
)

// yamlQuote quotes a string unless every reader takes it for the same plain word.
func yamlQuote(s string) string {
	_, noNumber := strconv.ParseFloat(s, 64)
	if plainWord().MatchString(s) && noNumber != nil && !slices.Contains(yamlWords, strings.ToLower(s)) {
		return s
	}
	return strconv.Quote(s)
}
