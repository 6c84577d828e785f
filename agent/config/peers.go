package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/hashicorp/hcl"
	"github.com/hashicorp/hcl/hcl/parser"

	"syncagent/sync/template"
)

// foreignSetting is a setting of consul-template or confd for a template.
type foreignSetting struct {
	name  string
	field string // of TemplateConfig that has its value; empty: none
	note  string // what differs
}

// foreignSettings are in the order in which they are written.
var foreignSettings = []foreignSetting{
	{"source", "source", ""},
	{"src", "source", ""},
	{"contents", "", "save the text as a file and name it as source, or keep it in the store with from_store"},
	{"destination", "destination", ""},
	{"dest", "destination", ""},
	{"prefix", "prefix", ""},
	{"left_delimiter", "left_delimiter", ""},
	{"right_delimiter", "right_delimiter", ""},
	{"perms", "file_mode", ""},
	{"mode", "file_mode", ""},
	{"user", "owner", ""},
	{"uid", "owner", ""},
	{"group", "group", ""},
	{"gid", "group", ""},
	{"check_cmd", "check", "the new file is $SYNCAGENT_STAGED/NAME in place of {{.src}}"},
	{"command", "on_change", ""},
	{"reload_cmd", "on_change", ""},
	{"command_timeout", "timeout", ""},
	{"wait", "debounce", "the file changes at once, and the command waits"},
	{"debounce", "debounce", ""},
	{"min_reload_interval", "", "debounce joins changes that come together, up to its max"},
	{"exec", "", "on_change has its command and timeout; the rest has no counterpart"},
	{"backup", "", "rollback: true restores the old file if on_change fails; what was there before the first change is kept for 30 days"},
	{"keys", "", "a template follows what it reads, and sees everything below prefix"},
	{"output_format", "", "let check look at the file, as in: jq . $SYNCAGENT_STAGED/NAME"},
	{"create_dest_dirs", "", "missing directories are always made"},
	{"error_on_missing_key", "", "a missing value always holds the file back"},
	{"error_fatal", "", "the other templates always go on"},
	{"function_denylist", "", "a template with from_store sees neither files nor variables of the host"},
	{"sandbox_path", "", "a template with from_store sees neither files nor variables of the host"},
}

// instead returns what to write for an unknown field; empty: nothing is known about it.
func (*TemplateConfig) instead(name string) string {
	i := slices.IndexFunc(foreignSettings, func(s foreignSetting) bool { return s.name == name })
	switch {
	case i < 0:
		return ""
	case foreignSettings[i].field == "":
		return "leave it out: " + foreignSettings[i].note
	case foreignSettings[i].note == "":
		return "write " + foreignSettings[i].field
	}
	return "write " + foreignSettings[i].field + ": " + foreignSettings[i].note
}

// PeerTemplates returns the setting templates for a configuration of consul-template or a template resource of confd, with remarks
// about what has no counterpart. A directory stands for all such files in it.
func PeerTemplates(file string) (string, error) {
	files := []string{file}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		if below, err := os.Stat(filepath.Join(file, "conf.d")); err == nil && below.IsDir() { // confd itself gets the directory above
			file = filepath.Join(file, "conf.d")
		}
		files = nil
		for _, kind := range []string{"*.hcl", "*.json", "*.toml"} {
			more, _ := filepath.Glob(filepath.Join(file, kind)) // the pattern is valid
			files = append(files, more...)
		}
		if len(files) == 0 {
			return "", fmt.Errorf("%s has no files of consul-template (.hcl, .json) or confd (.toml)", file)
		}
	}
	out := "templates:\n"
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		read := consulTemplates
		if filepath.Ext(name) == ".toml" {
			read = confdTemplate
		}
		entries, err := read(name, string(b))
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		for _, e := range entries {
			out += templateEntry(e)
		}
	}
	return out, nil
}

// consulTemplates returns the template blocks of a configuration of consul-template, with what it sets for all of them.
func consulTemplates(_, text string) ([]map[string]any, error) {
	all := map[string]any{}
	if err := hcl.Decode(&all, text); err != nil {
		if at, ok := errors.AsType[*parser.PosError](err); ok {
			return nil, fmt.Errorf("line %d is not valid HCL", at.Pos.Line)
		}
		return nil, errors.New("it is not a configuration of consul-template") // the error may quote a token for Consul
	}
	templates, _ := all["template"].([]map[string]any)
	if len(templates) == 0 {
		return nil, errors.New("it has no template")
	}
	standards := map[string]any{"wait": all["wait"]}
	if delimiters, ok := all["default_delimiters"].([]map[string]any); ok {
		standards["left_delimiter"], standards["right_delimiter"] = delimiters[0]["left"], delimiters[0]["right"]
	}
	for _, t := range templates {
		for name, v := range standards {
			if t[name] == nil && v != nil {
				t[name] = v
			}
		}
		runCommand(t)
	}
	return templates, nil
}

// runCommand puts what the block exec of a template says where its older settings are.
func runCommand(t map[string]any) {
	blocks, ok := t["exec"].([]map[string]any)
	if !ok || len(blocks) == 0 {
		return
	}
	exec := blocks[0]
	for name, older := range map[string]string{"command": "command", "timeout": "command_timeout"} {
		if v, there := exec[name]; there {
			t[older] = v
			delete(exec, name)
		}
	}
	if len(exec) == 0 {
		delete(t, "exec")
	}
}

// confdTemplate returns the template of a resource of confd, whose source is in the directory templates beside its own.
func confdTemplate(file, text string) ([]map[string]any, error) {
	var all struct{ Template map[string]any }
	if err := toml.Unmarshal([]byte(text), &all); err != nil {
		if at, ok := errors.AsType[toml.ParseError](err); ok {
			return nil, fmt.Errorf("line %d is not valid TOML", at.Position.Line)
		}
		return nil, errors.New("it is not a template resource of confd")
	}
	if len(all.Template) == 0 {
		return nil, errors.New("it has no [template]")
	}
	t := all.Template
	if src, ok := t["src"].(string); ok && !filepath.IsAbs(src) {
		t["src"] = filepath.Join(filepath.Dir(filepath.Dir(file)), "templates", src)
	}
	t["functions"] = string(template.Confd)
	return []map[string]any{t}, nil
}

// templateEntry returns one entry of templates. Strings are quoted as in JSON, which YAML reads the same way.
func templateEntry(t map[string]any) string {
	var lines, notes []string
	add := func(field string, v any) {
		b, err := json.Marshal(v)
		if err == nil {
			lines = append(lines, field+": "+strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&").Replace(string(b)))
		}
	}
	destination, ok := t["destination"].(string)
	if !ok {
		destination, _ = t["dest"].(string)
	}
	for _, s := range foreignSettings {
		v, there := t[s.name]
		switch {
		case !there:
		case s.field == "":
			notes = append(notes, fmt.Sprintf("# %s: %s", s.name, s.note))
		default:
			add(s.field, convertValue(s.field, v, destination))
		}
		delete(t, s.name)
	}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if name == "functions" {
			add(name, t[name])
		} else {
			notes = append(notes, fmt.Sprintf("# %s: syncagent has no such setting", name))
		}
	}
	return "  - " + strings.Join(append(lines, notes...), "\n    ") + "\n"
}

// convertValue returns a value of a foreign setting as a field of TemplateConfig has it.
func convertValue(field string, v any, destination string) any {
	if blocks, ok := v.([]map[string]any); ok && len(blocks) > 0 {
		v = blocks[0]
	}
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
			staged := "$SYNCAGENT_STAGED/" + filepath.Base(destination)
			return strings.NewReplacer("{{.src}}", staged, "{{ .src }}", staged, "{{.dest}}", destination, "{{ .dest }}", destination).Replace(s)
		}
	case "debounce":
		return convertWait(v)
	}
	return v
}

// convertWait reads "1s", "1s:4s" or a block with min and max. Without the latter it is four times the first.
func convertWait(v any) any {
	block, ok := v.(map[string]any)
	if !ok {
		low, high, _ := strings.Cut(fmt.Sprint(v), ":")
		block = map[string]any{"min": low, "max": high}
	}
	low := fmt.Sprint(block["min"])
	if high, ok := block["max"].(string); ok && high != "" {
		return map[string]string{"min": low, "max": high}
	}
	d, err := time.ParseDuration(low)
	if err != nil {
		return map[string]string{"min": low}
	}
	return map[string]string{"min": low, "max": (4 * d).String()}
}
