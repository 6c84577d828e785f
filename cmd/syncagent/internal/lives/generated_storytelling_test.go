package lives

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// Some rules cover cases that only one seed in hundreds produces. Each such rule has a story: a fixed fleet and a fixed history, which
// do not depend on the generator. Stories are judged by the same laws as generated deploys.
// Some cases also need a certain order of the hosts in waves, which is random. So `make faults` gives each story several runs.

// withStory runs a story in a fleet at rest, and has it judged to the end. The first values include the optional ones that are named.
func withStory(t *testing.T, roles []role, optional string, tell func(*history)) {
	testkit.Slow(t)
	if !slices.ContainsFunc(roles, func(r role) bool { return r.follows }) { // see units
		t.Parallel()
	}
	withHistory(t, 1, tally{}, func(h *history) {
		for _, r := range roles {
			for i, p := range r.programs {
				p.name, p.role = fmt.Sprint("app", i+1), r.name
			}
			h.addRole(r)
		}
		first := h.changeOf(optional)
		for _, p := range those(h.paths(h.apps()...), func(p string) bool { return !isOptional(p) }) {
			first[p] = h.newWord(p)
		}
		h.begin(first)
		h.open(h.nodes[0], t.Name())
		tell(h)
		h.endAll()
		h.requireProgress()
	})
}

// programOf returns a program with on_change, a layout and some more features.
func programOf(layoutName, waves, features string) *program {
	has := func(name string) bool { return slices.Contains(strings.Fields(features), name) }
	timeout := longTimeout
	if has("probe") {
		timeout = 5 * time.Second
	}
	return &program{
		layout: layoutOf(layoutName), waves: waves, hold: 3 * time.Second, startsIn: warmUp, timeout: timeout,
		onChange: true, check: has("check"), probe: has("probe"), rollback: has("rollback"), lock: has("lock"), service: has("service"),
	}
}

// changeOf returns the change that a text such as "web/conf=crash certs/cert web/sub/extra=removed" stands for. Relative paths are below
// appsPrefix, and a flaw harms all roles.
func (h *history) changeOf(text string) stock {
	change := stock{}
	for field := range strings.FieldsSeq(text) {
		p, how, _ := strings.Cut(field, "=")
		if !path.IsAbs(p) {
			p = path.Join(appsPrefix, p)
		}
		change[p] = h.newWord(p)
		switch how {
		case "":
		case "removed":
			change[p] = nil
		default:
			change[p].flaw, change[p].victim = flaw(how), everybody
		}
	}
	return change
}

// write makes a change with a batch, and lets some time pass.
func (h *history) write(change string, then time.Duration) {
	h.perform(&deploy{change: h.changeOf(change), way: "batch"})
	h.pass(then, nil)
}

// writeAndWait makes a change with a batch that waits for all hosts.
func (h *history) writeAndWait(change string) {
	h.perform(&deploy{change: h.changeOf(change), way: "batch", waits: true})
}

func (h *history) rollOut(change, prefix, steps string) {
	h.perform(&deploy{change: h.changeOf(change), way: "rollout", prefix: prefix, steps: steps, hold: 2 * time.Second, waits: true})
}

// befall plans a trouble of some hosts.
func (h *history) befall(kind troubleKind, names string, after, length time.Duration) {
	nodes := those(h.nodes, func(n *node) bool { return slices.Contains(strings.Fields(names), n.name) })
	h.agenda = append(h.agenda, &trouble{kind: kind, nodes: nodes, from: h.book.now() + after, until: h.book.now() + after + length, luck: newLuck(0, 0)})
}
