package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"syncagent/internal/filter"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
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
	at     site
	board  *board
	ledger *ledger
}

func newPartBench(t *testing.T, o Options) *partBench {
	t.Helper()
	b := &partBench{bench: newBench(t)}
	o.Prefix, o.Dir = "/p", b.dir
	b.at = site{
		o: new(withDefaults(o)), src: b.src, denial: &denial{}, desired: nothingDesired(t), dir: &workdir{}, j: journal.Empty(), todo: newWorklist("/p"),
		state: statedir.Of(fsys.OS{}, statedir.JournalPath(b.state, b.dir)), work: new(stall.Timer), postponed: &postponement{},
	}
	must(t, errors.Join(os.Mkdir(b.dir, 0o700), os.Mkdir(b.state, 0o700)))
	root, err := fsys.OS{}.OpenDir(b.dir)
	must(t, err)
	b.at.dir.attach(&rootdir.Root{Dir: root}, ids{-1, -1}, map[string]plan.Fingerprint{})
	t.Cleanup(func() {
		b.at.dir.closeLive()
		b.at.dir.top.Close()
	})
	b.board = newBoard(b.at.o)
	b.ledger = &ledger{site: b.at, board: b.board}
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
	return &commands{site: b.at, run: run, board: b.board, commandLog: &commandLog{}}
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
		k := &keeper{site: b.at, board: b.board}
		b.write("a", "theirs")
		rest, err := k.keep([]staged{b.stage("a", "temp", "ours")})
		if err != nil || len(rest) != 1 {
			t.Fatalf("%d files may be placed, %v", len(rest), err)
		}
		if replaced {
			must(t, os.Rename(b.path("temp"), b.path("a")))
		}
		k.conclude(true)
		keptIn := b.board.get().Replaced
		kept, _ := os.ReadFile(filepath.Join(b.at.state.NewestReplaced(), "a"))
		if (keptIn != "") != replaced || (string(kept) == "theirs") != replaced {
			t.Errorf("replaced %v: %q is kept in %q", replaced, kept, keptIn)
		}
	}
}

func TestGenerationsGoLiveAndBack(t *testing.T) {
	t.Parallel()
	b := newPartBench(t, Options{Swap: SwapDirectory})
	g := &generations{site: b.at, root: &rootSettings{site: b.at}, ledger: b.ledger, mayTakeBack: func() bool { return true }}
	for n, text := range []string{"first", "second"} {
		onTrial := n == 1
		must(t, g.goLive(plan.Plan{}, []staged{b.stage("a", layout.NextDir+"/a", text)}, onTrial, true))
		if b.read("a") != text || !b.at.dir.isLink("a") {
			t.Fatalf("%q is shown, want %q behind a link", b.read("a"), text)
		}
	}
	must(t, g.rollBackSwap(b.at.j.Summary().Undo))
	if b.read("a") != "first" || len(b.at.j.Summary().Undo) > 0 {
		t.Errorf("after the rollback %q is shown, with %v on trial", b.read("a"), b.at.j.Summary().Undo)
	}
}

func TestCheckerRefusesOrPasses(t *testing.T) {
	t.Parallel()
	for _, passes := range []bool{false, true} {
		b := newPartBench(t, Options{Check: []string{"check"}, CheckInPlace: true})
		c := &checker{
			site: b.at, ledger: b.ledger, commands: b.commands(func() bool { return passes }),
			stepper: step.New(step.Options{Journal: b.at.j, Lookout: (*lookout)(nil)}), board: b.board, lockCheck: &lockCheck{},
		}
		_, err := c.checkPlaced(t.Context(), plan.Plan{Write: []plan.Item{{Path: "a"}}})
		must(t, err)
		refusal, tests := b.at.j.Summary().RefusedPart, b.ledger.takeTested().Tests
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
	stepper := step.New(step.Options{Journal: b.at.j, Gate: step.NewGate(nil), Lookout: (*lookout)(nil)})
	rb := &rollback{
		pruner: &pruner{placer: &placer{}},
		site:   b.at, ledger: b.ledger, commands: run, stepper: stepper,
		loader:   &loader{site: b.at, commands: run, lockCheck: &lockCheck{}, backlog: &backlog{site: b.at, arrivals: &arrivals{}, stepper: stepper}},
		restorer: &restorer{site: b.at, keeper: &keeper{site: b.at}, ledger: b.ledger, placer: &placer{site: b.at, root: &rootSettings{site: b.at}}},
	}
	b.write("a", "good")
	change := []staged{b.stage("a", "temp", "bad")}
	must(t, rb.restorer.backUp(plan.Plan{}, change))
	must(t, os.Rename(b.path("temp"), b.path("a")))
	must(t, b.ledger.record(journal.Record{Staged: fileRecords(change)}, journal.Outcome{}, change))
	must(t, b.at.j.Append(journal.Record{Live: true}))
	must(t, rb.conclude(t.Context()))
	refusal := b.at.j.Summary().RefusedPart
	if !slices.Equal(loaded, []string{"bad", "good"}) || !strings.Contains(refusal.Why, "rolled back") || refusal.Retry {
		t.Errorf("the command saw %q; refusal %+v", loaded, refusal)
	}
}

func TestPublisherWritesLocalChangesTogether(t *testing.T) {
	t.Parallel()
	b := newPartBench(t, Options{Mode: ModePush})
	pub := &publisher{
		site: b.at, sink: b.src, fetcher: &fetcher{}, settler: newSettler(b.at.dir, true, 0, 0), feedback: &feedbacks{},
		conflicts: &conflicts{off: true},
	}
	var p plan.Plan
	for _, path := range []string{"cert", "key"} {
		b.write(path, "new "+path)
		i := plan.Item{Path: path}
		must(t, b.at.dir.observe(&i))
		p.Push = append(p.Push, i)
	}
	must(t, pub.publish(t.Context(), &p))
	cert, _ := b.at.j.Base("cert")
	key, _ := b.at.j.Base("key")
	values := slices.Sorted(maps.Values(b.src.tree()))
	if !slices.Equal(values, []string{"new cert", "new key"}) || cert.Version.IsZero() || cert.Version.Write != key.Version.Write {
		t.Errorf("the source has %q, the journal %v and %v", values, cert.Version, key.Version)
	}
}

func TestDirectoryFailsOnlyWhatIsLeft(t *testing.T) {
	t.Parallel()
	d := &directory{fetcher: &fetcher{site{desired: nothingDesired(t), todo: newWorklist("/p")}}}
	d.Pin("a", plan.Desired{Version: record.Version{HLC: 1}})
	for _, why := range []string{"first", "second"} {
		d.Fail("a", why)
		d.Fail("in place", why)
	}
	if d.Failure("a") != "first" || d.Failure("in place") != "" {
		t.Errorf("reasons %q and %q", d.Failure("a"), d.Failure("in place"))
	}
}

// oneFile is a Composer that makes the same file of any values.
type oneFile struct {
	Composer
	file File
}

func (c oneFile) Compose(context.Context, Values) (File, bool, error) { return c.file, true, nil }

func TestCompositionKeepsTheModeOfTheFileInPlace(t *testing.T) {
	t.Parallel()
	b := newPartBench(t, Options{File: "site.conf"})
	b.write("site.conf", "old")
	must(t, os.Chmod(b.path("site.conf"), 0o755))
	c := composition{b.at, oneFile{file: File{Mode: 0o770, KeepsMode: true}}}
	wanted, ok, err := c.Compose(t.Context(), Values{})
	if !ok || err != nil || wanted.Mode != 0o750 {
		t.Errorf("mode %o, made: %v, %v; want 750, which both the file and the limit allow", wanted.Mode, ok, err)
	}
}
