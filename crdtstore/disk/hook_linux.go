package disk

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"sync"
	_ "unsafe" // for go:linkname

	"golang.org/x/sys/unix"
)

// unix.Mmap calls the kernel through a private variable, and mmap_linux.go says why this package has to come in between. A program
// that embeds an agent chooses its own version of golang.org/x/sys, in which the variable may be gone or look different. So nothing is
// written to it before its layout is verified. Without the hook a DB works, but a disk that fills to the last byte can end the
// process, as a kill would, and syncs write more than they must. Open logs that.

type mmapFunc = func(addr, length uintptr, prot, flags, fd int, offset int64) (uintptr, error)

// mmapper is how the variable begins in golang.org/x/sys v0.50.
type mmapper struct {
	sync.Mutex
	active map[*byte][]byte
	mmap   mmapFunc
	munmap func(addr, length uintptr) error
}

//go:linkname mapper golang.org/x/sys/unix.mapper
var mapper *mmapper

var (
	systemMmap mmapFunc // what the hook replaced
	errNoHook  error    // why there is no hook; nil: there is one
)

func init() { errNoHook = installHook(mapper) }

// installHook puts mmap between unix.Mmap and the kernel. After an error m is as it was.
func installHook(m *mmapper) error {
	if err := checkLayout(m); err != nil {
		return err
	}
	system, called := m.mmap, false
	const size, prot, flags = 4096, unix.PROT_READ, unix.MAP_PRIVATE | unix.MAP_ANONYMOUS
	m.mmap = func(addr, length uintptr, p, f, fd int, offset int64) (uintptr, error) {
		called = addr == 0 && length == size && p == prot && f == flags && fd == -1 && offset == 0
		return system(addr, length, p, f, fd, offset)
	}
	data, err := unix.Mmap(-1, 0, size, prot, flags)
	m.mmap = system
	if err == nil {
		err = unix.Munmap(data)
	}
	if err != nil || !called {
		return errors.Join(errors.New("unix.Mmap does not call the kernel through unix.mapper"), err)
	}
	systemMmap, m.mmap = system, mmap
	return nil
}

// checkLayout fails unless the two functions of m are those of package unix that belong there. It only reads.
func checkLayout(m *mmapper) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = errors.New("unix.mapper is gone, or has another type")
		}
	}()
	pkg := reflect.TypeFor[unix.Stat_t]().PkgPath()
	nameOf := func(fn any) string { return runtime.FuncForPC(reflect.ValueOf(fn).Pointer()).Name() }
	if mmap, munmap := nameOf(m.mmap), nameOf(m.munmap); mmap != pkg+".mmap" || munmap != pkg+".munmap" {
		return fmt.Errorf("unix.mapper has another layout: %q and %q stand where mmap and munmap are expected", mmap, munmap)
	}
	return nil
}
