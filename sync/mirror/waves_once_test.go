package mirror

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
)

// onceBench runs Once with waves, beside hosts that a test describes.
type onceBench struct {
	*bench
	differs  map[string]record.Version // what the others run; nil: none answers
	unsure   error
	warnings []string
}

func newOnceBench(t *testing.T) *onceBench {
	b := &onceBench{bench: newBench(t), differs: map[string]record.Version{}}
	b.opt.Waves, b.src.keepsDeleted = []string{"1", "all"}, true
	b.opt.Running = func(context.Context) (map[string]record.Version, bool, error) {
		return b.differs, b.differs != nil, b.unsure
	}
	b.opt.WarnOnce = func(warning string) { b.warnings = append(b.warnings, warning) }
	return b
}

// shown returns the versions that the source shows at some paths; zero for no value.
func (b *onceBench) shown(paths ...string) map[string]record.Version {
	all, versions := map[string]record.Version{}, map[string]record.Version{}
	if _, err := b.src.List(b.t.Context(), "/p", func(f File) error { all[f.Path] = f.Version; return nil }); err != nil {
		b.t.Fatal(err)
	}
	for _, path := range paths {
		versions[path] = all[path]
	}
	return versions
}

// gives runs Once, which must succeed with these files, and with a warning that has this text, or without one.
func (b *onceBench) gives(files, warning string) {
	b.t.Helper()
	b.warnings = nil
	b.mustOnce()
	said := strings.Join(b.warnings, "\n")
	if got := stateOf(b.dir); got != files || !strings.Contains(said, warning) || (said == "") != (warning == "") {
		b.t.Fatalf("the files are %q, with the warning %q; want %q and %q", got, said, files, warning)
	}
}

func TestG14_OnceTakesWhatOthersHavePassed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"new", "filled", "lost", "swapped"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newOnceBench(t)
			if name == "swapped" {
				b.opt.Swap = SwapDirectory
			}
			b.src.write(put("/p/site", "1"))
			if name != "new" {
				b.gives("site=1", "")
			}
			if name == "lost" {
				if err := os.RemoveAll(b.dir); err != nil {
					t.Fatal(err)
				}
			}
			b.src.write(put("/p/site", "2"), put("/p/logo", "2"))
			b.differs = b.shown("/p/site", "/p/logo", "/p/new")
			b.src.write(put("/p/site", "bad"), del("/p/logo"), put("/p/new", "bad"))
			b.gives("logo=2 site=2", `["/p/logo" "/p/new" "/p/site"]`)
			if steps, _, err := b.mirror().Preview(t.Context()); err != nil || len(steps) > 0 {
				t.Errorf("the preview has %v, %v", steps, err)
			}

			// A mirror that keeps running finds the rest as a change.
			m := b.mirror()
			stop := b.start(m)
			eventually(t, "the change waits", func() bool { return len(m.Snapshot().Waiting()) == 3 })
			stop()
			clear(b.differs)
			b.gives("new=bad site=bad", "")
		})
	}
}

// Until the others have heard of a write, they seem to run it.
func TestG14_OnceLeavesOutAValueThatWasJustWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newOnceBench(t)
		b.src.clock = true
		b.src.write(put("/p/site", "1"))
		good := b.shown("/p/site")
		b.src.write(put("/p/site", "bad"))
		heard := time.Now().Add(time.Second)
		b.opt.Running = func(context.Context) (map[string]record.Version, bool, error) {
			if time.Now().Before(heard) {
				return nil, true, nil
			}
			return good, true, nil
		}
		b.gives("site=1", "/p/site")
	})
}

func TestG14_OnceNeverGoesBehindItsOwnFiles(t *testing.T) {
	t.Parallel()
	b := newOnceBench(t)
	b.src.write(put("/p/site", "1"), put("/p/logo", "1"))
	old := b.shown("/p/site", "/p/logo", "/p/new")
	b.src.write(put("/p/site", "2"), del("/p/logo"), put("/p/new", "2"))
	b.gives("new=2 site=2", "")
	b.differs = old
	b.gives("new=2 site=2", "")
	b.src.write(put("/p/site", "bad"))
	b.gives("new=2 site=2", `["/p/site"]`)
}

// The source has neither name of the file, and the directory must end up with one of them.
func TestG14_OnceLeavesOutAStoppedDeleteAfterARename(t *testing.T) {
	t.Parallel()
	for _, missedBy := range []string{"the directory", "the others"} {
		t.Run(missedBy, func(t *testing.T) {
			t.Parallel()
			b := newOnceBench(t)
			b.src.write(put("/p/site", "1"), put("/p/old", "1"))
			b.gives("old=1 site=1", "")
			others := b.shown("/p/old")
			b.src.write(del("/p/old"), put("/p/new", "2"))
			if missedBy == "the others" {
				b.gives("new=2 site=1", "")
			} else {
				others = b.shown("/p/new")
			}
			b.src.write(del("/p/new"))
			b.differs = others
			b.gives("new=2 site=1", "/p/new")
		})
	}
}

func TestG14_OnceKeepsItsFilesIfNobodyAnswersAfterAStop(t *testing.T) {
	t.Parallel()
	b := newOnceBench(t)
	b.src.write(put("/p/site", "1"))
	b.unsure = errors.New("web1 stopped a change")
	if err := b.once(); !errors.Is(err, ErrNoGoodFiles) || stateOf(b.dir) != "" {
		t.Fatalf("without files: %v, and %q", err, stateOf(b.dir))
	}
	b.unsure = nil
	b.gives("site=1", "")

	b.unsure = errors.New("web1 stopped a change")
	b.src.write(put("/p/site", "bad"), put("/p/new", "bad"))
	b.gives("site=1", "web1 stopped")
	b.write("site", "edited")
	b.gives("site=1", "web1 stopped")
	if err := os.RemoveAll(b.dir); err != nil {
		t.Fatal(err)
	}
	b.gives("site=1", "web1 stopped")

	b.src.mu.Lock()
	clear(b.src.past)
	b.src.mu.Unlock()
	b.gives("site=1", "web1 stopped")
}

func TestOnceTakesTheNewestValuesIfNoHostHasItsWaves(t *testing.T) {
	t.Parallel()
	b := newOnceBench(t)
	b.differs = nil
	b.src.write(put("/p/site", "1"))
	b.gives("site=1", "newest values")
	b.src.write(put("/p/site", "2"))
	b.gives("site=2", "newest values")
}

func TestOnceWithoutWavesAsksNobody(t *testing.T) {
	t.Parallel()
	b := newOnceBench(t)
	b.opt.Waves, b.unsure = nil, errors.New("web1 stopped a change")
	b.src.write(put("/p/site", "1"))
	b.gives("site=1", "")
}

// Otherwise the canary would load the refused files again after each run.
func TestG14_OnceLeavesARefusalThatItDoesNotRetry(t *testing.T) {
	t.Parallel()
	b := newOnceBench(t)
	b.opt.Trial = []string{"sh", "-c", "! grep -q bad " + b.path("site") + " || test -e " + b.dir + ".allowed"}
	b.src.write(put("/p/site", "1"))
	b.gives("site=1", "")
	good := b.shown("/p/site")
	b.src.write(put("/p/site", "bad"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Fatal(err)
	}
	b.differs = good
	b.gives("site=1", "/p/site")
	b.differs, b.unsure = nil, errors.New("web1 stopped a change")
	b.gives("site=1", "web1 stopped")
	m := b.mirror()
	stop := b.start(m)
	eventually(t, "it is still refused", func() bool { return len(m.Snapshot().Refused()) == 1 })
	stop()

	if err := os.WriteFile(b.dir+".allowed", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.differs, b.unsure = map[string]record.Version{}, nil
	b.gives("site=bad", "")
}

func TestOncePublishesEditsBesideAChangeThatItLeavesOut(t *testing.T) {
	t.Parallel()
	b := newOnceBench(t)
	b.opt.Mode = ModeBoth
	b.src.write(put("/p/site", "1"), put("/p/logo", "1"))
	b.gives("logo=1 site=1", "")
	b.differs = b.shown("/p/site")
	b.src.write(put("/p/site", "bad"))
	b.write("logo", "edited")
	b.gives("logo=edited site=1", "/p/site")
	b.write("site", "edited")
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "the waves have not passed") {
		t.Errorf("an edit of the file that is left out: %v", err)
	}
	b.expectSource(map[string]string{"logo": "edited", "site": "bad"})
}
