package children

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestChildGetsOtherAmbientCapabilitiesButNotLease(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the thread ends with the test
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &sets[0]); err != nil {
		t.Fatal(err)
	}
	sets[0].Inheritable = 1<<unix.CAP_LEASE | 1<<unix.CAP_KILL
	if err := unix.Capset(&header, &sets[0]); err != nil {
		t.Skipf("it needs these capabilities: %v", err)
	}
	for _, c := range []uintptr{unix.CAP_LEASE, unix.CAP_KILL} {
		if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0); err != nil {
			t.Skipf("it needs these capabilities: %v", err)
		}
	}
	var out strings.Builder
	cmd := exec.Command("grep", "CapAmb", "/proc/self/status")
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	wait, err := Start(cmd)
	if err == nil {
		err = wait()
	}
	if want := fmt.Sprintf("CapAmb:\t%016x\n", 1<<unix.CAP_KILL); err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", &out, err, want)
	}
}
