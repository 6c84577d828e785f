package children

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The test stands in for process 1 as a subreaper, which inherits orphans in the same way.
func TestOrphansAreReapedAndOwnChildrenKeepTheirStatus(t *testing.T) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		t.Skip(err)
	}
	var reaper, commands sync.WaitGroup
	t.Cleanup(reaper.Wait)
	reaper.Go(func() { reap(t.Context()) })
	for range 20 {
		commands.Go(func() {
			var orphan strings.Builder
			cmd := exec.Command("sh", "-c", "sleep 0.05 & echo $!; exit 7")
			cmd.Stdout = &orphan
			wait, err := Start(cmd)
			if err != nil {
				t.Error(err)
				return
			}
			if err := wait(); cmd.ProcessState.ExitCode() != 7 {
				t.Errorf("the command ended with %v, want exit status 7", err)
			}
			for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
				if _, err := os.Stat("/proc/" + strings.TrimSpace(orphan.String())); err != nil {
					return
				}
				if time.Now().After(end) {
					t.Errorf("process %s stays a zombie", orphan.String())
					return
				}
			}
		})
	}
	commands.Wait()
}
