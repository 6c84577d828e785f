// Package rollout brings a change to the files of many hosts in steps.
//
// The change of a prefix lies in paths below it that lists and watches leave out:
//
//	PREFIX/.syncagent-rollout/plan       what changes, and the versions that this replaces
//	PREFIX/.syncagent-rollout/files/...  the new values
//	PREFIX/.syncagent-rollout/reached    the hosts that take them, and the canaries among them
//	PREFIX/.syncagent-rollout/driver     who takes the steps; written again every half minute
//
// One write begins a rollout. One write ends it: it puts the values for real, or only deletes all of this. In between the store
// shows the old values everywhere, and only the files of the hosts in "reached" show the new ones. A host that knows nothing of
// the rollout, because it is cut off, new or of an older version, therefore keeps the old files.
package rollout

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
)

// MaxChanges is how many paths one rollout changes: its end is one write, with two paths for each.
const MaxChanges = 500

// The names of the paths below record.RolloutDir.
const (
	planName    = record.RolloutPlan
	reachedName = "reached"
	driverName  = "driver"
	filesName   = "files/"
)

// Plan says what a rollout changes. It never changes itself.
type Plan struct {
	Steps   []string      `json:"steps"`
	Hold    time.Duration `json:"hold_ns"`    // how long all must be well after a step
	Timeout time.Duration `json:"timeout_ns"` // of a step
	Changes []Replacement `json:"changes"`
}

// Replacement is the change of one path. It counts only as long as the path shows the version that it replaces: who writes the
// path meanwhile wins.
type Replacement struct {
	Path     string `json:"path"`             // below the prefix, without a leading slash
	Replaces string `json:"replaces"`         // version; empty: there was nothing
	Remove   bool   `json:"remove,omitempty"` // else the new value lies in FilePath
}

// Reached names the hosts whose files show the change.
type Reached struct {
	Hosts []string `json:"hosts"` // peer IDs
	Begun int      `json:"begun"` // steps
}

// reachedValue is the value at ReachedPath.
type reachedValue struct {
	Reached
	coverage
}

// Driver says who takes the steps, or how the rollout ended.
type Driver struct {
	Host  string `json:"host"` // that took the last step
	State State  `json:"state"`
	Why   string `json:"why,omitempty"`
	// Probes says that the driver judges the steps with a probe. Its command is not stored: nobody else may choose what a driver runs.
	Probes bool `json:"probes,omitempty"`
}

// State is how a rollout is getting on.
type State string

// The states of a rollout. After its end, what is left is this alone, for a day.
const (
	Running   State = "running"
	Waiting   State = "waiting" // nobody takes its steps
	Done      State = "done"
	TakenBack State = "taken back"
)

// PlanPath returns where the plan of a prefix lies.
func PlanPath(prefix string) string { return record.RolloutDir(prefix) + "/" + planName }

// ReachedPath returns where the hosts are named that the rollout of a prefix has reached.
func ReachedPath(prefix string) string { return record.RolloutDir(prefix) + "/" + reachedName }

// DriverPath returns where the rollout of a prefix says who takes its steps, and for a day how it ended.
func DriverPath(prefix string) string { return record.RolloutDir(prefix) + "/" + driverName }

// FilePath returns where the new value of a path below the prefix lies.
func FilePath(prefix, path string) string { return record.RolloutDir(prefix) + "/" + filesName + path }

// Target returns the path for which a value of a rollout is meant; false for any other path.
func Target(path string) (target string, ok bool) {
	prefix, name, _ := record.CutRollout(path)
	name, ok = strings.CutPrefix(name, filesName)
	if !ok {
		return "", false
	}
	return record.Join(prefix, name), true
}

// Steers reports whether a path of a rollout decides what files show. The others are its values, which change nothing by
// themselves, and what its driver says.
func Steers(path string) bool {
	_, name, ok := record.CutRollout(path)
	return ok && (name == planName || name == reachedName)
}

// ParsePlan reads a plan, which any host that may write the prefix can have written.
func ParsePlan(value []byte) (*Plan, error) {
	p := &Plan{}
	if err := json.Unmarshal(value, p); err != nil {
		return nil, errors.New("the plan of the rollout is not valid JSON")
	}
	for _, c := range p.Changes {
		if err := record.CheckPath("/" + c.Path); err != nil {
			return nil, fmt.Errorf("the plan of the rollout has a %w", err)
		}
	}
	return p, nil
}

// Has reports whether the value of ReachedPath names a host.
func Has(value []byte, peerID string) bool {
	var r Reached
	return json.Unmarshal(value, &r) == nil && slices.Contains(r.Hosts, peerID)
}

// toJSON returns the value for one of the types above, which always have one.
func toJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}
