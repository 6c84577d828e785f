package lives

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

var (
	undoSeeds = flag.Uint64("undos", 1, "number of seeds for TestUndoMakesAChangeNeverHaveHappened, from -seed on")
	undoSteps = flag.Int("undos.steps", 24, "number of events for each of those seeds")
)

// logRow is a line of `syncagent log -o json`.
type logRow struct{ ID, Who, Changed, Message, Result string }

func (h *host) changes(args ...string) []logRow {
	return decode[logRow](h.t, h.run(append([]string{"log", "-o", "json"}, args...)...))
}

// userChange is a change as its user knows it: what it has set and deleted, or which change it has undone.
type userChange struct {
	id     string
	effect values // an empty text is a delete
	undoes *userChange
}

func (c *userChange) paths() values {
	if c.undoes != nil {
		return c.undoes.paths()
	}
	return c.effect
}

// undoModel is three hosts, and all their changes in the order of time.
type undoModel struct {
	*fleet
	random  *rand.Rand
	changes []*userChange
	seen    tally
}

// TestUndoMakesAChangeNeverHaveHappened interleaves puts, imports, deploys and undos with restarts and partitions.
func TestUndoMakesAChangeNeverHaveHappened(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	first, seen := *firstSeed, tally{}
	if first == 0 {
		first = testkit.Seed(t)
	}
	for seed := first; seed < first+*undoSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			fromToday(t, func(t *testing.T) {
				m := &undoModel{fleet: foundedFleet(t, 3), random: rand.New(rand.NewPCG(seed, 0)), seen: seen}
				m.depot.run("acl", "apply", m.newFile("policy", "identity ci "+m.depot.key+"\ngroup @a\ngroup @b\n* peer\n* / rw\n"))
				m.admit("a")
				m.admit("b")
				for step := range *undoSteps {
					m.step(fmt.Sprint("v", step))
					time.Sleep(31 * time.Second) // the history keeps the last version of each half minute
				}
				m.judge()
			})
		})
	}
	t.Log(seen)
}

func (m *undoModel) step(text string) {
	h := m.hosts[m.random.IntN(len(m.hosts))]
	before := userValues(h)
	switch event := m.random.IntN(12); {
	case event < 2:
		at := fmt.Sprintf("/app/%d/%d", m.random.IntN(3), m.random.IntN(3))
		h.run("put", at, text)
		m.note(h, &userChange{effect: values{at: text}})
	case event < 6:
		prefix := fmt.Sprint("/app/", m.random.IntN(3))
		dir, effect := m.directory(prefix, text, before)
		command := []string{"import", dir, prefix, "--delete", "--yes"}
		if event >= 4 {
			file := m.newFile("deploy.yaml", fmt.Sprintf("name: app%s\ndirectories: [{dir: %s, prefix: %s}]", filepath.Base(prefix), filepath.Base(dir), prefix))
			command = []string{"apply", file, "--overwrite", "--yes", "--wait", "connected"}
		}
		if r := h.try(command...); r.code != cli.ExitOK && r.code != cli.ExitReplicas { // a host that is cut off cannot confirm its deploy
			m.t.Fatal(r)
		}
		m.note(h, &userChange{effect: effect})
	case event < 7:
		m.isolate(h)
	case event < 8:
		h.stop()
		h.start()
	case len(m.changes) > 0:
		m.undo(h, m.changes[max(0, len(m.changes)-1-m.random.IntN(4))])
	}
}

// directory returns a directory for a prefix in which one file has a new text. Each other one stays, changes or goes.
func (m *undoModel) directory(prefix, text string, before values) (dir string, effect values) {
	dir, effect = filepath.Join(m.dir, text), values{}
	must(m.t, os.Mkdir(dir, 0o755))
	sure := m.random.IntN(3)
	for n := range 3 {
		at := fmt.Sprint(prefix, "/", n)
		content := []string{text, before[at], before[at], ""}[m.random.IntN(4)]
		if n == sure {
			content = text
		}
		if content != "" {
			m.publicFile(fmt.Sprint(text, "/", n), content)
		}
		if content != before[at] {
			effect[at] = content
		}
	}
	return dir, effect
}

func (m *undoModel) note(h *host, c *userChange) {
	c.id = h.changes("/app", "-n", "1")[0].ID
	m.changes = append(m.changes, c)
	m.t.Logf("%s on %s: %v, undoes %v", c.id, h.name, c.effect, c.undoes)
}

// undo runs on a host that has all earlier writes. It may refuse only if a later change has touched one of the paths.
func (m *undoModel) undo(h *host, c *userChange) {
	m.judge()
	if m.random.IntN(3) == 0 {
		m.isolate(h)
	}
	later := m.changes[slices.Index(m.changes, c)+1:]
	touched := slices.ContainsFunc(later, func(other *userChange) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(other.paths())), func(at string) bool { _, has := c.paths()[at]; return has })
	})
	switch r := h.try("undo", c.id, "-y"); {
	case r.code == cli.ExitPrecondition && touched:
		m.seen["refused"]++
	case r.code != cli.ExitOK:
		m.t.Fatal(r)
	case m.counts(c):
		m.seen["undone"]++
		m.note(h, &userChange{undoes: c})
	}
	if got, want := userValues(h), m.expected(); !maps.Equal(got, want) {
		m.t.Fatalf("after the undo of %s, %s has\n%v\nand not\n%v", c.id, h.name, got, want)
	}
}

// counts reports whether a change has happened: no undo that counts has taken it back.
func (m *undoModel) counts(c *userChange) bool {
	return !slices.ContainsFunc(m.changes, func(other *userChange) bool { return other.undoes == c && m.counts(other) })
}

func (m *undoModel) expected() values {
	all := values{}
	for _, c := range m.changes {
		if m.counts(c) {
			maps.Copy(all, c.effect)
		}
	}
	maps.DeleteFunc(all, func(_, text string) bool { return text == "" })
	return all
}

// judge ends the partition. Each host must then have the values of the model, and list its changes under the same IDs.
func (m *undoModel) judge() {
	m.network.Set(nil, 0)
	m.agree(m.hosts...)
	var want []string
	for _, c := range slices.Backward(m.changes) {
		want = append(want, c.id)
	}
	for _, h := range m.hosts {
		if got := userValues(h); !maps.Equal(got, m.expected()) {
			m.t.Fatalf("%s has\n%v\nand not\n%v", h.name, got, m.expected())
		}
		var got []string
		for _, row := range h.changes("/app", "-n", "1000") {
			got = append(got, row.ID)
		}
		if !slices.Equal(got, want) {
			m.t.Fatalf("%s lists %v, and not %v", h.name, got, want)
		}
	}
}

func userValues(h *host) values {
	all := h.tree()
	maps.DeleteFunc(all, func(at, _ string) bool { return strings.HasPrefix(at, "/syncagent/") })
	return all
}
