package mirrorset

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"syscall"

	apiv1 "syncagent/agent/api/v1"
)

// A mirror that somebody has started by hand stays known after its end, because an application may still read its files. If its
// directory is gone too, nothing can be out of date, and the agent forgets it. A container or a private /tmp can give the agent another
// view of that name. So the agent trusts only a directory that it has found on the mirror's own volume while the mirror ran.

// isByHand reports whether a mirror is no named service, and whether no other host relies on it for a turn or a lock.
func (one *service) isByHand() bool {
	return one.Name == "" && one.gate == nil && one.Lock == ""
}

// lookForFiles follows a report, and notes whether the agent sees the files of that mirror.
func (s *services) lookForFiles(one *service, r *apiv1.ReportMirrorRequest) {
	s.mu.Lock()
	open := one.isByHand() && !one.filesSeen
	s.mu.Unlock()
	id := identityOf(r)
	if !open || id.Volume == "" {
		return
	}
	if _, err := os.Lstat(id.Dir); err == nil && isOnVolume(id) {
		s.mu.Lock()
		defer s.mu.Unlock()
		one.filesSeen = true
	}
}

// forgetVanished forgets the mirrors that have ended, and whose files have been removed. It reads the disk without the lock.
func (s *services) forgetVanished() {
	ended := map[*service]identity{}
	s.mu.Lock()
	for _, one := range s.list {
		if one.filesSeen && !one.gone.IsZero() && one.isByHand() {
			ended[one] = one.identity
		}
	}
	s.mu.Unlock()
	maps.DeleteFunc(ended, func(_ *service, id identity) bool {
		_, err := os.Lstat(id.Dir)
		return !errors.Is(err, fs.ErrNotExist) || !isOnVolume(id) // an unmounted disk still has the files
	})
	if len(ended) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.list, func(_ string, one *service) bool {
		_, vanished := ended[one]
		return vanished && !one.gone.IsZero()
	})
	s.save()
}

// isOnVolume reports whether the name of a mirror's directory leads the agent through the mount point that the mirror has reported.
func isOnVolume(id identity) bool {
	for dir := filepath.Dir(id.Dir); ; dir = filepath.Dir(dir) {
		var at syscall.Stat_t
		if syscall.Stat(dir, &at) == nil && fmt.Sprintf("%d:%d", at.Dev, at.Ino) == id.Volume {
			return true
		}
		if dir == filepath.Dir(dir) {
			return false
		}
	}
}
