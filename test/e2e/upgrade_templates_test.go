package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/test/process"
)

const denyList = `templates:
  - {name: deny, source: /deny.tmpl, from_store: true, destination: out/deny, on_change: 'echo >>"$SYNCAGENT_DIR/../ran"'}
`

// A template that an earlier release has rendered, and that fails now, keeps its file and raises its alarm until it is repaired.
func TestUpgradeKeepsTheFileOfATemplateThatNowFails(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	h := f.Hosts[0]
	h.Configure("mirrors: []\n" + denyList)
	f.StartWith(process.Everything)
	h.MustPut("/access", `{"Blocked":["192.0.2.7"]}`)
	h.MustPut("/deny.tmpl", `{{ range (key "access" | parseJSON).blocked }}deny {{ . }}; {{ end }}allow all;`)
	if _, _, code := h.Run("render", "/deny.tmpl", "--from-store"); code != 0 {
		t.Skip("the earlier release refuses an absent list, too")
	}
	file, ran := filepath.Join(h.Dir, "out/deny"), filepath.Join(h.Dir, "ran")
	h.Must("put", "/access", `{"Blocked":[]}`, "--wait", "1", "--for", "triggered")
	before, _ := os.ReadFile(ran) // the comparison below fails without it

	upgrade(h)
	process.Eventually(t, func() error {
		if out, _, _ := h.Run("status"); !strings.Contains(out, "mirror-incomplete: deny") || !strings.Contains(out, "the list is not there") {
			return fmt.Errorf("no alarm:\n%s", out)
		}
		return nil
	})
	for name, want := range map[string]string{file: "allow all;", ran: string(before)} {
		if err := process.FileIs(name, want); err != nil {
			t.Error(err)
		}
	}

	h.MustPut("/access", `{"blocked":["192.0.2.7"]}`)
	process.Eventually(t, func() error { return process.FileIs(file, "deny 192.0.2.7; allow all;") })
}
