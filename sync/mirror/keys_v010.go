package mirror

import (
	"errors"
	"fmt"
	"io/fs"

	"syncagent/sync/mirror/internal/plan"
)

// 0.10.0 does not know File.Recognised, so it keeps the group from a key that an upgraded host has stored. An upgrade must change no
// file, so such a file stays as it is until its next version, or until Options.FileMode changes.

// keysFile has the FileMode that applied when this release met the first recognised key, for as long as the setting stays, and
// otherwise noFileMode.
const keysFile = ".keys"

// closedKeys finds these files.
type closedKeys struct {
	site
	saves bool // false in a preview

	loaded, stay bool
}

// spare takes an item that has been observed, and makes it unchanged if its file is to stay closed.
func (k *closedKeys) spare(i *plan.Item) {
	if !i.Desired.Recognised {
		return
	}
	k.load()
	if !k.stay || i.OnDisk.AttrsOK || i.Base.Mode&0o077 != 0 {
		return
	}
	earlier := *i
	earlier.Desired.Recognised = false
	if k.dir.observe(&earlier) == nil && earlier.Unchanged() {
		i.Desired.Mode, i.OnDisk = earlier.Desired.Mode, earlier.OnDisk
	}
}

func (k *closedKeys) load() {
	if k.loaded {
		return
	}
	text, err := k.state.ReadFile(keysFile)
	record := fmt.Sprintf("%04o/", k.o.FileMode) // it differs from noFileMode even without a setting
	k.loaded, k.stay = true, errors.Is(err, fs.ErrNotExist) || string(text) == record
	if !k.stay {
		record = noFileMode
	}
	if k.saves && string(text) != record {
		_ = k.state.WriteFile(keysFile, []byte(record)) // without it, a new setting applies only with the next version
	}
}
