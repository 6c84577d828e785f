package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

// allOrNothing reports whether a pass must stage every file before it makes any visible. Check, rollback and swap need this.
func (m *Mirror) allOrNothing() bool { return len(m.o.Check)+len(m.o.Trial) > 0 || m.swaps() }

// applyAllOrNothing carries out the plan as one change. Nothing of it is visible before everything is staged and checked.
func (s *session) applyAllOrNothing(ctx context.Context, p plan.Plan) error {
	var err error
	if s.m.swaps() {
		err = s.generations.links(func(string) bool { return false })
	} else {
		err = s.removeIdleDirs(p.Unmanaged) // empty directories that a crash left would be in the way
	}
	if err != nil {
		return err
	}
	if len(p.Write)+len(p.RemoveFirst)+len(p.Remove) == 0 {
		return s.removeFiles(nil, p.Forget)
	}
	if err := s.top.ClearDir(layout.NextDir); err != nil {
		return err
	}
	defer s.clearNext()
	p.Write, err = s.writable(p)
	if err != nil {
		return err
	}
	outdated := s.outdated
	files, err := s.stageAll(ctx, p.Write)
	if err != nil {
		return err
	}
	if s.outdated > outdated {
		return nil // all or nothing: the watch is about to report what is gone
	}
	if rest, dropped := s.withoutFailedWrites(p); dropped {
		return s.applyAllOrNothing(ctx, rest)
	}
	if !slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" }) && len(p.RemoveFirst)+len(p.Remove) == 0 {
		return s.replace(p, files) // nothing that anybody could see changes
	}
	if err := s.completeNext(p, files); err != nil {
		return fmt.Errorf("stage unchanged files: %w", err)
	}
	if err := s.check(ctx, p, files); err != nil || s.stepper.Refused != "" {
		return err
	}
	if err := s.rollback.oweIfForced(p, files); err != nil {
		return err
	}
	if s.m.swaps() {
		return s.generations.goLive(ctx, p, files)
	}
	if err := s.rollback.backUp(p, files); err != nil {
		return err
	}
	if rest, dropped := s.withoutFailedWrites(p); dropped {
		return s.applyAllOrNothing(ctx, rest)
	}
	if err := s.replace(p, files); err != nil {
		return err
	}
	if len(s.j.Summary().Undo) == 0 {
		return nil
	}
	if err := s.j.Append(journal.Record{Live: true}); err != nil {
		return err
	}
	return s.rollback.conclude(ctx)
}

// writable returns the writes that can be done once p.RemoveFirst is gone.
func (s *session) writable(p plan.Plan) ([]plan.Item, error) {
	leaving := make(layout.Set, len(p.RemoveFirst))
	for _, i := range p.RemoveFirst {
		leaving[i.Path] = true
	}
	return s.filterItems(p.Write, func(i plan.Item) error {
		err := s.blocked(i, leaving)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the directory will be made
			return err
		}
		if s.generations.live != nil { // the name in the root becomes a link
			if info, err := s.root.Dir.Lstat(layout.First(i.Path)); err == nil && info.IsDir() {
				return tree.ErrDirInWay
			}
		}
		return nil
	})
}

// replace makes the change visible.
func (s *session) replace(p plan.Plan, files []staged) error {
	if err := s.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	items := make([]plan.Item, 0, len(files))
	for _, f := range files {
		items = append(items, f.item)
	}
	if _, err := s.makeDirs(items); err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f staged) bool { _, failed := s.failing[f.item.Path]; return failed })
	if err := s.place(files); err != nil {
		return err
	}
	return s.removeFiles(p.Remove, p.Forget)
}

func (s *session) clearNext() {
	if err := s.top.ClearDir(layout.NextDir); err != nil {
		s.m.o.Log.Warn("cannot remove staged files", "dir", s.m.o.Dir, "error", err)
	}
}

// check runs Options.Check on the directory as it would be. If that fails, the step is refused.
func (s *session) check(ctx context.Context, p plan.Plan, files []staged) error {
	if len(s.m.o.Check) == 0 || s.stepper.Forced() {
		return nil
	}
	r := s.runCheck(ctx, p, files)
	if r.Err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	s.m.o.Log.Warn("check refused a change", "dir", s.m.o.Dir, "exit", r.Exit, "error", r.Err, "took", r.Took)
	refusal := s.stepper.NewRefusal(fmt.Sprintf("the check refused it: %v", r.Err))
	s.m.lastOutput = commandOutput{refusal.Why, tail(r.Output), time.Now()}
	return s.stepper.Refuse(refusal, journal.Record{})
}

// stagingPath returns the absolute path of the directory with the staged files.
func (m *Mirror) stagingPath() string {
	name := layout.NextDir
	if d, ok := m.disk.(fsys.OS); ok {
		name = d.NameOnDisk(name)
	}
	return m.o.Dir + "/" + name
}

// completeNext links the unchanged files into the staging directory.
func (s *session) completeNext(p plan.Plan, files []staged) error {
	from, stay := "", layout.Set{}
	switch {
	case s.m.swaps():
		var err error
		from = s.j.Summary().Generation + "/"
		stay, err = s.generations.remainingFiles(p)
		if err != nil {
			return err
		}
	case len(s.m.o.Check) == 0, s.stepper.Forced():
		return nil // nobody looks
	default:
		s.j.EachFile(func(path string) { stay[path] = true })
		for _, i := range slices.Concat(p.RemoveFirst, p.Remove, p.Forget) {
			delete(stay, i.Path)
		}
	}
	for _, f := range files {
		if f.temp == "" { // the directory had it before the mirror, so the journal may not
			stay[f.item.Path] = true
		} else {
			delete(stay, f.item.Path)
		}
	}
	return s.linkNext(from, slices.Sorted(maps.Keys(stay)))
}

// linkNext links files into the staging directory. They are below from in the root. It leaves out those that are gone.
func (s *session) linkNext(from string, paths []string) error {
	if err := s.top.MakeDirs(layout.NextDir); err != nil {
		return err
	}
	for _, path := range paths {
		if err := s.top.MakeStagingDirs(layout.Parent(path), s.tree, s.m.swaps()); err != nil {
			return err
		}
		if err := s.top.Link(from+path, layout.NextDir+"/"+path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func runCommand(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	return c.Run(ctx, stdin, env...)
}

// withoutFailedWrites returns the plan without the writes of which a path failed. It is for changes that become visible as a
// whole. All paths of a failed write wait, and so do removals of which the write is not known. Dropped reports whether
// anything was left out.
func (s *session) withoutFailedWrites(p plan.Plan) (rest plan.Plan, dropped bool) {
	why, last := map[record.ID]string{}, ""
	for _, i := range p.Changes() {
		if reason, failed := s.failing[i.Path]; failed {
			last = "it waits for " + s.desired.absolute(i.Path) + ", which cannot be written: " + reason
			why[i.WriteID()] = last
		}
	}
	if last == "" {
		return p, false
	}
	why[record.ID{}], s.stepper.Incomplete = last, true
	p.DropChanges(func(i plan.Item) bool {
		reason, yes := why[i.WriteID()]
		if _, failed := s.failing[i.Path]; yes && !failed {
			s.setFailing(i.Path, reason)
		}
		return yes
	})
	return p, true
}

// stagedVariable names the directory with all files after the change.
const stagedVariable = "SYNCAGENT_STAGED"

const maxProgram = 64 << 20 // bytes of a file that a check runs; more is no program

// runCheck runs Options.Check, which sees the staged files under their real names, unless it compares both.
func (s *session) runCheck(ctx context.Context, p plan.Plan, files []staged) trigger.Result {
	c := trigger.Command{Args: s.m.o.Check, Timeout: s.m.o.Timeout}
	changed := p.Changes()
	var paths []string // as the store names them
	for _, i := range changed {
		paths = append(paths, s.desired.absolute(i.Path)+"\n")
	}
	slices.Sort(paths)
	stdin := []byte(strings.Join(paths, ""))
	env := []string{
		stagedVariable + "=" + s.m.stagingPath(), "SYNCAGENT_PREFIX=" + s.m.o.Prefix, "SYNCAGENT_DIR=" + s.m.o.Dir,
		"SYNCAGENT_CHANGED=" + strconv.Itoa(len(changed)),
	}
	s.m.sawOldFiles = ""
	if s.compares(c) {
		return s.m.run(ctx, c, stdin, env)
	}
	v, err := s.sandboxSpec(p, files)
	if err == nil {
		var r trigger.Result
		r, err = s.runInSandbox(ctx, c, v, stdin, env)
		if err == nil {
			return r
		}
	}
	if !mentions(c, stagedVariable) {
		s.m.sawOldFiles = err.Error()
	}
	return s.m.run(ctx, c, stdin, env)
}

// runInSandbox runs a command that sees the change in place. An error means that the command did not run.
func (s *session) runInSandbox(ctx context.Context, c trigger.Command, v sandbox.Spec, stdin []byte, env []string) (r trigger.Result, err error) {
	if os.Geteuid() != 0 && mentions(c, "sudo") {
		return r, errors.New("it uses sudo, which does not work there")
	}
	stdin, err = v.Encode(stdin)
	if err != nil {
		return r, err
	}
	c.Via = sandbox.Launcher()
	r = s.m.run(ctx, c, stdin, env)
	if err := sandbox.Failure(r.Exit, r.Output); err != nil {
		return r, err
	}
	if notStarted, ok := errors.AsType[*fs.PathError](r.Err); ok {
		return r, notStarted.Err
	}
	return r, nil
}

// sandboxSpec describes the change for the sandbox.
func (s *session) sandboxSpec(p plan.Plan, files []staged) (v sandbox.Spec, err error) {
	v = sandbox.Spec{Dir: s.m.o.Dir, Next: layout.Name(s.m.stagingPath()), Live: s.j.Summary().Generation}
	for _, i := range slices.Concat(p.RemoveFirst, p.Remove) {
		v.Gone = append(v.Gone, i.Path)
	}
	for _, f := range files {
		if f.temp != "" {
			v.Put = append(v.Put, f.item.Path)
		}
	}
	if v.Live == "" {
		return v, nil
	}
	next, err := s.top.Open(layout.NextDir)
	if err != nil {
		return v, err
	}
	for i, path := range v.Gone {
		v.Gone[i] = layout.First(path)
	}
	v.Gone = slices.DeleteFunc(v.Gone, func(n string) bool { _, err := next.Lstat(n); return err == nil })
	v.Put = nil
	entries, err := next.Entries()
	for _, e := range entries {
		if !s.generations.isLink(e.Name()) {
			v.Put = append(v.Put, e.Name())
		}
	}
	return v, err
}

// compares reports whether a command looks at the staged files and at those that are there. `nginx -t -p $SYNCAGENT_STAGED` does not:
// it means the new files, also where they include others by absolute names.
func (s *session) compares(c trigger.Command) bool {
	return slices.ContainsFunc(c.Texts(maxProgram), func(text string) bool {
		return strings.Contains(text, stagedVariable) && (strings.Contains(text, "SYNCAGENT_DIR") || strings.Contains(text, s.m.o.Dir))
	})
}

// mentions reports whether a word stands in a command, or in a file that it names.
func mentions(c trigger.Command, word string) bool {
	return slices.ContainsFunc(c.Texts(maxProgram), func(text string) bool { return strings.Contains(text, word) })
}
