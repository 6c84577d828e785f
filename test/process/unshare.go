package process

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// unshared is set in the environment of the process that Unshare starts.
const unshared = "SYNCAGENT_TEST_UNSHARED"

// Unshare moves the tests of a package into new namespaces, such as syscall.CLONE_NEWNS, which end with them. It is for TestMain. Any
// user but root also gets a user namespace, and is root in it. A process with threads cannot move, so Unshare starts the tests again, and
// returns only in that new process.
func Unshare(namespaces uintptr) {
	if os.Getenv(unshared) != "" {
		return
	}
	runtime.LockOSThread()                                // the death of this thread would count as that of the process
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...) //nolint:gosec // this program with its own arguments
	cmd.Env = append(os.Environ(), unshared+"=yes")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: namespaces, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "run the tests in their own namespaces:", err)
		os.Exit(1)
	}
	os.Exit(0)
}
