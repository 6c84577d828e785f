package writing

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// ID tells a file from all others for as long as it has a name or is open.
type ID string

// IDOf returns the ID of a file of this host.
func IDOf(info fs.FileInfo) ID {
	st := info.Sys().(*syscall.Stat_t)
	return ID(fmt.Sprintf("%d:%d", st.Dev, st.Ino))
}

// OpenDeleted opens the wanted ones of the deleted files that some process still has open, for reading. It finds only those of
// processes that the caller may inspect: its own user's, or all with CAP_SYS_PTRACE.
func OpenDeleted(wanted func(ID) bool) map[ID]*os.File {
	found := map[ID]*os.File{}
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, descriptor := range descriptors {
		name, err := os.Readlink(descriptor)
		if err != nil || !strings.HasSuffix(name, " (deleted)") {
			continue
		}
		info, err := os.Stat(descriptor)
		if err != nil || !info.Mode().IsRegular() || !wanted(IDOf(info)) || found[IDOf(info)] != nil {
			continue
		}
		f, err := os.OpenFile(descriptor, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err == nil {
			found[IDOf(info)] = f
		}
	}
	return found
}
