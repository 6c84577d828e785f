package check

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/launcher"
	"syncagent/sync/mirror/internal/layout"
)

// contents lists the regular files and the directories of a copy by their paths, as they were when it was made.
type contents struct {
	files map[string]fileCopy
	dirs  map[string]dirCopy
}

type (
	fileCopy struct{ source, copied stamp }
	dirCopy  struct{ source, copied launcher.Access }
)

func newContents(files int) contents {
	return contents{files: make(map[string]fileCopy, files), dirs: map[string]dirCopy{}}
}

// stamp changes with the content of a file, its times, its access and its number of links. No file has the zero value.
type stamp struct {
	device, inode     uint64
	size              int64
	changed, modified unix.Timespec
}

func stampOf(status *unix.Stat_t) stamp {
	return stamp{device: status.Dev, inode: status.Ino, size: status.Size, changed: status.Ctim, modified: status.Mtim}
}

// settledStamp is stampOf, but zero for a file that has changed so shortly before now that another change could get the same time.
// Now is CLOCK_REALTIME_COARSE, from before the status was read.
func settledStamp(status *unix.Stat_t, now unix.Timespec) stamp {
	const coarsestTick = 2e9 // nanoseconds, on a file system that keeps no fractions of a second
	latest := status.Ctim.Nano()
	if status.Ctim.Nsec == 0 {
		latest += coarsestTick
	}
	if latest >= now.Nano() {
		return stamp{}
	}
	return stampOf(status)
}

// errOtherAccess says that a copy cannot be completed, because the access to its top directory is outdated.
var errOtherAccess = errors.New("the access to the directory has changed")

// keepIntact removes all of an earlier copy that a new copy of the wanted live files would not have, and notes the rest in cp.has.
func (cp *copier) keepIntact(had contents, wanted layout.Set) error {
	if !cp.isIntactDir(".", had) {
		return errOtherAccess
	}
	cp.has.dirs["."] = had.dirs["."]
	_, err := cp.keepIntactIn(".", had, wanted)
	return err
}

// keepIntactIn is keepIntact for one directory. It reports whether anything is left there.
func (cp *copier) keepIntactIn(dir string, had contents, wanted layout.Set) (left bool, err error) {
	names, err := namesIn(cp.to.root, dir)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		cp.work.Step()
		at := layout.Join(dir, name)
		stays, err := cp.keepIfIntact(at, had, wanted)
		if err != nil {
			return false, err
		}
		if stays {
			left = true
			continue
		}
		cp.to.close() // it may be in the directory that goes
		if err := cp.to.root.RemoveAll(at); err != nil {
			return false, err
		}
	}
	return left, nil
}

// keepIfIntact reports whether an entry of the copy can stay. A directory can if any of its files can.
func (cp *copier) keepIfIntact(at string, had contents, wanted layout.Set) (stays bool, err error) {
	if was, isFile := had.files[at]; isFile {
		stays = wanted[at] && cp.isIntactFile(at, was)
		if stays {
			cp.has.files[at] = was
		}
		return stays, nil
	}
	if !cp.isIntactDir(at, had) {
		return false, nil
	}
	stays, err = cp.keepIntactIn(at, had, wanted)
	if stays {
		cp.has.dirs[at] = had.dirs[at]
	}
	return stays, err
}

func (cp *copier) isIntactFile(file string, was fileCopy) bool {
	source, err := cp.from.lstat(file)
	if err != nil || stampOf(&source) != was.source {
		return false
	}
	copied, err := cp.to.lstat(file)
	return err == nil && stampOf(&copied) == was.copied
}

func (cp *copier) isIntactDir(dir string, had contents) bool {
	was, known := had.dirs[dir]
	return known && hasAccess(cp.from.root, dir, was.source) && hasAccess(cp.to.root, dir, was.copied)
}

// hasAccess reports whether a path is a directory with an access, and no link to one.
func hasAccess(root *os.Root, dir string, want launcher.Access) bool {
	info, err := root.Lstat(dir)
	if err != nil || !info.IsDir() {
		return false
	}
	access, err := launcher.AccessOfDir(root, dir)
	return err == nil && access == want
}

func namesIn(root *os.Root, dir string) ([]string, error) {
	f, err := root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // opened for reading
	return f.Readdirnames(-1)
}
