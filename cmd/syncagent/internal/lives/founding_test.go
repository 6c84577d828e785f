package lives

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

func TestBootstrapHostFoundsOnlyANewNetwork(t *testing.T) {
	testkit.Slow(t)
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		age    time.Duration
		byJoin bool // as in Kubernetes
		founds bool
	}{
		"within a week":         {age: 6 * day, founds: true},
		"later":                 {age: 8 * day},
		"within a week by join": {age: 6 * day, byJoin: true, founds: true},
		"later by join":         {age: 8 * day, byJoin: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := emptyFleet(t, 1)
				h, shared := f.newHost("hub"), filepath.Join(f.dir, "fleet")
				h.run("init", "--fleet", shared, "--peer", h.hostPort())
				time.Sleep(c.age)
				if c.byJoin {
					h.run("join", "@"+filepath.Join(shared, "syncagent.yaml"), "--name", h.name, "--listen", wire.TCPAddress(h.place))
					h.start()
				} else {
					f.install(h, "")
				}
				hasFounded := func() bool {
					time.Sleep(time.Minute)
					return h.try("put", "/password", "generated", "--if-absent").code == 0
				}
				if got := hasFounded(); got != c.founds {
					t.Fatalf("it has founded the network: %t\n%s", got, h.try("status").stdout)
				}
				if c.founds {
					return
				}
				keyFile := filepath.Join(h.dir, "admin.key")
				if status := h.try("status").stdout; !strings.Contains(status, "waits for a member") || !strings.Contains(status, keyFile) {
					t.Errorf("the status lacks a way out:\n%s", status)
				}
				h.run("id", "new", "other", "--out", keyFile)
				if hasFounded() {
					t.Fatal("the key of another network is enough")
				}
				must(t, os.Rename(filepath.Join(shared, "admin.key"), keyFile))
				if !hasFounded() {
					t.Error("the admin key is not enough")
				}
			})
		})
	}
}
