package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// From one directory too high or too low, --delete replaces every path by a copy that no application reads. Mirrors do not hold
// that, because they get as many files as they lose. Nor can an import refuse whenever all names change: many deploys do that.

// shift is how the names of an input differ from those of the same files in the store.
type shift struct {
	dir   string // leading directories
	added bool   // the input has them, and the store does not; otherwise the reverse
	twice bool   // most of the files are stored at both depths, so names cannot tell which one is right
}

// isMistake reports whether the shift is a reason to refuse an import. Regular jobs remove a subdirectory that repeats its parent, such
// as the preview of a site. The receiver may be nil.
func (s *shift) isMistake() bool { return s != nil && (s.added || !s.twice) }

// census relates the names of an input to the paths that --delete covers.
type census struct {
	prefix string
	stored map[[16]byte]bool // the hashes of the paths that the store had at the start; true: the input has it, too
	kept   int               // how many of them are true
	names  Spool             // of the input
}

// add notes a path of the input.
func (c *census) add(path string) {
	if len(c.stored) == 0 {
		return
	}
	c.names.Add(record.Relative(c.prefix, path))
	if c.lacks(path) {
		c.stored[hashOf(path)] = true
		c.kept++
	}
}

// lacks reports whether the store had a path at the start, and the input has not had it so far.
func (c *census) lacks(path string) bool {
	inInput, stored := c.stored[hashOf(path)]
	return stored && !inInput
}

// mayBeShifted is a quick test before findShift. Each path that goes has at most one copy.
func (c *census) mayBeShifted() bool {
	lacked := len(c.stored) - c.kept
	return lacked > 1 && 2*lacked > c.kept
}

// findShift returns the shift by which the input is the stored tree at another depth, or nil. That takes three things: several paths
// are gone, the input has most of them with this shift, and they are most of the prefix without their copies, which an earlier import
// of the same input may have stored.
func (c *census) findShift(gone []string) (*shift, error) {
	if len(gone) < 2 || !c.mayBeShifted() {
		return nil, nil
	}
	matches, err := c.match(gone)
	if err != nil {
		return nil, err
	}
	var found []shift
	for s, m := range matches {
		if 2*m.names > len(gone) && 2*len(gone) > len(c.stored)-m.copies {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	best := slices.MinFunc(found, func(a, b shift) int {
		return cmp.Or(matches[b].names-matches[a].names, len(a.dir)-len(b.dir), strings.Compare(a.dir, b.dir))
	})
	best.twice = 2*matches[best].copies > matches[best].names
	return &best, nil
}

// matched counts the names of an input that one shift makes of paths that are gone, and those of them that are stored already.
type matched struct{ names, copies int }

func (c *census) match(gone []string) (map[shift]matched, error) {
	whole := map[string]bool{}
	shortened := map[string][]shift{} // by what is left of a name
	for _, path := range gone {
		name := record.Relative(c.prefix, path)
		whole[name] = true
		for dir, rest := range splits(name) {
			shortened[rest] = append(shortened[rest], shift{dir: dir})
		}
	}
	matches := map[shift]matched{}
	counted := map[[16]byte]bool{} // a stream may repeat a name
	err := c.names.Each(func(name string) error {
		shifts := slices.Clip(shortened[name])
		for dir, rest := range splits(name) {
			if whole[rest] {
				shifts = append(shifts, shift{dir: dir, added: true})
			}
		}
		hash := hashOf(record.Join(c.prefix, name))
		if len(shifts) == 0 || counted[hash] {
			return nil
		}
		counted[hash] = true
		for _, s := range shifts {
			m := matches[s]
			m.names++
			if c.stored[hash] {
				m.copies++
			}
			matches[s] = m
		}
		return nil
	})
	return matches, err
}

// splits yields the two sides of each slash in a name.
func splits(name string) iter.Seq2[string, string] {
	return func(yield func(dir, rest string) bool) {
		for at := range len(name) {
			if name[at] == '/' && !yield(name[:at], name[at+1:]) {
				return
			}
		}
	}
}

// refusesShift reports whether an input at the wrong depth is an error. A preview changes nothing, and a rollout can be taken back.
func (i *Importer) refusesShift() bool { return !i.Yes && !i.DryRun && !i.writer.hold }

// checkDirectory refuses a directory at the wrong depth before anything is written. It reads only names.
func (i *Importer) checkDirectory(ctx context.Context, in Input) error {
	if i.stream || !i.refusesShift() || len(i.census.stored) < 2 {
		return nil
	}
	ahead := &census{prefix: i.prefix, stored: maps.Clone(i.census.stored)}
	defer ahead.names.Close()
	var skipped []string
	err := in.Names(func(v *convert.Value) error {
		path := record.Join(i.prefix, v.Name)
		selected, _ := i.selects(ctx, v)
		switch {
		case !selected:
		case v.LeftOut != nil, checkWritable(path) != nil:
			skipped = append(skipped, path)
		default:
			ahead.add(path)
		}
		if !ahead.mayBeShifted() {
			return errEnough
		}
		return ctx.Err()
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	if err != nil {
		return err
	}
	gone, err := i.gone(ctx, ahead, skipped)
	if err != nil {
		return err
	}
	s, err := ahead.findShift(gone)
	if !s.isMistake() {
		return err
	}
	return Unchanged(i.shiftError(*s, gone))
}

// checkGone judges the paths that --delete is about to delete.
func (i *Importer) checkGone(ctx context.Context, gone []string) error {
	s, err := i.census.findShift(gone)
	switch {
	case err != nil:
		return err
	case s.isMistake() && i.refusesShift():
		e := i.shiftError(*s, gone)
		e.Message += "; nothing was deleted"
		if i.writer.Written > 0 {
			e.Hint += "\n" + i.undoHint(ctx, gone)
		}
		return e
	case s.isMistake():
		i.bar.Clear()
		i.env.Warn("%s", i.shiftError(*s, gone).Message)
	case s != nil:
		i.bar.Clear()
		i.env.Warn("--delete removes %d paths, most of them below %s, which repeats the names of %s", len(gone), record.Join(i.prefix, s.dir), i.prefix)
	case len(gone) > 1 && i.census.kept == 0:
		i.bar.Clear()
		i.env.Warn("the input has none of the existing paths below %s, so --delete removes %d, first %s", i.prefix, len(gone), gone[0])
	}
	return nil
}

// undoHint says how to undo the writes of a refused stream. They change what the next import finds, so a retry may pass.
func (i *Importer) undoHint(ctx context.Context, gone []string) string {
	undo := fmt.Sprintf("`syncagent restore %s --at %s` undoes what was written", shell.Quote(i.prefix), cli.FormatAt(i.started))
	s, err := i.shiftOfRepeat(ctx, gone)
	switch {
	case err != nil:
		return "repeating this command may delete them, even without -y; " + undo
	case !s.isMistake():
		return "repeating this command would delete them, even without -y; " + undo
	}
	return undo
}

// shiftOfRepeat returns what findShift would find if the same input were imported again now.
func (i *Importer) shiftOfRepeat(ctx context.Context, gone []string) (*shift, error) {
	again := &census{prefix: i.prefix, stored: map[[16]byte]bool{}}
	defer again.names.Close()
	if err := i.below(ctx, nil, func(path string) { again.stored[hashOf(path)] = false }); err != nil {
		return nil, err
	}
	err := i.census.names.Each(func(name string) error {
		again.add(record.Join(i.prefix, name))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return again.findShift(gone)
}

func (i *Importer) shiftError(s shift, gone []string) *api.Error {
	why := "and the input has most of them at another depth:"
	if s.twice {
		why = fmt.Sprintf("first %s, and keep paths of the same names at another depth: if those came from a wrong import,", gone[0])
	}
	return api.Errorf("held", "--delete would remove %d paths below %s, %s you probably meant %s", len(gone), i.prefix, why, i.meant(s)).
		WithHint("if you do want these %d paths removed, add -y", len(gone))
}

// meant describes the argument with which the input would fit the store.
func (i *Importer) meant(s shift) string {
	switch {
	case s.added && i.stream:
		return fmt.Sprintf("the directory %s in the input", s.dir)
	case s.added:
		return "the directory " + filepath.Join(i.source, s.dir)
	}
	prefix := "the prefix " + record.Join(i.prefix, s.dir)
	source, err := filepath.Abs(i.source)
	above, fits := strings.CutSuffix(source, "/"+s.dir)
	if i.stream || err != nil || !fits {
		return fmt.Sprintf("the directory that contains %s, or %s", s.dir, prefix)
	}
	return fmt.Sprintf("the directory %s, or %s", cmp.Or(above, "/"), prefix)
}
