package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// withOverrides has hosts with the manual's defaults and overrides: one template in the store, and a prefix for each host. The first
// hosts have an override. Settings are those of the template, beside its command.
func withOverrides(t *testing.T, hosts, overrides int, settings string, test func(*mixedFleet)) {
	withMixedFleet(t, alike("web", hosts), "web", func(f *mixedFleet) {
		f.depot.run("import", f.defaults("good 0"), "/config")
		for i, h := range f.hosts[1:] {
			if i < overrides {
				f.depot.run("put", "/config/hosts/"+h.name+"/own", "good own")
			}
			out := filepath.Join(h.dir, "out0")
			must(f.t, os.MkdirAll(out, 0o755))
			template := fmt.Sprintf("templates: [{%s source: /config/app, from_store: true, prefix: '/config/hosts/{self}', destination: %s/conf, "+
				"on_change: 'cd %[2]s; read word n <conf && [ $word = good ] || { : >../loaded; false; }'}]", settings, out)
			text, err := os.ReadFile(h.config())
			must(f.t, err)
			h.stop()
			must(f.t, os.WriteFile(h.config(), []byte(strings.Replace(string(text), "\ntemplates: []", "\n"+template, 1)), 0o600))
			h.start()
		}
		f.agree(f.hosts...)
		time.Sleep(time.Minute)
		test(f)
	})
}

// defaults returns a directory with the template.
func (f *mixedFleet) defaults(text string) string {
	dir := f.t.TempDir()
	must(f.t, os.WriteFile(filepath.Join(dir, "app"), fmt.Appendf(nil, "{{ keyOrDefault \"own\" %q }}\n", text), 0o644))
	return dir
}

func (f *mixedFleet) rollOutDefault(text string, flags ...string) result {
	return f.depot.try(slices.Concat([]string{"rollout", "start", "/config", "--from", f.defaults(text), "--steps", "1,all"}, flags)...)
}

func TestG13_CanaryWithAnOverrideProvesNothing(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"", "waves: [1, all], rollback: true,"} {
		t.Run(settings, func(t *testing.T) {
			withOverrides(t, 4, 1, settings, func(f *mixedFleet) {
				if r := f.rollOutDefault("good 1"); r.code != cli.ExitOK || stepsOf(r) != "web1 | web2 | web3 web4" {
					f.t.Error(r)
				}
				r := f.rollOutDefault("bad 2")
				if loaded := f.loaded(); r.code == cli.ExitOK || !slices.Equal(loaded, []string{"web2"}) {
					f.t.Errorf("%v have loaded it: %v", loaded, r)
				}
			})
		})
	}
}

func TestG13_TemplatesThatAllChangeNeedOneCanary(t *testing.T) {
	withOverrides(t, 3, 0, "rollback: true,", func(f *mixedFleet) {
		done := make(chan result)
		go func() { done <- f.rollOutDefault("good 1", "--hold", "1m") }()
		time.Sleep(20 * time.Second)
		f.members["web1"].stop()
		f.members["web1"].start()
		if r := <-done; r.code != cli.ExitOK || stepsOf(r) != "web1 | web2 web3" {
			f.t.Error(r)
		}
	})
}

func TestG13_ChangeThatAltersNoTextCostsNoHoldForEachHost(t *testing.T) {
	withOverrides(t, 5, 5, "", func(f *mixedFleet) {
		f.members["web5"].stop()
		began := time.Now()
		r := f.rollOutDefault("good 1", "--hold", "1m")
		if took := time.Since(began); r.code != cli.ExitOK || took > 3*time.Minute { // one hold for each step
			f.t.Errorf("after %s: %v", took, r)
		}
	})
}

// With waves, a mirror also tracks the paths that only its last good text reads, and must not expect them in the new one.
func TestG13_RolloutEndsIfATemplateDropsAChangedValue(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"rollback: true,", "waves: [1, all], rollback: true,"} {
		t.Run(settings, func(t *testing.T) {
			withOverrides(t, 2, 2, settings, func(f *mixedFleet) {
				dir := f.t.TempDir()
				must(f.t, os.MkdirAll(filepath.Join(dir, "hosts/web1"), 0o755))
				must(f.t, os.WriteFile(filepath.Join(dir, "hosts/web1/own"), []byte("good new"), 0o644))
				must(f.t, os.WriteFile(filepath.Join(dir, "app"), []byte("good alone\n"), 0o644))
				f.depot.run("rollout", "start", "/config", "--from", dir, "--steps", "1,all", "--step-timeout", "1m")
			})
		})
	}
}

// The web servers have the site and the certificate, the balancer only the certificate.
func TestG14_WaitForARepairSucceedsBesideAnotherRole(t *testing.T) {
	t.Parallel()
	site, cert := keeper{part: "web"}, keeper{part: "web/cert"}
	for name, c := range map[string]struct {
		webs    int
		lbReads string
	}{"two web servers": {2, ""}, "only one": {1, ""}, "partial rights": {2, "/config/web/cert"}} {
		t.Run(name, func(t *testing.T) {
			lb := each(alike("lb", 1, cert), func(m *mixedHost) { m.reads = c.lbReads })
			withMixedFleet(t, slices.Concat(lb, alike("web", c.webs, site)), "web web/cert", func(f *mixedFleet) {
				for _, repair := range []string{"put", "import"} {
					f.members["lb1"].stop() // so that a web server goes first
					dir := f.release("web", "")
					f.depot.run("import", dir, "/config")
					f.loaded()
					f.members["lb1"].start()
					time.Sleep(20 * time.Second)
					text := fmt.Sprintln("good", f.writes)
					must(f.t, os.WriteFile(filepath.Join(dir, "web/conf"), []byte(text), 0o644))
					args := map[string][]string{"put": {"put", "/config/web/conf", text}, "import": {"import", dir, "/config"}}[repair]
					f.depot.run(append(args, "--wait", "all", "--for", "triggered", "--timeout", "1m")...)
					f.awaitWrite("lb1")
				}
			})
		})
	}
}

// The host with the override has the default without a turn, while its part of the same write waits for the canary.
func TestG14_WriteOfADefaultAndAFilePassesAHostWithAnOverride(t *testing.T) {
	withOverrides(t, 3, 0, "waves: [1, all], hold: 2s, rollback: true,", func(f *mixedFleet) {
		f.depot.run("put", "/config/web/conf", "good site")
		for _, h := range f.hosts[1:] {
			mirror := fmt.Sprintf("\nmirrors: [{prefix: /config/web, dir: %s/site, waves: [1, all], hold: 2s, rollback: true, on_change: 'true'}]", h.dir)
			text, err := os.ReadFile(h.config())
			must(f.t, err)
			h.stop()
			must(f.t, os.WriteFile(h.config(), []byte(strings.Replace(string(text), "\nmirrors: []", mirror, 1)), 0o600))
			h.start()
		}
		time.Sleep(time.Minute)
		for _, h := range f.hosts[1:] { // the keys choose the canary
			own, dir := "/config/hosts/"+h.name+"/own", f.defaults("good "+h.name)
			must(f.t, os.Mkdir(filepath.Join(dir, "web"), 0o755))
			must(f.t, os.WriteFile(filepath.Join(dir, "web/conf"), []byte(h.name), 0o644))
			f.depot.run("put", own, "good own", "--wait", "all", "--for", "triggered")
			time.Sleep(time.Minute)
			f.depot.run("import", dir, "/config", "--wait", "all", "--for", "triggered", "--timeout", "1m")
			f.depot.run("rm", own, "--wait", "all", "--for", "triggered")
			time.Sleep(time.Minute)
		}
	})
}
