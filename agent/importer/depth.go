package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

var errEnough = errors.New("the rest of the input cannot change the result") // ends a loop early

// withMillis is the format of a time that selects a version exactly.
const withMillis = "2006-01-02T15:04:05.000Z07:00"

// From one directory too high or too low, --delete replaces every path by a copy that no application reads. Mirrors do not hold
// that, because they get as many files as they lose. Nor can an import refuse whenever all names change: many deploys do that.

// refusesShift reports whether an input at the wrong depth ends the import at once. A preview shows its changes first.
func (i *Importer) refusesShift() bool { return !i.Yes && !i.previews }

// checkAhead refuses an invalid stream, the deletes of an input, or its modes, before anything is written. A pipe for which there is
// no room is checked while it is imported, but still before anything is deleted.
func (i *Importer) checkAhead(ctx context.Context, in Input) (err error) {
	if i.checksModes() && i.stream {
		in.Names, in.Check = i.lookAhead(ctx, in.Names), i.lookAhead(ctx, in.Check)
	}
	switch {
	case i.Delete && i.refusesShift() && len(i.census.stored) > 1, i.endless != nil && !i.DryRun && len(i.census.stored) > 0:
		err = i.checkDeletes(ctx, in)
	case i.stream && !i.DryRun:
		err = in.Check(func(*convert.Value) error { return ctx.Err() })
	}
	if err == nil && i.stream && i.DryRun && i.Mode == nil {
		err = i.findLargeKeys(ctx, in)
	}
	if err == nil && i.checksModes() && !i.stream {
		err = i.lookAhead(ctx, in.Check)(func(*convert.Value) error { return ctx.Err() })
	}
	if err != nil && !errors.Is(err, ErrNoRoom) {
		return err
	}
	return i.endLookAhead(ctx)
}

// checkDeletes refuses an input that is at the wrong depth, or that may have broken off and lacks a stored path. It reads a stream to its
// end, and a directory only as far as needed.
func (i *Importer) checkDeletes(ctx context.Context, in Input) error {
	ahead := &census{prefix: i.prefix, stored: maps.Clone(i.census.stored)}
	defer ahead.names.Close()
	var skipped []string
	err := in.Names(func(v *convert.Value) error {
		path := record.Join(i.prefix, strings.TrimPrefix(v.Name, "/"))
		selected, _ := i.selects(ctx, v)
		switch {
		case !selected && !i.mayHide(v):
		case v.LeftOut != nil, checkWritable(path) != nil:
			skipped = append(skipped, path)
		default:
			ahead.add(path)
		}
		if !i.stream && !ahead.mayBeShifted() {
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
	if len(gone) > 0 && i.mayBeCut() {
		return batch.Unchanged(errMayBeCut(gone))
	}
	s, err := ahead.findShift(gone)
	if !s.isMistake() || !i.refusesShift() {
		return err
	}
	return batch.Unchanged(i.shiftError(*s, gone))
}

// checkGone judges the paths that --delete is about to delete.
func (i *Importer) checkGone(gone []string) error {
	s, err := i.census.findShift(gone)
	switch {
	case err != nil:
		return err
	case s.isMistake() && i.refusesShift() && i.collects:
		return batch.Unchanged(i.shiftError(*s, gone))
	case s.isMistake() && i.refusesShift():
		e := i.shiftError(*s, gone)
		e.Message += "; nothing was deleted"
		if i.Writer.Sent() > 0 {
			quotedFlags := "--at " + i.started.UTC().Format(withMillis) + i.Flags.Agent
			e.Hint += fmt.Sprintf("\nbefore you repeat this command, undo what it wrote: `syncagent restore %s %s`", shell.Quote(i.prefix), quotedFlags)
		}
		return e
	case s.isMistake() && !i.Yes:
		i.held = cmp.Or(i.held, error(i.shiftError(*s, gone)))
	case s.isMistake():
		i.User.Warn("%s", i.shiftError(*s, gone).Message)
	case s != nil:
		i.User.Warn("--delete removes %d paths, most of them below %s, which repeats the names of %s", len(gone), record.Join(i.prefix, s.dir), i.prefix)
	case len(gone) > 1 && i.census.kept == 0:
		i.User.Warn("the input has none of the existing paths below %s, so --delete removes %d, first %s", i.prefix, len(gone), gone[0])
	}
	return nil
}

// shiftError returns the refusal. An input from too low looks the same as the repair of an import from too high, so it gets both readings.
func (i *Importer) shiftError(s shift, gone []string) *api.Error {
	why := "and the input has most of them at another depth: you probably meant"
	hint := fmt.Sprintf("if you do want these %d paths removed, add -y", len(gone))
	switch {
	case !s.added:
		why = "and the input's names are stored further down: if they belong there, you meant"
		hint = "if an earlier import from too high put them there, or you are moving them up on purpose, add -y"
	case s.twice:
		why = fmt.Sprintf("first %s, and keep paths like them at another depth: if those came from a wrong import, you probably meant", gone[0])
	}
	return api.Errorf("held", "--delete would remove %d paths below %s, %s %s", len(gone), i.prefix, why, i.meant(s)).WithHint("%s", hint)
}

// meant describes the argument with which the input would fit the store.
func (i *Importer) meant(s shift) string {
	switch {
	case s.several && s.added:
		return "one of the directories in the input"
	case s.several:
		return "a longer prefix, or a directory above the input"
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
