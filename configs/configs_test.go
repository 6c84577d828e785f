package configs

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"syncagent/internal/test/testkit"
)

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestUnits holds that the units parse, that the agent stays as locked up as it is, and that the units of root have no sandbox.
func TestUnits(t *testing.T) {
	sandbox := regexp.MustCompile(`(?m)^(Protect|Private|Restrict|SystemCall|Capability|NoNewPrivileges|ReadOnly|Inaccessible).*`)
	for _, unit := range []string{"syncagent-mirror@.service", "syncagent-render@.service", "syncagent-services.service"} {
		t.Run(unit, func(t *testing.T) {
			checkUnit(t, unit)
			text := read(t, unit)
			if sandbox.MatchString(text) || !strings.Contains(text, "\nUMask=0077\n") {
				t.Errorf("want UMask=0077 and no sandbox, got %q", sandbox.FindAllString(text, -1))
			}
		})
	}
	t.Run("syncagent.service", func(t *testing.T) {
		checkUnit(t, "syncagent.service")
		checkExposure(t, "syncagent.service", "20")
	})
}

func checkUnit(t *testing.T, unit string) {
	section, seen := "", map[string]bool{}
	addsUp := map[string]bool{"SystemCallFilter": true, "ConditionPathExists": true, "ExecReload": true, "Environment": true, "EnvironmentFile": true}
	for i, line := range strings.Split(read(t, unit), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case regexp.MustCompile(`^\[(Unit|Service|Install)\]$`).MatchString(line):
			section = line
		case section != "" && regexp.MustCompile(`^[A-Z][A-Za-z]+=`).MatchString(line):
			name, _, _ := strings.Cut(line, "=")
			if seen[section+name] && !addsUp[name] {
				t.Errorf("line %d: %s is there twice", i+1, name)
			}
			seen[section+name] = true
		default:
			t.Errorf("line %d: %q", i+1, line)
		}
	}
	if !strings.Contains(read(t, unit), "\nRestart=always\n") {
		t.Error("the unit stays down after a signal such as SIGPIPE")
	}
	if regexp.MustCompile(`(?m)^(ExecStop=.*(kill|MAINPID)|KillMode=)`).MatchString(read(t, unit)) {
		t.Error("the unit needs the default KillMode=, and no ExecStop= that ends it, which would run before that of a user's drop-in")
	}
}

func checkExposure(t *testing.T, unit, threshold string) {
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("systemd-analyze is not installed: the unit was not rated")
	}
	out, err := exec.Command(analyze, "security", "--offline=true", "--threshold="+threshold, "./"+unit).CombinedOutput()
	if err != nil {
		t.Errorf("the unit's exposure is over %s tenths: %v\n%s", threshold, err, out)
	}
}

// TestStop requires that the units let their main process end before other processes get a signal.
func TestStop(t *testing.T) {
	line := regexp.MustCompile(`(?m)^\[Service\]\nExecStop=-/bin/sh -c '(.*)'$`).FindStringSubmatch(read(t, "stop.conf"))
	if line == nil {
		t.Fatal("the drop-in has no ExecStop=")
	}
	ended := filepath.Join(t.TempDir(), "ended")
	service := exec.CommandContext(t.Context(), "sh", "-c", `trap 'sleep 0.05; : > "$0"; exit' TERM; echo; while :; do sleep 0.01; done`, ended)
	ready, err := service.StdoutPipe()
	if err := errors.Join(err, service.Start()); err != nil {
		t.Fatal(err)
	}
	_, _ = ready.Read(make([]byte, 1))                                    // the trap is set
	go service.Wait()                                                     //nolint:errcheck // the file shows how it has ended
	for _, pid := range []string{strconv.Itoa(service.Process.Pid), ""} { // there is none after a crash
		stop := exec.Command("sh", "-c", strings.ReplaceAll(line[1], "$$", "$"))
		stop.Env = append(os.Environ(), "MAINPID="+pid)
		out, err := stop.CombinedOutput()
		_, running := os.Stat(ended)
		if err != nil || len(out) > 0 || running != nil {
			t.Errorf("ExecStop= for the process %q: %q, %v; the service has not ended in order: %v", pid, out, err, running)
		}
	}
}

// TestSysusers holds the line that makes the user.
func TestSysusers(t *testing.T) {
	if !regexp.MustCompile(`(?m)^u syncagent - "syncagent" /var/lib/syncagent /usr/sbin/nologin$`).MatchString(read(t, "syncagent.sysusers")) {
		t.Error("no line for the user syncagent")
	}
}

// TestAlerts holds that each rule is complete; that its metrics exist is held where they are made.
func TestAlerts(t *testing.T) {
	testkit.Slow(t)
	var file struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr, For    string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.UnmarshalWithOptions([]byte(read(t, "alerts.yml")), &file, yaml.Strict()); err != nil {
		t.Fatal(err)
	}
	if len(file.Groups) != 1 || len(file.Groups[0].Rules) < 8 {
		t.Fatalf("%+v", file)
	}
	for _, r := range file.Groups[0].Rules {
		if !strings.HasPrefix(r.Alert, "Syncagent") || r.Expr == "" || r.Labels["severity"] == "" || r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
			t.Errorf("%+v", r)
		}
	}
	cases := read(t, "alerts_test.yml")
	for _, r := range file.Groups[0].Rules {
		if !strings.Contains(cases, `alertname="`+r.Alert+`"`) {
			t.Errorf("no case in alerts_test.yml expects %s", r.Alert)
		}
	}
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed: the rules were not run")
	}
	if out, err := exec.Command(promtool, "check", "rules", "alerts.yml").CombinedOutput(); err != nil || strings.Contains(string(out), "FAILED") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := exec.Command(promtool, "test", "rules", "alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestDashboard holds that panels do not share an ID or a place, and that each asks something.
func TestDashboard(t *testing.T) {
	var d struct {
		Title  string
		Panels []struct {
			ID      int
			Type    string
			Title   string
			GridPos struct{ X, Y, W, H int }
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, "dashboard.json")), &d); err != nil {
		t.Fatal(err)
	}
	ids, places := map[int]bool{}, map[[2]int]bool{}
	for _, p := range d.Panels {
		place := [2]int{p.GridPos.X, p.GridPos.Y}
		if ids[p.ID] || places[place] || p.Title == "" || p.GridPos.X+p.GridPos.W > 24 {
			t.Errorf("%+v", p)
		}
		ids[p.ID], places[place] = true, true
		if asks := slices.ContainsFunc(p.Targets, func(q struct{ Expr string }) bool { return q.Expr != "" }); asks == (p.Type == "row") {
			t.Errorf("%s asks %v", p.Title, p.Targets)
		}
	}
	if len(d.Panels) < 15 {
		t.Errorf("%d panels", len(d.Panels))
	}
}

// TestDockerfile holds that the container has nothing but the program and a directory of its own, and does not run as root.
func TestDockerfile(t *testing.T) {
	empty, image, _ := strings.Cut(read(t, "Dockerfile"), "\n\n")
	if !strings.Contains(empty, "\nFROM scratch AS empty\nWORKDIR /data\n") {
		t.Errorf("another first stage:\n%s", empty)
	}
	got := map[string]string{}
	for line := range strings.Lines(image) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, " ")
		if !slices.Contains([]string{"FROM", "COPY", "USER", "WORKDIR", "VOLUME", "ENV", "EXPOSE", "HEALTHCHECK", "ENTRYPOINT", "CMD"}, name) {
			t.Errorf("%q", line)
		}
		got[name] += rest + "\n"
	}
	for name, want := range map[string]string{
		"FROM": "scratch", "COPY": "bin/syncagent* /\n--from=empty --chown=65532:65532 /data /data",
		"USER": "65532:65532", "WORKDIR": "/data", "ENTRYPOINT": `["/syncagent"]`,
	} {
		if got[name] != want+"\n" {
			t.Errorf("%s %q, want %q", name, got[name], want)
		}
	}
	for _, name := range []string{"ENTRYPOINT", "CMD"} {
		var words []string
		if err := json.Unmarshal([]byte(got[name]), &words); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestUnitsAreValid has systemd look at the units, with a program that is there.
func TestUnitsAreValid(t *testing.T) {
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("systemd-analyze is not installed: the units were not checked")
	}
	for _, unit := range []string{"syncagent.service", "syncagent-mirror@.service", "syncagent-render@.service", "syncagent-services.service", "syncagent-shutdown.service"} {
		file := filepath.Join(t.TempDir(), unit)
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(read(t, unit), "/usr/bin/syncagent", "/bin/true")), 0o600); err != nil {
			t.Fatal(err)
		}
		// It also loads the units of this machine, and may warn of those.
		out, err := exec.Command(analyze, "verify", "--man=no", file).CombinedOutput()
		if err != nil || strings.Contains(string(out), strings.TrimSuffix(unit, ".service")) {
			t.Errorf("%s: %v\n%s", unit, err, out)
		}
	}
}

// The services file enables instances without a daemon-reload, so multi-user.target does not order them.
func TestServicesStopAfterTheHostHasLeftTheLists(t *testing.T) {
	for _, unit := range []string{"syncagent-mirror@.service", "syncagent-render@.service"} {
		if !strings.Contains(read(t, unit), "\nBefore=syncagent-shutdown.service\n") {
			t.Errorf("%s may stop first", unit)
		}
	}
}

// What the documents promise of the service needs these: local_rules the callers' users, api.socket_group a chown, a check mounts.
func TestSandboxLeavesWhatIsPromised(t *testing.T) {
	unit := read(t, "syncagent.service")
	for _, not := range []string{"PrivateUsers=", "ProcSubset="} {
		if regexp.MustCompile(`(?m)^` + not).MatchString(unit) {
			t.Errorf("the unit has %s", not)
		}
	}
	filters := regexp.MustCompile(`(?m)^SystemCallFilter=(.*)$`).FindAllStringSubmatch(unit, -1)
	if len(filters) == 0 || filters[len(filters)-1][1] != "@chown @mount capset" {
		t.Errorf("these are not allowed last, after @privileged took them away: %q", filters)
	}
}
