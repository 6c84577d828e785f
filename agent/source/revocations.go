package source

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"math"
	"path/filepath"

	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/safepath"
)

// unknownSerial stands for the serial of a policy that could not be read. No agent has a later one.
const unknownSerial = math.MaxUint64

// revocations remembers the revoked values that a mirror has dropped, across restarts. A mirror with several agents needs that to
// recognise an agent that lacks the revocation. It is not safe for concurrent use.
type revocations struct {
	// Versions has, by path, the last version that an agent has called revoked.
	Versions map[string]string `json:"versions"`
	// Serial is the highest serial of a policy that has revoked one of them.
	Serial uint64 `json:"serial"`

	file    string
	unsaved bool
}

// newRevocations returns an empty record. Its file lies in stateDir, and is named after target, the mirror's directory or file.
func newRevocations(stateDir, target string) revocations {
	return revocations{Versions: map[string]string{}, file: atomicfile.StatePath(stateDir, target, ".revoked")}
}

func (r *revocations) has(path, version string) bool {
	revoked, found := r.Versions[path]
	return found && revoked == version
}

// add records that the policy with a serial has revoked a version.
func (r *revocations) add(path, version string, serial uint64) {
	r.Versions[path] = version
	r.Serial = max(r.Serial, serial)
	r.unsaved = true
}

func (r *revocations) forget(path string) {
	delete(r.Versions, path)
	if len(r.Versions) == 0 {
		r.Serial = 0
	}
	r.unsaved = true
}

// load reads the file, which may be missing.
func (r *revocations) load() error {
	f, err := safepath.Open(r.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	var stored revocations
	if err := json.NewDecoder(f).Decode(&stored); err != nil {
		return err
	}
	maps.Copy(r.Versions, stored.Versions)
	r.Serial = stored.Serial
	return nil
}

// save makes the changes durable.
func (r *revocations) save() error {
	if !r.unsaved {
		return nil
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	dir, err := openStateDir(r.file)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	err = atomicfile.WriteIn(dir, filepath.Base(r.file), text, 0o600)
	r.unsaved = err != nil
	return err
}
