package check

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/stall"
)

// A check needs a directory outside the mirror's, where no application looks. Its path must work for other users and for daemons,
// such as a container engine. The state directory is private, and a service may have a /tmp of its own. So it lies in /dev/shm if it can.
//
//	memory/       see sandbox.Spec.Memory
//	via           a link to the directory above the copy; its access time says whether the check has used $SYNCAGENT_STAGED
//	via/files/    $SYNCAGENT_STAGED
//	empty/files/  where that leads while there is no copy
//	copy/         see copy.go

const sharedMemory = "/dev/shm"

// ErrNoRoom says that the check has not run, because the disk has no room for what it needs.
var ErrNoRoom = errors.New("it cannot run while the disk of the state directory is full: see df and df -i")

// scratchesOf returns the directories that the checks of a mirror may use, by its journal. They exist only while a check runs, or after
// a crash. The paths stay the same, because a check may keep one for its next run.
func scratchesOf(journalPath string) (shared, private, large string) {
	journalPath, _ = filepath.Abs(journalPath) // the journal is open, so there is a working directory
	sum := sha256.Sum256([]byte(journalPath))
	return fmt.Sprintf("%s/syncagent-check-%x", sharedMemory, sum[:12]), journalPath + ".staged", journalPath + ".staged.copy"
}

// spareOf returns the directory in which a mirror keeps its Spare.
func spareOf(journalPath string) string {
	shared, _, _ := scratchesOf(journalPath)
	return shared + ".spare"
}

// RemoveScratches removes all directories that the checks of a mirror have used.
func RemoveScratches(journalPath string) {
	removeScratch(journalPath)
	_ = os.RemoveAll(spareOf(journalPath)) // Spare.Stray reports it
}

// removeScratch removes the directories of one check.
func removeScratch(journalPath string) {
	shared, private, large := scratchesOf(journalPath)
	for _, dir := range []string{shared, private, large} {
		_ = os.RemoveAll(dir) // the next check tries again
	}
}

// Copies returns where a check of a mirror may have a copy of its files.
func Copies(journalPath string) []string {
	shared, private, large := scratchesOf(journalPath)
	return []string{shared + smallCopy, private + smallCopy, large}
}

const smallCopy = "/copy"

// scratch is the directory of one check.
type scratch struct {
	journal string
	dir     string
	large   string // for a copy that does not fit into dir; it does not exist yet
	work    *stall.Timer
	spare   *Spare // nil: no copy is kept
	lent    *loan  // nil: there is no copy that may be kept
}

// makeScratch never takes over a directory, which another user could have made. The caller removes the result, even after an error.
func (j *Job) makeScratch() (*scratch, error) {
	removeScratch(j.Journal)
	shared, private, large := scratchesOf(j.Journal)
	s := &scratch{journal: j.Journal, dir: shared, large: large, work: j.Work, spare: j.Spare}
	if s.make() == nil {
		return s, nil
	}
	s.dir, s.spare = private, nil
	return s, asNoRoom(s.make())
}

// remove removes the directory, but first offers the spare a copy that the next check is likely to get, too.
func (s *scratch) remove() {
	if s.lent != nil && (s.lent.change.isSmall() || s.wasUsed() || !s.noticesUse()) {
		s.spare.takeBack(s.lent)
	}
	s.lent.close()
	removeScratch(s.journal)
}

func (s *scratch) make() error {
	if err := makeDir(s.dir, 0o711); err != nil {
		return err
	}
	return errors.Join(makeDir(s.memory(), 0o700), makeDir(s.dir+"/empty", 0o711), makeDir(s.dir+"/empty/files", 0o555), s.lead("empty"))
}

// makeDir ignores the umask.
func makeDir(dir string, mode uint32) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return unix.Chmod(dir, mode)
}

func asNoRoom(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return ErrNoRoom
	}
	return err
}

func (s *scratch) memory() string { return s.dir + "/memory" }
func (s *scratch) small() string  { return s.dir + smallCopy }
func (s *scratch) link() string   { return s.dir + "/via" }
func (s *scratch) staged() string { return s.link() + "/" + copyName }

// lead makes staged lead to the subdirectory "files" of a directory, and forgets its uses.
func (s *scratch) lead(to string) error {
	_ = os.Remove(s.link()) // or Symlink fails
	if err := os.Symlink(to, s.link()); err != nil {
		return err
	}
	return unix.Lutimes(s.link(), make([]unix.Timeval, 2)) // or wasUsed would miss an access within the same tick
}

// wasUsed reports whether any process has looked at staged. It misses one that has the link on a read-only mount.
func (s *scratch) wasUsed() bool {
	var link unix.Stat_t
	return unix.Lstat(s.link(), &link) == nil && link.Atim != link.Mtim
}

// noticesUse reports whether wasUsed can tell.
func (s *scratch) noticesUse() bool {
	var mount unix.Statfs_t
	return unix.Statfs(s.dir, &mount) == nil && mount.Flags&unix.ST_NOATIME == 0
}
