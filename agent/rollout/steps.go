package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/sync/wave"
)

// Host is a host as a driver sees it.
type Host struct {
	ID, Name string
	Known    bool   // it answers
	Able     bool   // a mirror or template of it holds what changes, and nothing holds that up
	Done     bool   // its files show the change, and its commands have succeeded
	Why      string // what holds it up; empty: nothing known
	waiting  string // why it is not done, although nothing has failed; may be empty
	blocks   bool   // it holds a restart lock and fails, so no other host can load the change before it
}

// lags reports whether the host answers, but has yet to store a value that it was asked about.
func (h Host) lags() bool { return !h.Known && h.Why == "" }

// DefaultSteps takes one host, then a tenth of them, then all.
var DefaultSteps = []string{"1", "10%", "all"}

// ParseSteps returns the steps as Plan wants them, or an error if one has a form that choose does not know. The last one is always
// that of all hosts, so that none gets the change without being looked after.
func ParseSteps(words []string) (steps []string, err error) {
	for _, word := range words {
		step := strings.TrimSpace(word)
		_, _, err := wave.Size(step, 1)
		if err == nil {
			_, err = path.Match(step, "")
		}
		if err != nil || step == "" || strings.ContainsAny(step, " \t\n;") {
			return nil, fmt.Errorf("step %q: want a host, a pattern such as web*, a number of hosts, a part such as 10%%, or all; a comma between two", word)
		}
		if strings.HasPrefix(step, "+") { // as in waves; no name begins with it
			return nil, fmt.Errorf("step %q: a rollout counts all hosts that have the change, so list running totals such as 2,4,6", word)
		}
		steps = append(steps, step)
	}
	if len(steps) == 0 {
		return nil, errors.New("no steps: want some such as " + strings.Join(DefaultSteps, ","))
	}
	if last := steps[len(steps)-1]; last != "all" && last != "100%" {
		steps = append(steps, "all")
	}
	return steps, nil
}

// inOrder is the order in which numbered steps take hosts.
func inOrder(a, b Host) int {
	if a.blocks != b.blocks {
		if a.blocks {
			return -1
		}
		return 1
	}
	return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
}

// choose returns the hosts that a step adds to those that were reached.
func choose(step string, hosts []Host, reached []string) (more []Host, err error) {
	var left []Host
	able := 0
	for _, h := range hosts {
		if slices.Contains(reached, h.ID) {
			able++
		} else if h.Able {
			able++
			left = append(left, h)
		}
	}
	slices.SortFunc(left, inOrder)
	n, counts, err := wave.Size(step, able)
	if err != nil {
		return nil, err
	}
	if counts {
		return left[:max(0, min(n-len(reached), len(left)))], nil
	}
	step, err = fullName(step, hosts)
	if err != nil {
		return nil, err
	}
	for _, h := range left {
		if named(h, step) {
			more = append(more, h)
		}
	}
	if len(more) > 0 || slices.ContainsFunc(hosts, func(h Host) bool { return named(h, step) && slices.Contains(reached, h.ID) }) {
		return more, nil
	}
	for _, h := range hosts {
		if named(h, step) {
			return nil, fmt.Errorf("step %q: %s cannot take part: %s", step, h.Name, cmp.Or(h.Why, "no template of it, and no mirror in mode pull, uses what changes"))
		}
	}
	var names []string
	for _, h := range left[:min(len(left), 10)] {
		names = append(names, h.Name)
	}
	return nil, fmt.Errorf("step %q: no connected host of this name may read the prefix; hosts that can take part: %s", step,
		cmp.Or(strings.Join(names, ", "), "none"))
}

// fullName returns the name of the invited host that a step calls by its plain name. Otherwise it returns the step.
func fullName(step string, hosts []Host) (string, error) {
	var found []string
	for _, h := range hosts {
		if named(h, step) {
			return step, nil
		}
		if (acl.Identity{Alias: h.Name}).MayBeCalled(step) {
			found = append(found, h.Name)
		}
	}
	switch len(found) {
	case 0:
		return step, nil
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("step %q: %d hosts have this name; use a full name: %s", step, len(found), strings.Join(found[:min(len(found), 10)], ", "))
}

// named reports whether a step names a host: by its key, which is no name whatever names there are, or by a pattern.
func named(h Host, step string) bool {
	match, _ := path.Match(step, h.Name)
	_, noKey := record.ParsePublicKey(step)
	return h.ID == step || match && noKey != nil
}
