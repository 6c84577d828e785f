package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"syncagent/crdtstore/record"
	"syncagent/internal/filter"
	"syncagent/internal/progress"
	"syncagent/internal/stall"
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// The tests of this file run parts without a session, and without a Mirror.

// partBench has the parts that most others need, on an empty directory.
type partBench struct {
	*bench
	o        *Options
	j        *journal.Journal
	work     *workdir
	todo     *worklist
	ledger   *ledger
	stateDir statedir.State
}

func newPartBench(t *testing.T, o Options) *partBench {
	t.Helper()
	b := &partBench{bench: newBench(t), j: journal.Empty(), work: &workdir{}, todo: newWorklist("/p")}
	o.Prefix, o.Dir = "/p", b.dir
	b.o = new(withDefaults(o))
	must(t, errors.Join(os.Mkdir(b.dir, 0o700), os.Mkdir(b.state, 0o700)))
	root, err := fsys.OS{}.OpenDir(b.dir)
	must(t, err)
	b.work.attach(&rootdir.Root{Dir: root}, ids{-1, -1}, map[string]plan.Fingerprint{})
	t.Cleanup(func() {
		b.work.closeLive()
		b.work.top.Close()
	})
	b.ledger = &ledger{o: b.o, j: b.j, dir: b.work, todo: b.todo}
	b.stateDir = statedir.Of(fsys.OS{}, statedir.JournalPath(b.state, b.dir))
	return b
}

func nothingDesired(t *testing.T) *desired.State {
	t.Helper()
	all, err := filter.New(nil, nil, "/p", "/out")
	must(t, err)
	return desired.New("/p", all)
}

// stage writes a file under a temporary name.
func (b *partBench) stage(path, temp, text string) staged {
	b.write(temp, text)
	base := plan.Base{Hash: sha256.Sum256([]byte(text)), Size: int64(len(text)), Version: b.src.write(put("/p/"+path, text))}
	return staged{item: plan.Item{Path: path}, temp: temp, base: base}
}

func (b *partBench) read(path string) string {
	text, _ := os.ReadFile(b.path(path))
	return string(text)
}

// commands returns commands that succeed if passes says so.
func (b *partBench) commands(passes func() bool) *commands {
	run := func(context.Context, trigger.Command, []byte, []string) trigger.Result {
		if passes() {
			return trigger.Result{}
		}
		return trigger.Result{Exit: 1, Err: errors.New("exit status 1"), Output: []byte("line 1 is wrong")}
	}
	return &commands{o: b.o, run: run, work: new(stall.Timer), filled: new(atomic.Bool), log: &commandLog{}}
}

// TestNoPartPointsToTheSession follows the types of all fields of a session, except the one for its Mirror.
func TestNoPartPointsToTheSession(t *testing.T) {
	t.Parallel()
	owners := []reflect.Type{reflect.TypeFor[session](), reflect.TypeFor[Mirror](), reflect.TypeFor[runState](), reflect.TypeFor[shared]()}
	seen := map[reflect.Type]bool{}
	var follow func(path string, typ reflect.Type)
	follow = func(path string, typ reflect.Type) {
		if slices.Contains(owners, typ) {
			t.Errorf("%s leads back to %s", path, typ)
			return
		}
		if seen[typ] {
			return
		}
		seen[typ] = true
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map, reflect.Chan:
			follow(path, typ.Elem())
		case reflect.Struct:
			for field := range typ.Fields() {
				follow(path+"."+field.Name, field.Type)
			}
		default:
		}
	}
	for field := range reflect.TypeFor[session]().Fields() {
		if field.Name != "m" {
			follow(field.Name, field.Type)
		}
	}
	follow("directory", reflect.TypeFor[directory]()) // these are behind interfaces
	follow("composition", reflect.TypeFor[composition]())
}

func TestOwnershipKeepsTheLastKnownNumbers(t *testing.T) {
	t.Parallel()
	var failure error
	var last atomic.Pointer[ids]
	user := 7
	own := newOwnership(&Options{Owner: "app"}, func(string, string) (ids, error) { return ids{user, -1}, failure }, &last)
	user, failure = -1, errors.New("no such user")
	if err := own.check(); err != nil || own.lookUpError() == nil {
		t.Errorf("while the name is unknown: %v, look-up: %v", err, own.lookUpError())
	}
	user, failure = 8, nil
	if err := own.check(); !errors.Is(err, errStartAgain) || last.Load().user != 8 {
		t.Errorf("with another number: %v, last %v", err, last.Load())
	}
}

func TestKeeperKeepsOnlyWhatWasReplaced(t *testing.T) {
	t.Parallel()
	for _, replaced := range []bool{false, true} {
		b := newPartBench(t, Options{})
		k := &keeper{o: b.o, j: b.j, dir: b.work, todo: b.todo, state: b.stateDir}
		b.write("a", "theirs")
		rest, err := k.keep([]staged{b.stage("a", "temp", "ours")})
		if err != nil || len(rest) != 1 {
			t.Fatalf("%d files may be placed, %v", len(rest), err)
		}
		if replaced {
			must(t, os.Rename(b.path("temp"), b.path("a")))
		}
		keptIn := k.conclude(true)
		kept, _ := os.ReadFile(filepath.Join(b.stateDir.NewestReplaced(), "a"))
		if (keptIn != "") != replaced || (string(kept) == "theirs") != replaced {
			t.Errorf("replaced %v: %q is kept in %q", replaced, kept, keptIn)
		}
	}
}

func TestGenerationsGoLiveAndBack(t *testing.T) {
	t.Parallel()
	b := newPartBench(t, Options{Swap: SwapDirectory})
	g := &generations{o: b.o, j: b.j, dir: b.work, todo: b.todo, ledger: b.ledger, state: b.stateDir, mayTakeBack: func() bool { return true }}
	for n, text := range []string{"first", "second"} {
		onTrial := n == 1
		must(t, g.goLive(plan.Plan{}, []staged{b.stage("a", layout.NextDir+"/a", text)}, onTrial, true))
		if b.read("a") != text || !b.work.isLink("a") {
			t.Fatalf("%q is shown, want %q behind a link", b.read("a"), text)
		}
	}
	must(t, g.rollBackSwap(b.j.Summary().Undo))
	if b.read("a") != "first" || len(b.j.Summary().Undo) > 0 {
		t.Errorf("after the rollback %q is shown, with %v on trial", b.read("a"), b.j.Summary().Undo)
	}
}

func TestCheckerRefusesOrPasses(t *testing.T) {
	t.Parallel()
	for _, passes := range []bool{false, true} {
		b := newPartBench(t, Options{Check: []string{"check"}, CheckInPlace: true})
		c := &checker{
			o: b.o, j: b.j, ledger: b.ledger, commands: b.commands(func() bool { return passes }),
			stepper: step.New(step.Options{Journal: b.j}), showBlind: func(*journal.Journal) {},
		}
		must(t, c.checkPlaced(t.Context(), plan.Plan{Write: []plan.Item{{Path: "a"}}}))
		refusal, tests := b.j.Summary().RefusedPart, b.ledger.takeTested().Tests
		if (refusal.Kind == progress.FailureCheck) == passes || tests.Has(progress.TestCheck) != passes {
			t.Errorf("the check passes: %v; refusal %+v, tests %v", passes, refusal, tests)
		}
	}
}

func TestRollbackRestoresAndLoadsTheOldFiles(t *testing.T) {
	t.Parallel()
	b := newPartBench(t, Options{Trial: []string{"reload"}})
	var loaded []string
	run := b.commands(func() bool {
		loaded = append(loaded, b.read("a"))
		return b.read("a") == "good"
	})
	rb := &rollback{
		o: b.o, j: b.j, dir: b.work, todo: b.todo, ledger: b.ledger, commands: run, stepper: step.New(step.Options{Journal: b.j}),
		loader:   &loader{o: b.o, j: b.j, commands: run},
		restorer: &restorer{o: b.o, j: b.j, dir: b.work, todo: b.todo, ledger: b.ledger, mover: &mover{o: b.o, j: b.j, dir: b.work}, state: b.stateDir},
	}
	b.write("a", "good")
	change := []staged{b.stage("a", "temp", "bad")}
	must(t, rb.restorer.backUp(plan.Plan{}, change))
	must(t, os.Rename(b.path("temp"), b.path("a")))
	must(t, b.ledger.record(journal.Record{Staged: fileRecords(change)}, journal.Outcome{}, change))
	must(t, b.j.Append(journal.Record{Live: true}))
	must(t, rb.conclude(t.Context()))
	refusal := b.j.Summary().RefusedPart
	if !slices.Equal(loaded, []string{"bad", "good"}) || !strings.Contains(refusal.Why, "rolled back") || refusal.Retry {
		t.Errorf("the command saw %q; refusal %+v", loaded, refusal)
	}
}

func TestPublisherWritesLocalChangesTogether(t *testing.T) {
	t.Parallel()
	b := newPartBench(t, Options{Mode: ModePush})
	pub := &publisher{
		o: b.o, src: b.src, sink: b.src, j: b.j, dir: b.work, todo: b.todo, desired: nothingDesired(t),
		fetcher: &fetcher{}, settler: newSettler(b.work, true, 0, 0), feedback: &feedbacks{},
	}
	var p plan.Plan
	for _, path := range []string{"cert", "key"} {
		b.write(path, "new "+path)
		i := plan.Item{Path: path}
		must(t, b.work.observe(&i))
		p.Push = append(p.Push, i)
	}
	must(t, pub.publish(t.Context(), &p))
	cert, _ := b.j.Base("cert")
	key, _ := b.j.Base("key")
	values := slices.Sorted(maps.Values(b.src.tree()))
	if !slices.Equal(values, []string{"new cert", "new key"}) || cert.Version.IsZero() || cert.Version.Write != key.Version.Write {
		t.Errorf("the source has %q, the journal %v and %v", values, cert.Version, key.Version)
	}
}

func TestDirectoryFailsOnlyWhatIsLeft(t *testing.T) {
	t.Parallel()
	d := &directory{desired: nothingDesired(t), todo: newWorklist("/p")}
	d.Pin("a", plan.Desired{Version: record.Version{HLC: 1}})
	for _, why := range []string{"first", "second"} {
		d.Fail("a", why)
		d.Fail("in place", why)
	}
	if d.Failure("a") != "first" || d.Failure("in place") != "" {
		t.Errorf("reasons %q and %q", d.Failure("a"), d.Failure("in place"))
	}
}
