package mirror

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/test/testkit"
)

// renderInto returns a mirror of one file in the bench's directory, as a template has.
func (b *bench) renderInto(rel, text string) *Mirror {
	b.t.Helper()
	src := newFakeSource()
	src.write(put("/t/"+filepath.Base(rel), text))
	m, err := New(src, Options{Prefix: "/t", Dir: filepath.Dir(b.path(rel)), File: filepath.Base(rel), StateDir: b.state + "-template"})
	must(b.t, err)
	return m
}

func TestRenderedFileIsNeverPublished(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.write("page", "1")
		b.write("known", "by hand")
		b.push()
		for _, rel := range []string{"db.conf", "sub/db.conf", "known"} {
			must(t, b.renderInto(rel, "secret").Once(t.Context()))
		}
		if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "/p/known: a template renders") {
			t.Errorf("%s: %v", mode, err)
		}
		b.expectSource(map[string]string{"page": "1", "known": "by hand"})
		b.src.write(del("/p/known"))
		b.push()
		b.expectSource(map[string]string{"page": "1"})
		if got := b.files()["known"]; got != "secret" {
			t.Errorf("%s: the rendered file is %q", mode, got)
		}
	}
}

func TestPullLeavesAFileToARunningTemplate(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	template := b.renderInto("db.conf", "rendered")
	stop := b.start(template)
	eventually(t, "rendered", func() bool { return template.Snapshot().Filled })
	b.src.write(put("/p/db.conf", "stored"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || b.files()["db.conf"] != "rendered" {
		t.Errorf("%v; %s", err, show(b.files()))
	}
	stop()
	eventually(t, "the mirror takes the name over", func() bool { return b.once() == nil })
	b.expect(map[string]string{"a": "1", "db.conf": "stored"})
}

func TestPullTakesAFileWhenItsTemplateHasEnded(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	template := b.renderInto("db.conf", "rendered")
	stop := b.start(template)
	eventually(t, "rendered", func() bool { return template.Snapshot().Filled })
	b.src.write(put("/p/db.conf", "stored"))
	b.opt.Recheck = time.Hour
	m := b.run()
	eventually(t, "the clash", func() bool { return strings.Contains(m.Status().LastError, "a template renders") })
	stop()
	must(t, EndClaim(b.state+"-template", "", b.path("db.conf")))
	eventually(t, "the value", func() bool { return b.files()["db.conf"] == "stored" })
}

func TestFileOfAnEndedTemplateIsNotThatOfADeletedValue(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	must(t, b.renderInto("db.conf", "rendered").Once(t.Context()), EndClaim(b.state+"-template", "", b.path("db.conf")))
	m := b.run()
	eventually(t, "filled", func() bool { return m.Snapshot().Filled })
	if p, _ := m.Progress("/p/db.conf"); p.Unmanaged {
		t.Errorf("%+v", p)
	}
}

func TestFileOfATemplateRefusesOnlyANewMirror(t *testing.T) {
	t.Parallel()
	for ranBefore, want := range map[bool]progress.Result{true: progress.ResultPassed, false: progress.ResultRefused} {
		b := newBench(t)
		b.src.write(put("/p/a", "1"), put("/p/db.conf", "stored"))
		if ranBefore {
			b.mustOnce()
		}
		template := b.renderInto("db.conf", "rendered")
		defer b.start(template)()
		eventually(t, "rendered", func() bool { return template.Snapshot().Filled })
		must(t, StateDir(b.state).Save(false))
		if got := b.awaitVerdict(); got.Verdict.Result != want {
			t.Errorf("it ran before: %t; %+v", ranBefore, got)
		}
	}
}

// A temporary name is published while the source has it. Deleting it there ends that.
func TestDeletedTemporaryNameIsNotPublishedAgain(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.src.write(put("/p/.git/config", "1"))
	b.write(".git/config", "2")
	b.push()
	b.src.write(del("/p/.git/config"))
	b.write(".git/config", "with a token")
	b.push()
	b.expectSource(map[string]string{})
}

func TestExcludedBadNameIsNoProblem(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Exclude = []string{"/old"}
	b.src.write(put("/p/old/.syncagent-mirror", "1"))
	b.mustOnce()
}

// Whatever happens on both sides, and whenever the patterns change, a pass leaves an excluded path as it is on both sides.
func TestModel_ExcludedPathsStayOnBothSides(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	names := []string{"a", "b", "d/e", "d/f"}
	for run := range 6 * *rounds {
		r := rand.New(rand.NewPCG(seed, uint64(run)))
		b := pushBench(t, []Mode{ModePull, ModePush, ModeBoth}[run%3])
		b.opt.MaxDelete = 1
		for step := range 16 {
			for range 3 {
				rel, text := names[r.IntN(len(names))], fmt.Sprint(r.Int())
				switch r.IntN(6) {
				case 0:
					b.src.write(del("/p/" + rel))
				case 1:
					_ = os.Remove(b.path(rel))
				case 2, 3:
					b.src.write(put("/p/"+rel, text))
				default:
					b.write(rel, text)
				}
			}
			excluded := names[r.IntN(len(names))]
			b.opt.Exclude = []string{"/" + excluded}
			file, value := b.treeOrNothing()[excluded], b.src.tree()[excluded]
			m := b.twoWay()
			err := m.Once(t.Context())
			named := slices.ContainsFunc(m.Status().Problems, func(p Problem) bool { return p.Path == "/p/"+excluded })
			if err != nil && !errors.Is(err, ErrIncomplete) || named || m.Status().Pending > 0 ||
				b.files()[excluded] != file || b.src.tree()[excluded] != value {
				t.Fatalf("seed %d, run %d, step %d, %s, without %s: %v\ndirectory %s\nsource %s", seed, run, step, b.opt.Mode, excluded, err,
					show(b.files()), show(b.src.tree()))
			}
		}
	}
}
