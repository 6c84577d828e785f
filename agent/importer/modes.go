package importer

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
)

// This file describes the values of an import to filemode.Decide.

// The bits that git rules out.
const (
	runBits   = 0o111
	writeBits = 0o022 // of the group and of others
)

// sourceOf returns what a value says about its mode, apart from its content.
func (i *Importer) sourceOf(v *convert.Value) filemode.Write {
	if v.Chosen {
		return filemode.Write{Origin: filemode.Named, Mode: uint16(*v.Mode)}
	}
	w := filemode.OfFile(v.File)
	w.Closed = v.Shelter.Closed
	switch {
	case v.Mode != nil:
		w = filemode.Write{Origin: filemode.Stored, Mode: uint16(*v.Mode), Closed: w.Closed}
	case v.Secret:
		w.Origin, w.Closed = filemode.Secret, filemode.OwnerOnly
	case v.FromPrivate != 0:
		w.Closed = v.FromPrivate
	case v.FromGit && !w.Executable:
		w.Drops = runBits
	}
	if w.Origin == filemode.Found && v.Shelter.Top && !v.Shelter.Export && !w.Private() {
		w.Origin = filemode.Unclear
	}
	if v.OnDisk != "" && !v.Secret && (w.Private() || i.FollowsGit || i.Keep) {
		w = i.withGit(w, i.Git.Status(v.OnDisk), v.File != 0)
	}
	return w
}

// withGit corrects a source by what git knows of it. Git has no private files, so a tracked one may be private only by the umask of
// its checkout. Whole says that the file is the value, and not a list of values.
func (i *Importer) withGit(w filemode.Write, status git.Status, whole bool) filemode.Write {
	if status != git.Untracked && w.Private() {
		w.Origin = filemode.Unclear
	}
	if status == git.Untracked || !whole || (!i.FollowsGit && !i.Keep) {
		return w
	}
	if status == git.Unknown {
		i.lacksIndex = true
		return w
	}
	w.Executable = status == git.Executable
	if filemode.Private(w.Mode) {
		w.Mode &^= runBits
	} else {
		w.Mode = 0
	}
	if i.FollowsGit {
		w.Drops = writeBits
		if !w.Executable {
			w.Drops |= runBits
		}
	}
	return w
}

// decideModes decides the modes of up to 1,024 values, of whose paths the store shows have. It collects the refusals, and returns them
// unless the import goes on to find all.
func (i *Importer) decideModes(ctx context.Context, values map[string]incoming, have map[string]shown) (map[string]*batch.ModeChange, error) {
	byPath := make(map[string]*batch.ModeChange, len(values))
	var changes []*batch.ModeChange
	for _, path := range slices.Sorted(maps.Keys(values)) {
		v, old := values[path], have[path]
		c := &batch.ModeChange{Path: path, Source: i.sourceOf(v.Value), Before: filemode.Before{Mode: uint16(old.mode), Keyless: old.keyless}}
		c.Source.Key, c.Before.Recognised = v.hasKey, old.recognised
		if old.version != "" {
			c.Before.State = filemode.Present
		}
		// Every env file of an export is private, and importing it again must change nothing.
		if v.FromPrivate != 0 && !v.Secret && !i.MakePrivate && old.sum == sha256.Sum256(v.content) {
			c.Source.Closed = 0
		}
		byPath[path], changes = c, append(changes, c)
	}
	ctx, cancel := context.WithTimeout(ctx, i.Timeout)
	defer cancel()
	if err := i.modes.Decide(ctx, i.Signer, changes...); err != nil {
		return nil, err
	}
	for _, c := range changes {
		i.refused.addCauses(values[c.Path].Value, c)
		if i.collects && c.Before.State != filemode.Present && c.Mode != 0 { // the steps of a rollout see no deleted value
			c.Sets = true
		}
	}
	if i.DryRun || i.collects || i.ahead != nil {
		return byPath, nil
	}
	return byPath, i.refusal()
}

// reader calls fn for each value of an input.
type reader = func(fn func(*convert.Value) error) error

// checksModes reports whether the input is read in advance, so that a refusal comes before the first write.
func (i *Importer) checksModes() bool { return i.Mode == nil && !i.DryRun }

// lookAhead returns a way to read an input that also checks its modes. That ends with endLookAhead.
func (i *Importer) lookAhead(ctx context.Context, read reader) reader {
	if i.ahead == nil {
		i.ahead = map[string]incoming{}
	}
	size := 0
	return func(fn func(*convert.Value) error) error {
		return read(func(v *convert.Value) error {
			if err := fn(v); err != nil {
				return err
			}
			path := record.Join(i.prefix, strings.TrimPrefix(v.Name, "/"))
			if v.LeftOut != nil || checkWritable(path) != nil {
				return nil //nolint:nilerr // the reading that writes reports such a path
			}
			if selected, _ := i.selects(ctx, v); !selected || i.excessSize(ctx, path, v) > 0 {
				return nil
			}
			value := i.readAhead(path, v)
			source := i.sourceOf(v)
			source.Key = value.hasKey
			if !i.modes.MayRefuse(source) {
				return nil
			}
			if origin, _ := i.originOf(v, path); origin != "" {
				return nil
			}
			i.ahead[path] = value
			size += len(value.content)
			if len(i.ahead) < batch.MaxPaths && size <= batch.MaxBytes {
				return nil
			}
			size = 0
			return i.judgeAhead(ctx)
		})
	}
}

// findLargeKeys searches the large values of a stream in advance, as lookAhead does. A dry run needs the result before it reads them.
func (i *Importer) findLargeKeys(ctx context.Context, in Input) error {
	return in.Check(func(v *convert.Value) error {
		if v.LeftOut == nil {
			i.readAhead(record.Join(i.prefix, strings.TrimPrefix(v.Name, "/")), v)
		}
		return ctx.Err()
	})
}

// readAhead reads a value in advance. The import itself reports an error.
func (i *Importer) readAhead(path string, v *convert.Value) incoming {
	if v.Content == nil { // a hard link has none
		return incoming{Value: v}
	}
	small, large, _ := batch.ReadValue(v.Content)
	if large == nil {
		return newIncoming(v, small)
	}
	i.largeKeys[path], _ = filemode.ReadsKey(large)
	return incoming{Value: v, hasKey: i.largeKeys[path]}
}

func (i *Importer) judgeAhead(ctx context.Context) error {
	if len(i.ahead) == 0 {
		return nil
	}
	defer clear(i.ahead)
	have, err := i.ask(ctx, slices.Collect(maps.Keys(i.ahead)))
	if err == nil {
		_, err = i.decideModes(ctx, i.ahead, have)
	}
	return err
}

// endLookAhead returns the refusal of the values that lookAhead has seen.
func (i *Importer) endLookAhead(ctx context.Context) error {
	err := i.judgeAhead(ctx)
	i.ahead = nil
	if err != nil {
		return err
	}
	return batch.Unchanged(i.refusal())
}

// noteMode collects what the user must know about the mode of a put.
func (i *Importer) noteMode(v *convert.Value, c *batch.ModeChange) {
	i.modes.Note(c)
	i.modes.Warn(i.modeWarning(v, c, true), c)
}

// printModes prints all warnings and notes about modes.
func (i *Importer) printModes() {
	if i.lacksIndex {
		i.User.Warn("the git index of %s cannot be read, so the modes come from the disk, and no value loses an x bit or a write bit", i.source)
		i.User.Hint("make the index readable; if it is damaged, delete it and run `git reset`")
	}
	i.modes.PrintNotes(i.User)
}

// modeWarning returns a warning if a value gets another mode than the user may expect, or nothing. A checkout gives 0644 to every file,
// so that mode counts only where the content is unchanged, and a chmod may have been the reason for the import.
func (i *Importer) modeWarning(v *convert.Value, c *batch.ModeChange, written bool) string {
	const readOrRun = 0o144
	old, file := c.Before.Mode, uint16(v.File.Perm())
	switch {
	case v.Chosen, c.Refusal != filemode.Accepted:
		return ""
	case old&runBits != 0 && c.Mode&runBits == 0 && c.Source.Drops != 0:
		return "the mode loses its x bits, since the file is not executable in git"
	case i.Keep, v.FromGit, c.Source.Drops != 0:
		return ""
	case old != 0 && filemode.Widens(old, c.Mode):
		return "the mode of the file lets more users read or write the value than before"
	case file == 0o777 && c.Mode != 0o777 && written:
		return "the mode 0777 is not imported, since disks without modes give it to every file"
	case old != 0 && file != 0 && file != 0o777 && !written && !c.Source.Private() && (file^old)&readOrRun != 0:
		return "the stored mode stays, since only --mode opens a value or takes its x bits"
	}
	return c.Warning()
}
