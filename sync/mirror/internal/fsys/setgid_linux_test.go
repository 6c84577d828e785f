package fsys

import (
	"io/fs"
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refuseSetgid does to the rest of a test what RestrictSUIDSGID does to a service. The thread ends with the test.
func refuseSetgid(t *testing.T) {
	const number, secondArgument = 0, 24 // offsets in seccomp_data, on a little-endian machine
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: number},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FCHMOD, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: secondArgument},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: unix.S_ISGID, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Skip("no seccomp:", errno)
	}
}

func TestDirectoryGetsBothBitsWhereSetgidIsRefused(t *testing.T) {
	path := t.TempDir()
	if err := os.Chmod(path, fs.ModeSetgid|0o755); err != nil {
		t.Fatal(err)
	}
	up, err := OS{}.OpenDir(path)
	if err != nil {
		t.Fatal(err)
	}
	defer up.Close()
	refuseSetgid(t)
	if err := up.Mkdir("shared", fs.ModeSticky|0o500); err != nil {
		t.Fatal(err)
	}
	dir, err := up.OpenDir("shared")
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := dir.SetAttrs(-1, -1, fs.ModeSticky|0o777); err != nil {
		t.Fatal(err)
	}
	info, err := dir.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != fs.ModeDir|fs.ModeSetgid|fs.ModeSticky|0o777 {
		t.Errorf("its mode is %v", info.Mode())
	}
}
