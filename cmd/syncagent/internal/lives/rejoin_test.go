package lives

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/test/wire"
)

// A pod runs join at each start, with whatever its secret has by then.
func TestOnlyAMemberJoinsWithAnEndedInvitation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := foundedFleet(t, 2)
		invite := func(until string) string {
			return "@" + f.newFile(until, f.depot.run("acl", "invite", "@hosts", "--permanent", "--until", until).stdout)
		}
		pod := f.newHost("pod")
		pod.run("join", invite("100d"), "--name", "pod", "--listen", wire.TCPAddress(pod.place), "--peer", f.depot.address())
		pod.start()
		f.agree(f.hosts...)
		renewed := invite("10s")
		pod.stop()
		time.Sleep(11 * time.Second)
		if r := pod.run("join", renewed); !strings.Contains(r.stderr, "the invitation expired") {
			t.Errorf("no warning: %v", r)
		}
		pod.start()
		f.agree(f.hosts...)
		pod.stop()
		must(t, os.Remove(filepath.Join(pod.dir, "identity.key")))
		if r := pod.try("join", renewed); r.code == cli.ExitOK {
			t.Errorf("with a new identity: %v", r)
		}
	})
}
