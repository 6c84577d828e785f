package agent

import (
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/alarm"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/statefile"
)

const (
	voidedFor   = 7 * 24 * time.Hour // as long as the store keeps such a value at least
	voidedNamed = 20                 // paths in the alarm
)

// voidedWrites raises the alarm about what a new host wrote under the first policy, and the present one does not allow. Their authors were
// told that they succeeded. It is safe for concurrent use.
type voidedWrites struct {
	store  *crdtstore.Store
	alarms *alarm.Alarms
	log    *slog.Logger

	mu    sync.Mutex
	file  statefile.File[voidedFile]
	saved voidedFile
}

// voidedFile keeps the alarm across restarts.
type voidedFile struct {
	Until time.Time        `json:"until"`
	Paths map[string]int64 `json:"paths"` // with the date of the write, in Unix milliseconds
}

func openVoided(dir string, store *crdtstore.Store, alarms *alarm.Alarms, log *slog.Logger) *voidedWrites {
	v := &voidedWrites{file: statefile.At[voidedFile](filepath.Join(dir, "voided.json")), store: store, alarms: alarms, log: log}
	var err error
	v.saved, err = v.file.Load()
	if err != nil {
		log.Warn("list of voided writes not read", "file", v.file.Name(), "error", err)
	}
	v.report()
	return v
}

// set takes the writes that the first sync has voided.
func (v *voidedWrites) set(versions map[string]record.Version) {
	if len(versions) == 0 {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.saved = voidedFile{Until: v.store.AgentTime().Add(voidedFor), Paths: map[string]int64{}}
	for path, version := range versions {
		v.saved.Paths[path] = version.HLC.Milli()
	}
	v.save()
	v.report()
}

// look forgets the writes that count after all, or that a later one has replaced.
func (v *voidedWrites) look(time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := len(v.saved.Paths)
	if before == 0 {
		return
	}
	snap, err := v.store.Snapshot()
	if err != nil {
		return // the agent stops
	}
	defer snap.Close()
	over := v.store.AgentTime().After(v.saved.Until)
	maps.DeleteFunc(v.saved.Paths, func(path string, written int64) bool {
		l, err := snap.Lookup(path)
		return over || err == nil && l.Version().HLC.Milli() >= written
	})
	if len(v.saved.Paths) < before {
		v.save()
		v.report()
	}
}

func (v *voidedWrites) save() {
	err := v.file.Save(v.saved)
	if err != nil {
		v.log.Warn("list of voided writes not saved", "error", err)
	}
}

func (v *voidedWrites) report() {
	paths := slices.Sorted(maps.Keys(v.saved.Paths))
	if len(paths) == 0 {
		v.alarms.Clear(alarmcode.WriteVoided, "")
		return
	}
	names := strings.Join(paths[:min(len(paths), voidedNamed)], ", ")
	if more := len(paths) - voidedNamed; more > 0 {
		names += fmt.Sprintf(", and %d more in %s", more, v.file.Name())
	}
	v.alarms.Set(alarmcode.WriteVoided, "the policy does not allow what this host wrote before its first sync: "+names)
}
