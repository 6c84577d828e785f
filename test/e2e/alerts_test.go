package e2e

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"syncagent/test/process"
)

var withPrometheus = flag.Bool("prometheus", false, "run the shipped alerts in a real Prometheus; it takes half a minute")

// The shipped rules are silent while healthy agents are written to, and give one page for each cause.
func TestAlertsInPrometheus(t *testing.T) {
	if _, err := exec.LookPath("prometheus"); err != nil || !*withPrometheus {
		t.Skip("it needs -prometheus, and that program")
	}
	f := process.NewFleet(t, "a", "b", "c")
	var targets []string
	for _, h := range f.Hosts {
		address := process.FreeAddress(t)
		h.Env, targets = []string{"SYNCAGENT_API_HTTP=" + address}, append(targets, address)
		h.Configure(fmt.Sprintf("mirrors:\n- {name: web, prefix: /web, dir: %q, check: [sh, -c, '! grep -rq broken \"$SYNCAGENT_STAGED\"']}\n", filepath.Join(h.Dir, "web")))
	}
	f.StartWith(process.Everything)
	p := startPrometheus(t, targets)
	a, c := f.Hosts[0], f.Hosts[2]

	// Twelve seconds stand for longer than any rule waits, except that of a disk that fills.
	writes := 0
	process.Eventually(t, func() error {
		writes++
		f.Hosts[writes%3].MustPut("/steady", strconv.Itoa(writes))
		time.Sleep(100 * time.Millisecond) // the pace of the writes
		return p.has(`count(count_over_time(syncagent_ready[1h]) >= 48) == 3`, "{}")
	})
	// A busy machine may miss scrapes of a quarter of a second.
	if err := p.has(`max_over_time(ALERTS{alertstate="firing",alertname!="SyncagentDown"}[1h])`); err != nil {
		t.Fatalf("a healthy network: %v", err)
	}

	const firing = `count by (alertname, severity, mirror, code) (ALERTS{alertstate="firing",severity="page"})`
	expect := func(alerts ...string) {
		t.Helper()
		process.Eventually(t, func() error { return p.has(firing+" == 1", alerts...) })
		if err := p.has(firing + " > 1"); err != nil {
			t.Error(err)
		}
	}
	a.MustPut("/web/site", "good")
	for _, h := range f.Hosts {
		process.Eventually(t, func() error { return process.FileIs(filepath.Join(h.Dir, "web", "site"), "good") })
	}
	a.MustPut("/web/site", "broken")
	process.Eventually(t, func() error { return p.has(`count(syncagent_mirror_alarm) == 3`, "{}") })
	expect(`{"alertname":"SyncagentMirrorFailing","code":"mirror-incomplete","mirror":"web","severity":"page"}`)
	process.Eventually(t, func() error {
		return p.has(`count(count by (instance) (ALERTS{alertstate="firing",severity="warning",instance!=""})) == 3`, "{}")
	})
	a.MustPut("/web/site", "repaired")
	expect()

	a.MustPut("/web/cert.pem", expiredCertificate(t))
	expect(`{"alertname":"SyncagentCertificateExpires","severity":"page"}`)
	a.Must("rm", "/web/cert.pem")
	expect()

	c.Stop()
	expect(`{"alertname":"SyncagentDown","severity":"page"}`)
}

// prometheus is the address of a running one.
type prometheus string

// startPrometheus runs the shipped rules, in which a minute takes half a second.
func startPrometheus(t *testing.T, targets []string) prometheus {
	t.Helper()
	rules, err := os.ReadFile("../../configs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	faster := regexp.MustCompile(`\b\d+m\b`).ReplaceAllStringFunc(string(rules), func(minutes string) string {
		d, _ := time.ParseDuration(minutes) // the pattern matches only durations
		return fmt.Sprint((d / 120).Milliseconds(), "ms")
	})
	config := fmt.Sprintf(`global: {scrape_interval: 250ms, evaluation_interval: 250ms}
rule_files: [alerts.yml]
scrape_configs: [{job_name: syncagent, static_configs: [{targets: ["%s"]}]}]
`, strings.Join(targets, `","`))
	dir, address := process.TempDir(t), process.FreeAddress(t)
	for name, text := range map[string]string{"alerts.yml": faster, "prometheus.yml": config} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := process.Command(dir, "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+address)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return prometheus(address)
}

// has returns an error unless a query gives exactly the series with these labels, as JSON.
func (p prometheus) has(query string, want ...string) error {
	r, err := http.Get("http://" + string(p) + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return err
	}
	defer r.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct{ Metric json.RawMessage }
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil {
		return err
	}
	var got []string
	for _, series := range answer.Data.Result {
		got = append(got, string(series.Metric))
	}
	if answer.Error != "" || !slices.Equal(got, want) {
		return fmt.Errorf("%s gives %s%s, want %s", query, got, answer.Error, want)
	}
	return nil
}

func expiredCertificate(t *testing.T) string {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{DNSNames: []string{"www.example.com"}, NotBefore: time.Now().Add(-90 * 24 * time.Hour), NotAfter: time.Now().Add(-time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, public, key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}
