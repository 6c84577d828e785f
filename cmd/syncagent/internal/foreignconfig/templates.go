package foreignconfig

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/agent/config"
	"syncagent/internal/text/printable"
)

// Templates returns the setting templates for a configuration of consul-template or confd: a file, or a directory with everything
// below it. A comment names each file and setting that has no counterpart.
func Templates(file string) (string, error) {
	c, err := readForeign(file)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	out.WriteString("templates:\n")
	for _, t := range slices.Concat(c.consul, c.confd) {
		out.WriteString(templateEntry(t))
	}
	for _, what := range c.leftOut {
		out.WriteString(comment("left out: %s", what) + "\n")
	}
	return out.String(), nil
}

// comment returns one line of comment, whatever names of files and settings are in it.
func comment(format string, args ...any) string {
	return "# " + strings.Join(strings.Fields(printable.Text(fmt.Sprintf(format, args...))), " ")
}

// templateEntry returns one entry of templates. Strings are quoted as in JSON, which YAML reads the same way.
func templateEntry(t block) string {
	var lines, notes []string
	added := map[string]bool{}
	add := func(field string, v any) {
		text, err := plainJSON(v)
		if err == nil {
			lines = append(lines, field+": "+string(text))
		}
	}
	destination, ok := t["destination"].(string)
	if !ok {
		destination, _ = t["dest"].(string)
	}
	for _, s := range config.ForeignSettings {
		v, there := t[s.Name]
		switch {
		case !there, isEmpty(v):
		case s.Field == "":
			notes = append(notes, comment("%s: %s", s.Name, s.Note))
		case added[s.Field]:
			notes = append(notes, comment("%s: another setting gives %s", s.Name, s.Field))
		default:
			added[s.Field] = true
			add(s.Field, convertValue(s.Field, v, destination))
			if s.Name == "owner" {
				notes = append(notes, comment("owner: confd 0.16 ignores it; remove it unless this user should be able to change the file"))
			}
		}
		delete(t, s.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if name == "functions" {
			add(name, t[name])
		} else {
			notes = append(notes, comment("%s: syncagent has no such setting", name))
		}
	}
	return "  - " + strings.Join(append(lines, notes...), "\n    ") + "\n"
}

// plainJSON returns a value as JSON, with only the escapes that are needed.
func plainJSON(v any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSpace(text.Bytes()), err
}

// isEmpty reports whether a foreign setting is an empty text or list, which both programs treat as not set.
func isEmpty(v any) bool {
	list, isList := v.([]any)
	return v == "" || isList && len(list) == 0
}

// convertValue returns a value of a foreign setting as a field of TemplateConfig has it.
func convertValue(field string, v any, destination string) any {
	switch n := v.(type) {
	case int:
		v = int64(n)
	case float64:
		v = int64(n)
	}
	switch field {
	case "file_mode":
		if n, ok := v.(int64); ok {
			return fmt.Sprintf("%04o", n)
		}
	case "owner", "group", "timeout":
		return fmt.Sprint(v)
	case "check", "on_change":
		if s, ok := v.(string); ok {
			return convertCommand(s, destination, field == "check")
		}
	case "debounce":
		return convertWait(waitOf(v))
	}
	return v
}

// convertWait returns the setting debounce for a block with min and max. Without max it is four times min.
func convertWait(wait block) map[string]string {
	low := fmt.Sprint(wait["min"])
	if high, ok := wait["max"].(string); ok && high != "" {
		return map[string]string{"min": low, "max": high}
	}
	d, err := time.ParseDuration(low)
	if err != nil {
		return map[string]string{"min": low}
	}
	return map[string]string{"min": low, "max": (4 * d).String()}
}
