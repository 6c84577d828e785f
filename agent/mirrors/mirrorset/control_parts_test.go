package mirrorset

import (
	"slices"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
)

func TestG7_ConfirmationNamesPathsOnlyToTheirReaders(t *testing.T) {
	withHosts(t, func(w *world) {
		w.hosts = w.hosts[:3]
		part, outsider := w.hosts[0], w.hosts[2]
		part.only = "site"
		outsider.scope, outsider.idle = "/elsewhere", true
		w.setPolicy()
		for _, h := range w.hosts {
			w.boot(h)
		}
		time.Sleep(simSettle)
		w.settle(map[string]string{"site": "bad", "logo": "1"})

		request := &apiv1.ConfirmMirrorRequest{Name: part.title(), AllHosts: true}
		reader := access.AsAgent("reader")
		for caller, reads := range map[*access.Caller]bool{reader: true, access.CallerOf(w.t.Context()): false} {
			_, err := part.running().Confirm(access.WithCaller(w.t.Context(), caller), request, mayWriteAll)
			if err == nil || !strings.Contains(err.Error(), "needs to take the same write") || strings.Contains(err.Error(), "/app/logo") != reads {
				w.t.Errorf("%s gets: %v", caller.Name, err)
			}
		}
		outsider.mu.Lock()
		defer outsider.mu.Unlock()
		if slices.ContainsFunc(outsider.heardOf, func(path string) bool { return path != "" }) {
			w.t.Errorf("a host that may not read /app was asked about %q", outsider.heardOf)
		}
	}, hostKind{rollback: true})
}
