package mirrorset

import (
	"fmt"
	"path/filepath"
	"slices"

	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/parallel"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
	"syncagent/sync/trigger"
)

// triggerFiles are the triggers of a directory, and what is wrong with others.
type triggerFiles struct {
	specs []trigger.Spec
	err   error
}

// survey reads the directories of triggers, and finds the paths of a configuration that hang.
func survey(disk *mirrors.Disk, c *config.Config) (files map[string]triggerFiles, hung map[string]bool) {
	dirs := c.TriggerDirs()
	read := make([]triggerFiles, len(dirs))
	parallel.Each(len(dirs), func(i int) {
		read[i].specs, read[i].err = stall.Read(dirs[i], func() ([]trigger.Spec, error) {
			disk.Touch(dirs[i])
			return c.LoadTriggers(dirs[i])
		})
	})
	all := slices.Clone(dirs)
	for i := range c.Mirrors {
		all = append(all, c.Mirrors[i].Target())
	}
	for i := range c.Templates {
		all = append(all, c.Templates[i].Destination)
	}
	files, hung = map[string]triggerFiles{}, hanging(disk, all)
	for i, dir := range dirs {
		files[dir] = read[i]
		if hung[dir] { // nobody can tell whether a link leads from there into a mirror
			files[dir] = triggerFiles{err: fmt.Errorf("%s: %w", dir, stall.ErrHangs)}
		}
	}
	return files, hung
}

// hanging returns the paths that hang. It overwrites its argument.
func hanging(disk *mirrors.Disk, rest []string) map[string]bool {
	hung := map[string]bool{}
	// An answer may have come from a cache that has expired while another path took its time. So the last round has to be a quick one.
	for before := -1; len(hung) > before; {
		before = len(hung)
		hangs := make([]bool, len(rest))
		parallel.Each(len(rest), func(i int) { hangs[i] = disk.Hangs(rest[i]) })
		for i, path := range rest {
			if hangs[i] {
				hung[path] = true
			}
		}
		rest = slices.DeleteFunc(rest, func(path string) bool { return hung[path] })
	}
	return hung
}

// hangsBelow reports whether a directory, or a path in it, is among those that hang.
func hangsBelow(dir string, hung map[string]bool) bool {
	for path := range hung {
		if record.Covers(filepath.Clean(dir), filepath.Clean(path)) {
			return true
		}
	}
	return false
}
