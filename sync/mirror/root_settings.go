package mirror

import "syncagent/sync/mirror/internal/tree"

// The mode or list of a mirror's directory may be all that protects its files. So if the directory is lost, as in /run at a reboot,
// the new one gets the settings of the old one before it gets any file.

// rootFile has the settings of the root under the key ".". It is missing while that is bare.
const rootFile = ".root"

// rootSettings remembers the mode, owner and lists of the root.
type rootSettings struct {
	site
	saved map[string]tree.DirSettings
}

// restore gives a root that has just been made the settings of the last one. The mirror's own owner and group come first.
func (r *rootSettings) restore() error {
	r.saved = recall[tree.DirSettings](r.state, rootFile)
	old, known := r.saved["."]
	if !known || !r.dir.root.Made {
		return nil
	}
	if r.dir.ids.user >= 0 {
		old.UID = uint32(r.dir.ids.user)
	}
	if r.dir.ids.group >= 0 {
		old.GID = uint32(r.dir.ids.group)
	}
	return r.dir.top.SetSettings(".", old)
}

// note records the present settings if they have changed.
func (r *rootSettings) note() {
	now, err := r.dir.top.SettingsOf(".")
	old, known := r.saved["."]
	switch {
	case err != nil, known && now.Equal(old):
		return
	case r.dir.top.Digest(now) != "":
		r.saved = map[string]tree.DirSettings{".": now}
	case known:
		r.saved = nil
	default:
		return
	}
	remember(r.state, rootFile, r.saved)
}
