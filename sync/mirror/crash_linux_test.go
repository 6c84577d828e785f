package mirror

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

var (
	crashImages = flag.Int("mirror.images", 2, "random states of the disk that are tried for each crash")
	crashEvery  = flag.Int64("mirror.every", 8, "operations from one crash to the next; 1: a crash at each of them")
)

// crashCase is a mirror that has agreed with its source, and something new that it has to do.
type crashCase struct {
	name   string
	dir    string // of the mirror, on the simulated disk
	opt    func(*Options)
	src    []op // before
	local  map[string]string
	news   []op
	edits  map[string]string // files that somebody wrote on this host
	gone   []string          // and removed
	stays  bool              // the change goes back, or never goes live
	shows  bool              // after it was live for a moment
	writes bool              // the mirror writes into the source
	lost   bool              // the journal was
	many   bool              // the news share one sync of the file system
	apart  bool              // the state is on another mount
	noView bool              // the host cannot show staged files to the check
}

var crashCases = []crashCase{
	{name: "pull"},
	{name: "checked", opt: func(o *Options) { o.Check, o.Trial = shell("true"), shell("true") }},
	{name: "refused", opt: func(o *Options) { o.Check = shell(refusesChanges) }, stays: true},
	{name: "refused like the live files", opt: func(o *Options) { o.Check = shell("false") }, stays: true, shows: true},
	{name: "rolled back", opt: func(o *Options) { o.Trial = shell("false") }, stays: true, shows: true},
	{name: "both rolled back", opt: func(o *Options) { o.Mode, o.Trial = ModeBoth, shell("false") }, stays: true, shows: true},
	{name: "swap", opt: func(o *Options) { o.Swap = SwapDirectory }},
	{name: "swap rolled back", opt: func(o *Options) { o.Swap, o.Trial = SwapDirectory, shell("false") }, stays: true, shows: true},
	{
		name: "both rolled back across mounts", opt: func(o *Options) { o.Mode, o.Trial = ModeBoth, shell("false") },
		stays: true, shows: true, apart: true,
	},
	{
		name: "swap rolled back across mounts", opt: func(o *Options) { o.Swap, o.Trial = SwapDirectory, shell("false") },
		stays: true, shows: true, apart: true,
	},
	{name: "refused without a view", opt: func(o *Options) { o.Check = shell("false") }, stays: true, shows: true, noView: true},
	{
		name: "swap refused without a view across mounts", opt: func(o *Options) { o.Swap, o.Check = SwapDirectory, shell("false") },
		stays: true, shows: true, apart: true, noView: true,
	},
	{name: "journal lost", news: newsAfterLoss, lost: true},
	{name: "journal lost, swap", opt: func(o *Options) { o.Swap = SwapDirectory }, news: newsAfterLoss, lost: true},
	{name: "journal lost, both", opt: func(o *Options) { o.Mode = ModeBoth }, news: newsAfterLoss, lost: true},
	{name: "many", news: manyOps(64), many: true},
	{name: "confirmed", opt: func(o *Options) { o.MaxDelete = 0.01 }, src: manyOps(30), news: manyGone(30)},
	{
		name: "push", opt: func(o *Options) { o.Mode = ModePush }, src: []op{}, news: []op{}, writes: true,
		local: map[string]string{"a": "1", "d/b": "2", "d/c": "3"},
		edits: map[string]string{"a": "one", "e/f": "new"}, gone: []string{"d/b"},
	},
	{
		name: "both", opt: func(o *Options) { o.Mode = ModeBoth }, writes: true,
		edits: map[string]string{"mine": "local", "d/c": "edited"}, gone: []string{"d/b"},
	},
}

var newsAfterLoss = []op{put("/p/a", "one"), put("/p/n/e/w", "new"), del("/p/d/c"), del("/p/idle/i")}

func manyOps(n int) (ops []op) {
	for i := range n {
		ops = append(ops, put(fmt.Sprintf("/p/m%d/f%d", i%3, i), fmt.Sprint(i)))
	}
	return ops
}

func manyGone(n int) (ops []op) {
	for i := range n {
		ops = append(ops, del(fmt.Sprintf("/p/m%d/f%d", i%3, i)))
	}
	return append(ops, put("/p/last", "1"))
}

// One write that changes, adds and removes files, and turns a file into a directory and a directory into a file.
func (c *crashCase) fill() {
	if c.src == nil {
		c.src = []op{
			put("/p/a", "1"), putMode("/p/d/b", "2", 0o600), put("/p/d/c", "3"), put("/p/flip", "4"), put("/p/x/y/z", "5"), put("/p/idle/i", "6"),
		}
	}
	if c.news == nil {
		c.news = []op{
			put("/p/a", "one"), put("/p/n/e/w", "new"), put("/p/flip/flop", "dir now"), del("/p/flip"), del("/p/x/y/z"), put("/p/x", "file now"), del("/p/idle/i"),
		}
	}
}

func (c *crashCase) source() *fakeSource {
	s := newFakeSource()
	if len(c.src) > 0 {
		s.write(c.src...)
	}
	return s
}

// mirror returns one of the case on a disk.
func (c *crashCase) mirror(t *testing.T, src *fakeSource, d *crashDisk) *Mirror {
	t.Helper()
	o := Options{
		Prefix: "/p", Dir: c.dir, StateDir: "/m/state", Log: slog.New(slog.DiscardHandler), MaxDelete: 1,
		Triggers: trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Args: []string{"true"}, Timeout: time.Minute}}}),
	}
	if c.opt != nil {
		c.opt(&o)
	}
	m, err := New(src, o)
	if err != nil {
		t.Fatal(err)
	}
	// A check's directory is on the real disk, and is named after the journal. Tests that run side by side must not share it.
	m.journalPath = fmt.Sprintf("/m/state/out-%d-%x.journal", os.Getpid(), crc32.ChecksumIEEE([]byte(t.Name())))
	d.apart = c.apart || stateIsApart()
	m.disk, m.settle, m.grace, m.run = d, 0, 0, trueOrFalse
	if c.noView {
		withoutSandbox(m)
	}
	return m
}

// refusesChanges is a check that passes only with the live files.
const refusesChanges = "test $SYNCAGENT_CHANGED = 0"

// trueOrFalse does what the commands of the cases do, without a process for each of some thousand crashes.
func trueOrFalse(_ context.Context, c trigger.Command, _ []byte, env []string) trigger.Result {
	if slices.Equal(c.Args, shell("false")) || (slices.Equal(c.Args, shell(refusesChanges)) && !slices.Contains(env, "SYNCAGENT_CHANGED=0")) {
		return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
	}
	return trigger.Result{}
}

// once mirrors, confirms what is held, and leaves the triggers their marks.
func once(m *Mirror) (due map[string]journal.Mark, err error) {
	j, err := journal.Open(m.disk, m.journalPath, m.o.Log)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, j.Close()) }()
	err = m.once(context.Background(), j)
	if (errors.Is(err, ErrHeld) || errors.Is(err, ErrRetained)) && !errors.Is(err, errPower) {
		m.Confirm(HoldRemovals)
		err = m.once(context.Background(), j)
	}
	return j.Due()["t"], err
}

// begin returns a durable disk on which the mirror has agreed with its source, and with what is new on this host.
func (c *crashCase) begin(t *testing.T) *crashDisk {
	t.Helper()
	d := newCrashDisk()
	if err := errors.Join(d.MkdirAll(c.dir, 0o755), d.put(c.dir, c.local)); err != nil {
		t.Fatal(err)
	}
	src := c.source()
	m := c.mirror(t, src, d)
	if c.stays {
		m.o.Check, m.o.Trial = nil, nil
	}
	if err := m.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := d.put(c.dir, c.edits); err != nil {
		t.Fatal(err)
	}
	for _, p := range c.gone {
		up, err := d.OpenDir(c.dir + "/" + layout.Parent(p))
		err = errors.Join(err, up.Remove(layout.Name(p)))
		if err != nil {
			t.Fatal(err)
		}
	}
	if c.lost {
		up, err := d.OpenDir("/m")
		err = errors.Join(err, up.RemoveAll("state"), up.Sync())
		if err != nil {
			t.Fatal(err)
		}
	}
	return d.after(nothingIsLost)
}

// agreed returns a source as it is after what begin did, and what is new.
func (c *crashCase) agreed(t *testing.T) *fakeSource {
	src := c.source()
	if c.writes { // the versions of what was pushed have to be the same each time
		if _, err := once(c.mirror(t, src, c.localDisk(t))); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.news) > 0 {
		src.write(c.news...)
	}
	return src
}

func (c *crashCase) localDisk(t *testing.T) *crashDisk {
	d := newCrashDisk()
	if err := errors.Join(d.MkdirAll(c.dir, 0o755), d.put(c.dir, c.local)); err != nil {
		t.Fatal(err)
	}
	return d
}

// put writes files, durably.
func (d *crashDisk) put(dir string, files map[string]string) error {
	for p, text := range files {
		if err := d.MkdirAll(dir+"/"+layout.Parent(p), 0o755); err != nil {
			return err
		}
		up, err := d.OpenDir(dir + "/" + layout.Parent(p))
		if err != nil {
			return err
		}
		f, err := up.Open(layout.Name(p), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
		if err != nil {
			return err
		}
		if _, err := f.Write([]byte(text)); err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), up.Sync()); err != nil {
			return err
		}
	}
	return nil
}

// seen returns the files as programs see them, each with its mode; what is the mirror's own is left out.
func (d *crashDisk) seen(dir string) map[string]string {
	got := map[string]string{}
	var look func(n *node, at string)
	look = func(n *node, at string) {
		for name, to := range n.names {
			if strings.HasPrefix(name, layout.OwnPrefix) {
				continue
			}
			p := strings.TrimPrefix(at+"/"+name, "/")
			if to.kind == fs.ModeSymlink {
				to = d.follow(dir, to.target)
				if to == nil {
					continue
				}
			}
			if to.IsDir() {
				look(to, p)
			} else {
				got[p] = fmt.Sprintf("%s %o", to.data, to.mode)
			}
		}
	}
	if top, err := d.find(dir); err == nil {
		look(top, "")
	}
	return got
}

// follow resolves one of the mirror's links.
func (d *crashDisk) follow(dir, target string) *node {
	first, rest, _ := strings.Cut(target, "/")
	version, err := d.find(dir + "/" + first)
	if err != nil || version.kind != fs.ModeSymlink {
		return nil
	}
	n, err := d.find(dir + "/" + version.target + "/" + rest)
	if err != nil {
		return nil
	}
	return n
}

// leftovers returns what is in the root and no file, directory or marker.
func (d *crashDisk) leftovers(dir string) (left []string) {
	top, err := d.find(dir)
	if err != nil {
		return nil
	}
	for name := range top.names {
		if strings.HasPrefix(name, layout.OwnPrefix) && name != layout.Marker && name != layout.LiveLink && !layout.IsGeneration(name) {
			left = append(left, name)
		}
	}
	return left
}

func TestG8_G9_CrashAtEveryOperation(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, c := range crashCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.dir = t.TempDir() // without a real directory of this name, a check gets no view
			c.fill()
			c.run(t)
		})
	}
}

func (c *crashCase) run(t *testing.T) {
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	start := c.begin(t)
	before, tried := start.seen(c.dir), start.seen(c.dir)
	whole := start.after(nothingIsLost)
	m := c.mirror(t, c.agreed(t), whole)
	if _, err := once(m); err != nil && !c.stays {
		t.Fatal(err)
	}
	if c.many && whole.volumeSyncs == 0 {
		t.Fatal("each file was synced alone")
	}
	if c.stays && c.shows {
		tried = c.tried(t, start)
	}
	if c.lost {
		tried = c.unconfirmed(t, start)
	}
	operations, after := whole.ops.Load(), whole.seen(c.dir)
	if c.stays && !maps.Equal(before, after) {
		t.Fatalf("it does not go back: %s, before %s", show(after), show(before))
	}
	losses := map[string]loss{"nothing": nothingIsLost, "all": allIsLost}
	for n := range *crashImages {
		losses[fmt.Sprint("random ", n)] = random(r)
	}
	for at := 1 + r.Int64N(min(*crashEvery, operations)); at <= operations; at += *crashEvery {
		d := start.after(nothingIsLost)
		d.stopAt = at
		src := c.agreed(t)
		_, err := once(c.mirror(t, src, d))
		for _, what := range slices.Sorted(maps.Keys(losses)) {
			image := d.after(losses[what])
			fault := c.check(t, src, image, []map[string]string{before, after, tried}, r)
			if fault != nil {
				t.Fatalf("seed %d, power fails at operation %d of %d (%v), unsynced is lost: %s: %v", seed, at, operations, err, what, fault)
			}
		}
	}
	t.Logf("%d operations, a crash at one in %d, %d states of the disk each", operations, *crashEvery, len(losses))
}

// check looks at a disk after a crash, and at what the next start makes of it, which may crash as well.
func (c *crashCase) check(t *testing.T, src *fakeSource, d *crashDisk, states []map[string]string, r *rand.Rand) error {
	before, after := states[0], states[1]
	wanted := src.tree()
	src = src.clone()
	swapped := len(d.generations(c.dir)) > 0
	if err := onlyWhole(d.seen(c.dir), states, swapped); err != nil {
		return fmt.Errorf("after the crash: %w", err)
	}
	if !c.stays && !c.writes {
		if err := c.takenBack(t, src.clone(), d.after(nothingIsLost)); err != nil {
			return fmt.Errorf("the source took the news back before the next start: %w", err)
		}
	}
	if r.IntN(4) == 0 {
		d.stopAt = 1 + r.Int64N(40)
		if _, err := once(c.mirror(t, src, d)); err == nil {
			d.stopAt = 0 // it got through
		}
		d = d.after(random(r))
		if err := onlyWhole(d.seen(c.dir), states, swapped); err != nil {
			return fmt.Errorf("after the second crash: %w", err)
		}
	}
	due, err := once(c.mirror(t, src, d))
	if err != nil && (!c.stays || !errors.Is(err, ErrIncomplete)) {
		return err
	}
	if got := d.seen(c.dir); !maps.Equal(got, after) {
		return fmt.Errorf("the next run makes it %s, want %s", show(got), show(after))
	}
	if left := d.leftovers(c.dir); len(left) > 0 {
		return fmt.Errorf("left over: %q", left)
	}
	if got := src.tree(); !c.writes && !maps.Equal(got, wanted) {
		return fmt.Errorf("nobody edited a file, and the source is %s, want %s", show(got), show(wanted))
	}
	if c.writes {
		for p, text := range src.tree() {
			if after[p] != text+" 644" {
				return fmt.Errorf("the source has %q at %s, the directory %q", text, p, after[p])
			}
		}
	}
	for p := range differing(before, after) {
		if _, ok := due[p]; !ok && !c.writes {
			return fmt.Errorf("no trigger is due for %s", p)
		}
	}
	return nil
}

// takenBack looks at what the next start makes of a disk when nothing of the news is wanted any more: what the mirror put
// there goes.
func (c *crashCase) takenBack(t *testing.T, src *fakeSource, d *crashDisk) error {
	for _, o := range c.news {
		src.write(del(o.path))
	}
	if _, err := once(c.mirror(t, src, d)); err != nil {
		return err
	}
	got := d.seen(c.dir)
	for p, text := range got {
		got[p] = text[:strings.LastIndex(text, " ")] // without the mode
	}
	if want := src.tree(); !maps.Equal(got, want) {
		return fmt.Errorf("the next run makes it %s, want %s", show(got), show(want))
	}
	return nil
}

// onlyWhole makes sure that each file is as in one of the states; with together, that all are of the same.
func onlyWhole(got map[string]string, states []map[string]string, together bool) error {
	for p, text := range got {
		if !slices.ContainsFunc(states, func(s map[string]string) bool { return s[p] == text }) {
			return fmt.Errorf("%s is %q, which it never was", p, text)
		}
	}
	if together && !slices.ContainsFunc(states, func(s map[string]string) bool { return maps.Equal(s, got) }) {
		return fmt.Errorf("a mix is seen: %s", show(got))
	}
	return nil
}

// tried returns what is seen between the change and its way back.
func (c *crashCase) tried(t *testing.T, start *crashDisk) map[string]string {
	d := start.after(nothingIsLost)
	m := c.mirror(t, c.agreed(t), d)
	m.o.Check, m.o.Trial = nil, nil
	if _, err := once(m); err != nil {
		t.Fatal(err)
	}
	return d.seen(c.dir)
}

// unconfirmed returns what is seen as long as nobody agrees to removals.
func (c *crashCase) unconfirmed(t *testing.T, start *crashDisk) map[string]string {
	d := start.after(nothingIsLost)
	if err := c.mirror(t, c.agreed(t), d).Once(t.Context()); !errors.Is(err, ErrRetained) {
		t.Fatal(err)
	}
	return d.seen(c.dir)
}

// clone returns a source in the same state, for one that has not been watched.
func (s *fakeSource) clone() *fakeSource {
	c := newFakeSource()
	c.files, c.log, c.hlc, c.history = maps.Clone(s.files), slices.Clone(s.log), s.hlc, maps.Clone(s.history)
	return c
}

func (d *crashDisk) generations(dir string) (all []string) {
	if top, err := d.find(dir); err == nil {
		for name := range top.names {
			if layout.IsGeneration(name) {
				all = append(all, name)
			}
		}
	}
	return all
}

func differing(a, b map[string]string) map[string]struct{} {
	diff := map[string]struct{}{}
	for p := range a {
		if a[p] != b[p] {
			diff[p] = struct{}{}
		}
	}
	for p := range b {
		if a[p] != b[p] {
			diff[p] = struct{}{}
		}
	}
	return diff
}

func TestSwapRollsBackAcrossMounts(t *testing.T) {
	t.Parallel()
	c := crashCase{dir: "/m/out", opt: func(o *Options) { o.Swap, o.Trial = SwapDirectory, shell("false") }, stays: true, apart: true}
	c.fill()
	d := c.begin(t)
	live := func() string {
		root, err := d.find("/m/out")
		must(t, err)
		return root.names[layout.LiveLink].target
	}
	good := live()
	if _, err := once(c.mirror(t, c.agreed(t), d)); !errors.Is(err, ErrIncomplete) || live() != good {
		t.Errorf("%s is live, want %s: %v", live(), good, err)
	}
}
