package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/trigger"
)

// Directories in the root of a mirror whose changes are checked or tried.
const (
	nextDir = ours + "-next" // the files after the change
	prevDir = ours + "-prev" // what a change on trial replaced
)

// whole reports whether everything that a pass changes is one change, which is staged completely.
func (m *Mirror) whole() bool { return len(m.o.Check)+len(m.o.Trial) > 0 || m.swaps() }

// applyWhole carries out the plan as one change. Nothing of it is visible before everything is staged and checked.
func (s *session) applyWhole(ctx context.Context, p plan) error {
	var err error
	if s.m.swaps() {
		err = s.generations.links(func(string) bool { return false })
	} else {
		err = s.removeIdleDirs(p.none) // empty directories that a crash left would be in the way
	}
	if err != nil {
		return err
	}
	if len(p.write)+len(p.clear)+len(p.remove) == 0 {
		return s.removeFiles(nil, p.forget)
	}
	if err := s.top.clearDir(nextDir); err != nil {
		return err
	}
	defer s.clearNext()
	p.write, err = s.writable(p)
	if err != nil {
		return err
	}
	files, err := s.stageAll(ctx, p.write)
	if err != nil {
		return err
	}
	if s.m.swaps() && s.outdated > 0 {
		return nil // all or nothing: the watch is about to report what is gone
	}
	if rest, dropped := s.withoutFailedWrites(p); dropped {
		return s.applyWhole(ctx, rest)
	}
	if !slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" }) && len(p.clear)+len(p.remove) == 0 {
		return s.replace(p, files) // nothing that anybody could see changes
	}
	if err := s.completeNext(p, files); err != nil {
		return fmt.Errorf("stage unchanged files: %w", err)
	}
	if err := s.check(ctx, p, files); err != nil {
		s.reject(p, err)
		return nil
	}
	if s.m.swaps() {
		return s.generations.goLive(ctx, p, files)
	}
	if err := s.trial.keepOld(p, files); err != nil {
		return err
	}
	if rest, dropped := s.withoutFailedWrites(p); dropped {
		return s.applyWhole(ctx, rest)
	}
	if err := s.replace(p, files); err != nil {
		return err
	}
	if len(s.j.now().trial) == 0 {
		return nil
	}
	if err := s.j.append(line{Live: true}); err != nil {
		return err
	}
	return s.trial.concludeTrial(ctx)
}

// writable returns the writes that can be done once p.clear is gone.
func (s *session) writable(p plan) ([]item, error) {
	leaving := make(set, len(p.clear))
	for _, i := range p.clear {
		leaving[i.path] = true
	}
	return s.filterItems(p.write, func(i item) error {
		err := s.blocked(i, leaving)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the directory will be made
			return err
		}
		if s.generations.live != nil { // the name in the root becomes a link
			if info, err := s.root.r.Lstat(first(i.path)); err == nil && info.IsDir() {
				return errDirInWay
			}
		}
		return nil
	})
}

// replace makes the change visible.
func (s *session) replace(p plan, files []staged) error {
	if err := s.removeFiles(p.clear, nil); err != nil {
		return err
	}
	items := make([]item, 0, len(files))
	for _, f := range files {
		items = append(items, f.item)
	}
	if _, err := s.makeDirs(items); err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f staged) bool { _, failed := s.failing[f.item.path]; return failed })
	if err := s.place(files); err != nil {
		return err
	}
	return s.removeFiles(p.remove, p.forget)
}

func (s *session) clearNext() {
	if err := s.top.clearDir(nextDir); err != nil {
		s.m.o.Log.Warn("cannot remove staged files", "dir", s.m.o.Dir, "error", err)
	}
}

// check runs Options.Check on the directory as it would be.
func (s *session) check(ctx context.Context, p plan, files []staged) error {
	if len(s.m.o.Check) == 0 {
		return nil
	}
	r := s.runCheck(ctx, p, files)
	if r.Err == nil {
		return nil
	}
	s.m.o.Log.Warn("check refused a change", "dir", s.m.o.Dir, "exit", r.Exit, "error", r.Err, "took", r.Took)
	err := fmt.Errorf("the check refused it: %w", r.Err)
	s.m.last = refusal{err.Error(), tail(r.Output), time.Now()}
	return err
}

// staged returns the path of nextDir.
func (m *Mirror) staged() string {
	name := nextDir
	if d, ok := m.disk.(osDisk); ok {
		name = d.name(name)
	}
	return m.o.Dir + "/" + name
}

// completeNext links the unchanged files into nextDir.
func (s *session) completeNext(p plan, files []staged) error {
	from, stay := "", set{}
	switch {
	case s.m.swaps():
		var err error
		from = s.j.now().shown + "/"
		stay, err = s.generations.remainingFiles(p)
		if err != nil {
			return err
		}
	case len(s.m.o.Check) == 0:
		return nil // nobody looks
	default:
		s.j.eachFile(func(path string) { stay[path] = true })
		for _, i := range slices.Concat(p.clear, p.remove, p.forget) {
			delete(stay, i.path)
		}
	}
	for _, f := range files {
		if f.temp == "" { // the directory had it before the mirror, so the journal may not
			stay[f.item.path] = true
		} else {
			delete(stay, f.item.path)
		}
	}
	return s.linkNext(from, slices.Sorted(maps.Keys(stay)))
}

// linkNext links files into nextDir. They lie below from in the root. It leaves out those that are gone.
func (s *session) linkNext(from string, paths []string) error {
	if err := s.top.makeDirs(nextDir); err != nil {
		return err
	}
	for _, path := range paths {
		if err := s.top.makeDirs(parent(nextDir + "/" + path)); err != nil {
			return err
		}
		if err := s.top.link(from+path, nextDir+"/"+path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// reject records why nothing in the plan is carried out.
func (s *session) reject(p plan, why error) {
	for _, i := range append(p.changes(), p.forget...) {
		s.setFailing(i.path, why.Error())
	}
}

func runCommand(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	return c.Run(ctx, stdin, env...)
}

// refusal is why a command refused a change, and what it printed. The output may contain secrets, so it is kept apart:
// reasons appear in logs and alarms, and are sent to other hosts.
type refusal struct {
	why, output string
	at          time.Time
}

// refusalKept is how long a refusal is shown when the change is gone: a rollout takes it back before anybody can look.
const refusalKept = time.Hour

// output returns what the command printed that refused a change, and why it did if that change is gone; empty if none was refused
// lately.
func (s *session) output() string {
	last := s.m.last
	for _, why := range s.failing {
		if why == last.why {
			return last.output
		}
	}
	if last.why == "" || time.Since(last.at) > refusalKept {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("at %s a change was refused: %s\n%s", last.at.Format(time.TimeOnly), last.why, last.output))
}

// tail returns the end of a command's output as valid text for Status.
func tail(output []byte) string {
	const most = 1000
	return strings.TrimSpace(strings.ToValidUTF8(string(output[max(0, len(output)-most):]), "?"))
}

// write returns the write that an item has to follow; zero: unknown.
func (i *item) write() record.ID {
	if i.wanted {
		return i.want.version.Write
	}
	return i.changed.Write
}

// withoutFailedWrites returns the plan without the writes of which a path failed. It is for changes that become visible as a
// whole. All paths of a failed write wait, and so do removals of which the write is not known. Dropped reports whether
// anything was left out.
func (s *session) withoutFailedWrites(p plan) (rest plan, dropped bool) {
	why, last := map[record.ID]string{}, ""
	for _, i := range p.changes() {
		if reason, failed := s.failing[i.path]; failed {
			last = "it waits for " + s.want.absolute(i.path) + ", which cannot be written: " + reason
			why[i.write()] = last
		}
	}
	if last == "" {
		return p, false
	}
	why[record.ID{}] = last
	p.dropChanges(func(i item) bool {
		reason, yes := why[i.write()]
		if _, failed := s.failing[i.path]; yes && !failed {
			s.setFailing(i.path, reason)
		}
		return yes
	})
	return p, true
}
