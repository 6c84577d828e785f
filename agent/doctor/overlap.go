package doctor

import (
	"os"
	"path/filepath"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
)

// overlaps warns of mirrors whose directories overlap. Both may work today, because a mirror looks for one above it only when it starts.
func (d *diagnosis) overlaps(mirrors []*apiv1.Mirror) {
	const hint = "end one of them with syncagent services remove NAME; the service of a single file shares its directory when it is made again"
	dirs := make([]string, len(mirrors))
	for i, m := range mirrors {
		if m.GetState() != fleet.MirrorPaused {
			dirs[i] = realDirectory(m.GetDir())
		}
	}
	for i, outer := range mirrors {
		for n, inner := range mirrors {
			switch {
			case dirs[i] == "" || dirs[n] == "" || !record.Covers(dirs[i], dirs[n]):
			case dirs[i] != dirs[n]:
				d.warn("mirror", hint, "%s and %s overlap: %s lies in %s, so its mirror halts at every start",
					outer.GetName(), inner.GetName(), inner.GetDir(), outer.GetDir())
			case i < n && outer.GetService() != "" && inner.GetService() != "": // others may be in containers
				d.warn("mirror", hint, "%s and %s overlap: only one of them can have %s", outer.GetName(), inner.GetName(), outer.GetDir())
			}
		}
	}
}

// realDirectory returns a path without its links; empty if it is no directory, as for a template or a single file.
func realDirectory(path string) string {
	dir, _ := stall.Read(path, func() (string, error) { // a mirror that meets the error has an alarm
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			return "", err
		}
		return filepath.EvalSymlinks(path)
	})
	return dir
}
