package alarm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"syncagent/internal/alarmcode"
	"syncagent/internal/test/testkit"
)

// Each alarm gives exactly one page by the shipped rules if it is urgent, and else none. It also gives exactly one
// alert with the labels of its host, by which users route.
func TestAlertsPageForWhatIsUrgent(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed: the rules were not run")
	}
	rules, err := filepath.Abs("../../configs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("rule_files: [%q]\ntests:\n", rules)
	for _, k := range alarmcode.All() {
		pages := 0
		if k.Urgency.Pages {
			pages = 1
		}
		text += "- name: " + k.Code + "\n  interval: 1m\n  input_series:\n"
		series := func(name, labels string, value int) {
			text += fmt.Sprintf("  - {series: 'syncagent_%s{instance=\"a\",team=\"x\",%s}', values: %dx7}\n", name, labels, value)
		}
		code := fmt.Sprintf("code=%q", k.Code)
		series("alarm", code, 1)
		series("certificate_seconds", "", 0)
		if alarmcode.IsOfMirror(k.Code) {
			series("mirror_alarm", code+`,mirror="web"`, 1)
		}
		if k.Code == "paused" {
			series("peers_connected", "", 0)
			series("peers_known", "", 2)
		}
		text += "  promql_expr_test:\n"
		for labels, want := range map[string]int{`severity="page"`: pages, `instance="a",team="x"`: 1} {
			text += fmt.Sprintf(`  - expr: count(ALERTS{alertstate="firing",%s,of!=%q}) or vector(0)
    eval_time: 6m
    exp_samples: [{labels: '{}', value: %d}]
`, labels, k.Code, want) // a failure names the code
		}
	}
	file := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
