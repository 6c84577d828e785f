package alarm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

// Each alarm gives exactly one alert by the shipped rules, and that pages if docs/operations.md calls the alarm "now".
func TestAlertsPageForWhatIsUrgent(t *testing.T) {
	t.Parallel()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed: the rules were not run")
	}
	page, err := os.ReadFile("../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	urgent := strings.Join(regexp.MustCompile(`(?m)^\|[^|]*\| now\b`).FindAllString(string(page), -1), "")
	rules, err := filepath.Abs("../../configs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("rule_files: [%q]\ntests:\n", rules)
	for _, k := range Kinds {
		severity := "warning"
		if strings.Contains(urgent, "`"+k.Code+"`") {
			severity = "page"
		}
		text += "- name: " + k.Code + "\n  interval: 1m\n  input_series:\n"
		series := func(name, labels string, value int) {
			text += fmt.Sprintf("  - {series: 'syncagent_%s{instance=\"a\",%s}', values: %dx7}\n", name, labels, value)
		}
		code := fmt.Sprintf("code=%q", k.Code)
		series("alarm", code, 1)
		series("certificate_seconds", "", 0)
		if OfMirror(&apiv1.Alarm{Code: k.Code}, nil) {
			series("mirror_alarm", code+`,mirror="web"`, 1)
		}
		if k.Code == "paused" {
			series("peers_connected", "", 0)
			series("peers_known", "", 2)
		}
		text += fmt.Sprintf(`  promql_expr_test:
  - expr: count by (severity) (ALERTS)
    eval_time: 6m
    exp_samples: [{labels: '{severity=%q}', value: 1}]
`, severity)
		text = strings.Replace(text, "(ALERTS)", fmt.Sprintf("(ALERTS{alertstate=\"firing\",of!=%q})", k.Code), 1) // a failure then names the code
	}
	file := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
