package foreignconfig

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/agent/config"
)

// A configuration of consul-template or confd becomes one that the agent takes as it is.
func TestTemplates(t *testing.T) {
	dir := t.TempDir()
	resources := filepath.Join(dir, "conf.d")
	if err := os.Mkdir(resources, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"a.hcl": `consul { token = "made-up" }
wait { min = "5s" }
default_delimiters { left = "<<" right = ">>" }
template {
  source = "/t/a"
  destination = "/etc/a/a.cfg"
  command = "systemctl reload a && true"
  perms = 0640
  backup = true
}`,
		"b.json": `{"template": {"source": "/t/b", "destination": "/etc/b/b.cfg", "perms": "0600", "exec": {"command": ["x", "y"], "timeout": "9s"}, "wait": "1s:4s"}}`,
		"c.toml": "[template]\nsrc = \"c.tmpl\"\ndest = \"/etc/c/c.cfg\"\nmode = \"0644\"\nuid = 7\nkeys = [\"/c\"]\ncheck_cmd = \"c -t {{.src}}\"\n",
	} {
		if err := os.WriteFile(filepath.Join(resources, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := Templates(dir)
	if err != nil || !strings.Contains(text, "# backup: ") || strings.Contains(text, "made-up") {
		t.Fatal(text, err)
	}
	c, err := load(t, text)
	if err != nil || len(c.Templates) != 3 {
		t.Fatalf("%v\n%s", err, text)
	}
	a, b, d := c.Templates[0], c.Templates[1], c.Templates[2]
	if a.LeftDelim != "<<" || a.FileMode != 0o640 || a.OnChange[0] != "systemctl reload a && true" || time.Duration(a.Debounce.Max) != 20*time.Second {
		t.Errorf("%+v", a)
	}
	if b.FileMode != 0o600 || len(b.OnChange) != 2 || time.Duration(b.Timeout) != 9*time.Second || time.Duration(b.Debounce.Min) != time.Second {
		t.Errorf("%+v", b)
	}
	if d.Source != filepath.Join(dir, "templates/c.tmpl") || d.Owner != "7" || !strings.Contains(d.Check[0], `c -t "$staged"`) || d.Functions != "confd" {
		t.Errorf("%+v", d)
	}
	if len(d.Keys) != 1 || d.Keys[0] != "/c" {
		t.Errorf("the keys are %q", d.Keys)
	}
	_, err = load(t, "templates:\n  - {source: /t, destination: /etc/a/a, perms: 0600, backup: true}\n")
	for _, want := range []string{`"perms": write file_mode`, `"backup": leave it out: rollback`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("no %s in %v", want, err)
		}
	}
}

func TestTextsAreConvertedOrRefused(t *testing.T) {
	const confd, consul = "[template]\nsrc = 'a'\ndest = '/etc/a'\nkeys = ", `{"template": [{"source": "/t", "destination": "/etc/a", "command": `
	for _, c := range []struct{ file, text, want string }{
		{"a.toml", confd + `["web/", "/db/*"]`, `keys: ["/web","/db"]`},
		{"a.toml", confd + `["/web", "/"]`, "destination: \"/etc/a\"\n    functions"},
		{"a.toml", confd + `["/env/*/web"]`, "without wildcards"},
		{"a.toml", confd + `"/web"`, "want a list"},
		{"a.json", consul + `"\/bin\/echo \ud83d\ude80 \\u003c \u003c"}]}`, "on_change: \"/bin/echo \U0001f680 \\\\u003c <\""},
		{"a.json", consul + `"\u0061", "perms": "0600", "perms": "0600"}]}`, `on_change: "a"`},
		{"a.json", consul + `"\ud83d"}]}`, "half of a character"},
		{"a.json", consul + "\"caf\xe9\"}]}", "save it as UTF-8"},
		{"a.hcl", `template { command = "\777" }`, "a.hcl: "},
	} {
		file := filepath.Join(t.TempDir(), c.file)
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Templates(file)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.text, got, c.want)
		}
	}
}

func TestDirectories(t *testing.T) {
	consul := func(name, more string) string {
		return "template {\n source = \"/t/" + name + "\"\n destination = \"/etc/" + name + "\"\n" + more + "\n}\n"
	}
	confd := func(more string) string { return "[template]\nsrc = \"a.tmpl\"\ndest = \"/etc/a\"\n" + more }
	for _, c := range []struct {
		name, from string
		files      map[string]string
		want, not  []string
	}{
		{"any name at any depth", ".", map[string]string{"a.hcl": consul("a", ""), "b.conf": consul("b", ""), "sites/c.hcl": consul("c", "")},
			[]string{`"/t/a"`, `"/t/b"`, `"/t/c"`}, []string{"left out"}},
		{"common settings in other files", ".", map[string]string{
			"0.hcl": `default_delimiters { left = "[[" right = "]]" } wait { min = "1s" max = "9s" }`, "a.hcl": consul("a", ""), "z.hcl": `wait { min = "2s" }`,
		}, []string{`left_delimiter: "[["`, `{"max":"9s","min":"2s"}`}, nil},
		{"wait is off", "a.hcl", map[string]string{"a.hcl": consul("a", "wait { enabled = false }")}, nil, []string{"debounce"}},
		{"empty commands", ".", map[string]string{
			"a.hcl": consul("b", `command = ""`) + consul("c", "exec { command = [] }"), "a.toml": confd("check_cmd = ''\nreload_cmd = ''"),
		}, nil, []string{"on_change", "check"}},
		{"what is left out", ".", map[string]string{
			"a.hcl": `exec { reload_signal = "SIGHUP" } vault { token = "made-up" }` + "\n" + consul("a", "user = \"u\"\nuid = 7"), "a\nb.ctmpl": "{{ key 1 }}", ".git/b": consul("b", ""),
		}, []string{"a.hcl: exec: ", "a.hcl: vault: ", "a b.ctmpl: ", ".git: ", "# uid: "}, []string{"made-up", "/t/b"}},
		{"confd", ".", map[string]string{
			"confd.toml": "prefix = \"production\"\ninterval = 5", "conf.d/web/a.toml": confd("Owner = \"nginx\"\nprefix = \"/own\""), "templates/a.tmpl": "x = 1",
		}, []string{`prefix: "/production"`, `owner: "nginx"`, "# owner: ", `source: "DIR/templates/a.tmpl"`, "confd.toml: interval: ", "a.toml: prefix: "}, []string{"a.tmpl: "}},
		{"one resource of confd", "conf.d/a.toml", map[string]string{"confd.toml": `prefix = "/p"`, "conf.d/a.toml": confd("")},
			[]string{`prefix: "/p"`, `source: "DIR/templates/a.tmpl"`}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			for name, text := range c.files {
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			text, err := Templates(c.from)
			if err == nil {
				_, err = load(t, text)
			}
			has := func(part string) bool { return strings.Contains(text, strings.Replace(part, "DIR", dir, 1)) }
			if err != nil || slices.ContainsFunc(c.not, has) || slices.ContainsFunc(c.want, func(part string) bool { return !has(part) }) {
				t.Errorf("%v, want %q and not %q in\n%s", err, c.want, c.not, text)
			}
		})
	}
}

// load reads a text as the configuration of an agent.
func load(t *testing.T, text string) (config.Config, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "syncagent.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return config.Load(file, nil)
}
