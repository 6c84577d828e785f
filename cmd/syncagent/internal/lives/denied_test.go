package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// A missing rule must not look like an empty deny list, or like a setting that has its default.
func TestTemplateInTheAgentFailsOnWhatItMayNotRead(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct{ template, text string }{
		"list":    {`deny:{{ range ls "vault/blocked" }} {{ .Value }}{{ end }}`, "deny:"},
		"default": {`{{ keyOrDefault "vault/blocked/one" "none" }}`, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLife(t, 1, false)
				admin, h := l.hosts[0], l.newHost(core)
				l.admit(h)
				file := filepath.Join(l.dir, "out", "deny.conf")
				must(t, os.MkdirAll(filepath.Dir(file), 0o755))
				must(t, os.WriteFile(file, []byte("old"), 0o600))
				settings, err := os.ReadFile(h.config())
				must(t, err)
				settings = fmt.Appendf(settings, "\ntemplates: [{source: %s, destination: %s}]\n", l.newFile(c.template), file)
				must(t, os.WriteFile(h.config(), settings, 0o600))
				h.run("reload")
				expect := func(text, status string) {
					t.Helper()
					time.Sleep(time.Minute)
					got, _ := os.ReadFile(file)
					if said := h.try("status").stdout; string(got) != text || !regexp.MustCompile(status).MatchString(said) {
						t.Fatalf("the file has %q, want %q and the status %s:\n%s", got, text, status, said)
					}
				}
				expect("old", "mirror-incomplete.*/vault/blocked.*the policy denies it")
				rule := h.name + " /vault read\n"
				l.sign(admin, "acl", "apply", l.edited(admin, "@web peer\n", "@web peer\n"+rule))
				expect(c.text, "deny.conf: ok")
				l.sign(admin, "acl", "apply", l.edited(admin, rule, ""))
				expect(c.text, "mirror-incomplete.*/vault/blocked.*does not let this host read it")
			})
		})
	}
}
