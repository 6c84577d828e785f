package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"syncagent/test/process"
)

const denyList = `templates:
  - {name: deny, source: /deny.tmpl, from_store: true, destination: out/deny, on_change: 'cd "$SYNCAGENT_DIR"; cat deny >>../loaded'}
`

// A template keeps its file through an upgrade and a downgrade, and its command runs only for a change.
func TestUpgradeReloadsNoTemplate(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	h := f.Hosts[0]
	h.Configure("mirrors: []\n" + denyList)
	f.StartWith(process.Everything)
	h.MustPut("/deny.tmpl", `{{ range (key "access" | parseJSON).blocked }}deny {{ . }};{{ end }}`)
	loaded := ""
	for i, program := range []string{h.Program, process.Program, h.Program} {
		restartWith(h, program)
		address := fmt.Sprint("192.0.2.", i)
		h.Must("put", "/access", `{"blocked":["`+address+`"]}`, "--wait", "1", "--for", "triggered")
		loaded += "deny " + address + ";"
		process.Eventually(t, func() error { return process.FileIs(filepath.Join(h.Dir, "loaded"), loaded) })
	}
}
