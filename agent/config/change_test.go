package config

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestChangeTakesAnyStyle(t *testing.T) {
	for name, c := range map[string]struct{ text, stays string }{
		"empty":           {"", ""},
		"only a comment":  {"# mine", "# mine\n"},
		"block lists":     {"bootstrap:\n  - a:1\n  # spare\n  - b\nlisten:\n- web1 # mine\n", "  # spare\nlisten:\n- web1 # mine\n"},
		"list over lines": {"bootstrap: [\n  a:1,\n  b\n]\n\n# mine\nlog: {level: warn}", "\n\n# mine\n"},
		"quoted keys":     {"\"name\" : x\n'bootstrap': a:1, b\n", ""},
		"indented":        {"  name:\n    x\n  api:\n      http: ''\n", "      http: ''\n"},
		"markers":         {"---\nname: x\n...\n", "\n...\n"},
		"windows":         {"\ufeffname: x\r\nbootstrap:\r\n  - a:1\r\n", ""},
		"empty values":    {"name:\napi:\nbootstrap: ~\n", ""},
		"pasted below":    {"bootstrap: []\nname: x\nbootstrap:\n  - a:1\n", ""},
		"folded":          {"name: >-\n  x\napi:\n  socket: /s\n  http: ''\n", "  http: ''\n"},
		"script":          {"mirrors:\n- prefix: /a\n  dir: /a\n  on_change: |\n    name: é\n\n    # end\nbootstrap: [a]\n", "    # end\n"},
		"flow section":    {"api: {http: '',\n  socket_mode: 0600}\nname: x\n", "0600"},
		"flow":            {"{name: x, bootstrap: [a], mirrors: [{prefix: /a, dir: /a, on_change: 'echo ''a'''}]}", ""},
		"json":            {"{\n\t\"name\": \"x\",\n\t\"api\": {\n\t\t\"http\": \"\"\n\t},\n\t\"mirrors\": [\n{\"prefix\": \"/a\",\n\"dir\": \"/a\"}]\n}", ""},
		"empty json":      {"{}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "syncagent.yaml")
			load := func(text []byte) Config {
				if err := os.WriteFile(file, text, 0o600); err != nil {
					t.Fatal(err)
				}
				loaded, err := Load(file, nil)
				if err != nil {
					t.Fatal(err)
				}
				return loaded
			}
			old := load([]byte(c.text))
			if text, err := old.Change(old); text != nil || err != nil {
				t.Errorf("equal settings give %q, %v", text, err)
			}
			want := old
			want.Name = "web1"
			want.Bootstrap = []string{"web2:7424"}
			want.API.Socket = "/other.sock"
			text, err := want.Change(old)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(load(text).Render(), want.Render()) || !strings.Contains(string(text), c.stays) || json.Valid(text) != json.Valid([]byte(c.text)) {
				t.Errorf("the file became\n%s", text)
			}
		})
	}
}

func TestChangeTakesAScriptAtTheEnd(t *testing.T) {
	for _, script := range []string{"|\n    true", "|+\n    true\n\n"} {
		file := filepath.Join(t.TempDir(), "syncagent.yaml")
		if err := os.WriteFile(file, []byte("mirrors:\n- prefix: /a\n  dir: /a\n  on_change: "+script), 0o600); err != nil {
			t.Fatal(err)
		}
		old, err := Load(file, nil)
		if err != nil {
			t.Fatal(err)
		}
		named := old
		named.Name = "web1"
		if text, err := named.Change(old); err != nil || !strings.HasSuffix(string(text), "    true\nname: web1\n") {
			t.Errorf("%q gives %q, %v", script, text, err)
		}
	}
}

func TestRemovedFirstPolicyNeedsNoRestart(t *testing.T) {
	with := Config{FirstPolicy: "text"}
	if _, waiting := new(Config).Reload(&with); len(waiting) != 1 {
		t.Errorf("after adding it, %q wait", waiting)
	}
	if removed := with.Removed(new(Config)); !slices.Equal(removed, []string{"first_policy"}) {
		t.Errorf("removed: %q", removed)
	}
	if applied, waiting := with.Reload(new(Config)); len(applied) != 0 || len(waiting) != 0 {
		t.Errorf("after removing it, %q are applied and %q wait", applied, waiting)
	}
}

func TestChangeRefusesWhatAVariableOverrides(t *testing.T) {
	file := filepath.Join(t.TempDir(), "syncagent.yaml")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SYNCAGENT_NAME", "web1")
	t.Setenv("SYNCAGENT_BOOTSTRAP", "db1")
	old, err := Load(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := old.Change(old); err != nil || !strings.Contains(string(text), "name: web1") {
		t.Errorf("the values of the variables give %q, %v", text, err)
	}
	for variable, change := range map[string]func(*Config){
		"SYNCAGENT_NAME":      func(c *Config) { c.Name = "web2" },
		"SYNCAGENT_BOOTSTRAP": func(c *Config) { c.Bootstrap = []string{"db2:7424"} },
	} {
		next := old
		change(&next)
		if _, err := next.Change(old); err == nil || !strings.Contains(err.Error(), variable) {
			t.Errorf("%s: %v", variable, err)
		}
	}
}
