package record

import (
	"cmp"
	"strings"
)

// RolloutPlan is the name of the path that says what a rollout changes.
const RolloutPlan = "plan"

// rollout is the directory in which a change lies that goes out in steps: see package rollout.
const rollout = "/.syncagent-rollout"

// RolloutDir returns where the change of a prefix lies that goes out in steps.
func RolloutDir(prefix string) string { return strings.TrimSuffix(prefix, "/") + rollout }

// CutRollout returns the prefix of a rollout and the name of one of its paths; false for any other path.
func CutRollout(path string) (prefix, name string, ok bool) {
	prefix, name, ok = strings.CutLast(path, rollout+"/")
	if !ok {
		return "", "", false
	}
	return cmp.Or(prefix, "/"), name, true
}

// HiddenBelow reports whether lists and watches of a prefix leave a path out: it belongs to a rollout that the prefix does not name.
func HiddenBelow(prefix, path string) bool {
	return strings.Contains(path[min(len(path), len(strings.TrimSuffix(prefix, "/"))):], rollout+"/")
}
