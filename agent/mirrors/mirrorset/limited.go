package mirrorset

import (
	"slices"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// maxLimited is how many paths MirrorActivity.Limited names.
const maxLimited = 10

// limited returns the first of the paths whose files fewer users can read than their stored modes allow, because of a file_mode.
func (s *Set) limited(paths []string, mayRead func(path string) bool) (found []string) {
	snap, err := s.o.Store.Files().Snapshot()
	if err != nil {
		return nil // the agent stops
	}
	defer snap.Close()
	for _, one := range s.list() {
		setting := uint16(one.State().Status.GetFileMode())
		if setting == 0 {
			continue
		}
		takes := one.Selection()
		for _, path := range paths {
			if record.CheckPath(path) != nil || !mayRead(path) || !takes(path) || slices.Contains(found, path) {
				continue
			}
			item, err := snap.Get(path, false)
			if err == nil && filemode.TakesRead(setting, item.Mode) {
				found = append(found, path)
			}
			if len(found) == maxLimited {
				return found
			}
		}
	}
	return found
}
