package machines

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// 0.9.0 made no flag of `strict_expiry: false`, which was its default. After an upgrade, the file in force has to give the service that flag.
func TestUpgradeKeepsAnExplicitFalseAndRunsNoCommand(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	f.do("put", "/t/list", `{{ range ls "/p0" }}{{ .Key }} {{ end }}`, "--wait", "all")
	file := filepath.Join(f.top, "services.yaml")
	must(t, os.WriteFile(file, []byte(`"@blue": {templates: [{name: list, source: /t/list, from_store: true, strict_expiry: false,
  destination: '`+f.top+`/{self}/srv/list', on_change: 'echo run >> $HOME/runs'}]}`), 0o600))
	f.do("services", "apply", file, "--wait", "all")
	m := f.hosts[0]
	settings := m.dir + "/units/services/render-list.yaml"
	m.powerOff()
	flag := regexp.MustCompile(`    strict_expiry: false(\n|\\n)`)
	for _, name := range []string{settings, m.dir + "/state/memory.json"} {
		text, err := os.ReadFile(name)
		if err != nil || !flag.Match(text) {
			t.Fatalf("%s has %s: %v", name, text, err)
		}
		must(t, os.WriteFile(name, flag.ReplaceAll(text, nil), 0o600))
	}
	before, _ := os.ReadFile(m.dir + "/runs")
	m.boot()
	f.eventually(func() string {
		if text, _ := os.ReadFile(m.dir + "/state/memory.json"); !flag.Match(text) || strings.Contains(string(text), `"trial"`) {
			return "the change has not passed: " + string(text)
		}
		return ""
	})
	if text, _ := os.ReadFile(settings); !flag.Match(text) {
		t.Errorf("the service has the settings %s", text)
	}
	if after, _ := os.ReadFile(m.dir + "/runs"); len(before) == 0 || string(after) != string(before) {
		t.Errorf("the command has run: %q, before %q", after, before)
	}
}
