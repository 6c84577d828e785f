package config

import (
	"bytes"
	"encoding"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/configs"
)

// Write writes the settings as Render gives them to a new file; an existing one is never replaced, then the error
// wraps fs.ErrExist.
func Write(file string, c Config) error {
	if err := keys.CreateFile(file, c.Render(), c.FileMode()); err != nil {
		return fmt.Errorf("create configuration: %w", err)
	}
	return nil
}

// Render returns the settings as a YAML file with a comment for every key: configs/syncagent.yaml with these values in it.
// Load reads the same settings from it.
func (c Config) Render() []byte {
	values := map[string]string{}
	changed := map[string]bool{} // keys that the first release does not know: they are in comments as long as they have their default
	standard := Default()
	was := standard.settings()
	for i, s := range c.settings() {
		values[s.key] = s.yaml()
		changed[s.key] = s.tag.Get("newer") == "true" && s.yaml() != was[i].yaml()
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

// setupLines matches the lines of the settings that `syncagent init` and `syncagent join` decide.
var setupLines = regexp.MustCompile(`(?m)^(name|network|admins|listen|bootstrap):.*$`)

// Change returns the text of a file from which old was read, with these settings in place of its own where `syncagent init` and `syncagent
// join` decide them. All else in it stays. The text is nil if nothing changes. If the result would not read as expected, the error says
// which lines to write.
func (c Config) Change(old Config) (text []byte, err error) {
	text, err = readFile(c.File)
	if err != nil {
		return nil, err
	}
	before, after := setupLines.FindAll(old.Render(), -1), setupLines.FindAll(c.Render(), -1)
	var lines, keys []string
	for i, line := range after {
		if old.Network != "" && bytes.Equal(line, before[i]) { // on a host without a network, old may have them from the environment
			continue
		}
		key, _, _ := strings.Cut(string(line), ":")
		lines, keys = append(lines, string(line)), append(keys, key)
		if place := regexp.MustCompile(`(?m)^` + key + `:.*$`); place.Match(text) {
			text = place.ReplaceAllLiteral(text, line)
		} else {
			text = fmt.Appendf(bytes.TrimRight(text, "\n"), "\n%s\n", line)
		}
	}
	if len(lines) == 0 {
		return nil, nil
	}
	got := read(c.File, text, os.LookupEnv, nil)
	if len(got.faults.Errors()) > 0 || !slices.EqualFunc(setupLines.FindAll(got.config.Render(), -1), after, bytes.Equal) {
		return nil, api.Errorf(api.CodeBadConfig, "cannot change %s in %s", strings.Join(keys, ", "), c.File).
			WithHint("edit the file so that it has these lines, then run this command again:\n%s", strings.Join(lines, "\n"))
	}
	return text, nil
}

// yaml returns what stands behind the colon of a setting. Of mirrors and the like it has the settings that are not zero.
func (s setting) yaml() string {
	if s.isText() || s.value.Len() == 0 {
		return " " + s.text() + "\n"
	}
	out := "\n"
	for i := range s.value.Len() {
		lead, section := "  - ", ""
		for _, of := range settings(s.value.Index(i), "") {
			if of.value.IsZero() {
				continue
			}
			key := of.key
			if head, rest, nested := strings.Cut(key, "."); nested {
				if head != section {
					out += lead + head + ":\n"
				}
				section, key, lead = head, rest, "      "
			}
			out += lead + key + ": " + of.text() + "\n"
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
	if _, isText := s.value.Interface().(encoding.TextMarshaler); isText || s.value.Kind() == reflect.String {
		return yamlQuote(s.word())
	}
	return s.word()
}

var (
	// plainWord has only characters that YAML takes literally in these places. A leading 0 could make it octal.
	plainWord = regexp.MustCompile(`^[A-Za-z1-9/._]([\w/.:-]*[\w/.-])?$`)
	yamlWords = strings.Fields("true false yes no on off null y n inf .inf .nan nan")
)

// yamlQuote quotes a string unless every reader takes it for the same plain word.
func yamlQuote(s string) string {
	_, noNumber := strconv.ParseFloat(s, 64)
	if plainWord.MatchString(s) && noNumber != nil && !slices.Contains(yamlWords, strings.ToLower(s)) {
		return s
	}
	return strconv.Quote(s)
}
