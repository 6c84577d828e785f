package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"testing"

	"syncagent/internal/test/testkit"
	"syncagent/sync/trigger"
)

// A directory is in use before its mirror starts. Nobody chooses an owner or a mode, so whatever happens, no file gets another one.
func TestModel_FilesInUseKeepOwnerAndMode(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	judge := []string{"judge"}
	kinds := []Options{
		{}, {Check: judge, CheckInPlace: true}, {Trial: judge}, {Swap: SwapDirectory}, {Swap: SwapDirectory, Trial: judge},
		{Mode: ModeBoth}, {Mode: ModeBoth, Trial: judge}, {Mode: ModeBoth, PreserveMode: true},
	}
	for run := range len(kinds) * *rounds {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			m := newInUse(t, kinds[run%len(kinds)], rand.New(rand.NewPCG(seed, uint64(run))))
			for step := range 12 {
				m.check(step, m.b.opt.canRefuse() && step%4 == 0)
				m.change(step)
			}
		})
	}
}

// inUse knows only how the files were at first.
type inUse struct {
	b     *bench
	r     *rand.Rand
	names []string
	attrs map[string]string
	calm  bool // the last run has left nothing undone
}

func newInUse(t *testing.T, o Options, r *rand.Rand) *inUse {
	b := pushBench(t, o.Mode)
	o.Prefix, o.Dir, o.StateDir, o.MaxDelete = "/p", b.dir, b.state, 1
	b.opt = o
	m := &inUse{b: b, r: r, names: []string{"a", "b", "c"}, attrs: map[string]string{}}
	if !o.swaps() {
		m.names = append(m.names, "d/e")
	}
	modes := []fs.FileMode{0o600, 0o640, 0o644, 0o664, 0o750, 0o755}
	for _, rel := range m.names {
		uid, gid := -1, -1
		if os.Geteuid() == 0 {
			uid, gid = r.IntN(3), r.IntN(3)
		}
		b.existing(rel, fmt.Sprint(r.IntN(2)), uid, gid, modes[r.IntN(len(modes))])
		m.attrs[rel] = b.attrs(rel)
		b.src.write(put("/p/"+rel, "1"))
	}
	return m
}

// change changes a value, or damages a file in a way that the mirror has to undo.
func (m *inUse) change(step int) {
	rel := m.names[m.r.IntN(len(m.names))]
	_, stored := m.b.src.tree()[rel]
	mayDamage := m.calm && stored && m.b.opt.Mode != ModeBoth
	switch n := m.r.IntN(6); {
	case n == 0 && m.calm:
		m.b.src.write(del("/p/" + rel))
	case n == 1 && mayDamage:
		must(m.b.t, os.Chmod(m.b.path(rel), 0o666))
	case n == 2 && mayDamage:
		must(m.b.t, os.Remove(m.b.path(rel)))
		m.b.write(rel, "by mistake")
	default:
		m.b.src.write(put("/p/"+rel, fmt.Sprint("step ", step)))
	}
}

// check runs a new mirror, whose commands may refuse the change.
func (m *inUse) check(step int, refuse bool) {
	t, mirror, writes := m.b.t, m.b.twoWay(), len(m.b.src.log)
	mirror.run = func(context.Context, trigger.Command, []byte, []string) (r trigger.Result) {
		if refuse {
			r.Err = errors.New("refused")
		}
		return r
	}
	if err := mirror.Once(t.Context()); err != nil && !refuse {
		t.Fatalf("step %d: %v", step, err)
	}
	m.calm = !refuse
	if len(m.b.src.log) != writes {
		t.Errorf("step %d: the mirror has published something, although nobody edited a file", step)
	}
	for rel, want := range m.b.src.tree() {
		got, err := os.ReadFile(m.b.path(rel))
		if err != nil && refuse && step > 0 {
			continue // it was deleted, and may not come back yet
		}
		if !refuse && string(got) != want {
			t.Errorf("step %d: %s has %q, want %q", step, rel, got, want)
		}
		m.b.expectAttrs(fmt.Sprint("step ", step), rel, m.attrs[rel])
	}
}
