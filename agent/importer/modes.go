package importer

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// This file collects what filemode.Decide needs to know about the values of an import.

// modeChange is the decision about the mode of one value.
type modeChange struct {
	filemode.Decision
	before filemode.Before
}

// modeWrite returns what a value says about its mode, apart from its content.
func modeWrite(v *convert.Value) filemode.Write {
	w := filemode.Write{
		Named: v.Chosen, Fallback: v.FromPrivate, File: v.File, Umask: fs.FileMode(Umask()), FromGit: v.FromGit,
		Closed: v.Shelter.Closed, PrivateTop: v.Shelter.Top && !v.Shelter.Export,
	}
	switch {
	case v.Chosen:
		w.Mode = uint16(*v.Mode)
	case v.Mode != nil:
		w.Listed = uint16(*v.Mode)
	case v.Secret:
		w.Fallback = 0o600
	}
	return w
}

// decideModes decides the modes of up to 1,024 values, of whose paths the store shows have. The content of a large value is nil.
// It collects the refusals, and returns them unless the import goes on to find all.
func (i *Importer) decideModes(ctx context.Context, values map[string]incoming, have map[string]shown) (map[string]modeChange, error) {
	writes, befores := make(map[string]filemode.Write, len(values)), make(map[string]filemode.Before, len(values))
	var unsure []string
	paths := slices.Sorted(maps.Keys(values))
	for _, path := range paths {
		v, old := values[path], have[path]
		w := modeWrite(v.Value)
		w.MayClose, w.Key = i.MakePrivate, filemode.HasKey(v.content)
		// Every env file of an export is private, and importing it again must change nothing.
		if w.Fallback != 0 && !v.Secret && !i.MakePrivate && old.sum == sha256.Sum256(v.content) {
			w.Fallback = 0
		}
		before := filemode.Before{Mode: uint16(old.mode)}
		if old.version != "" {
			before.State = filemode.Present
		}
		writes[path], befores[path] = w, before
		// The agent judges a put that keeps its mode, but too late for a rollout.
		d := filemode.Decide(w, before)
		if old.version == "" && !w.Named && (d.Sets || d.Refusal != filemode.Accepted || i.collects) {
			unsure = append(unsure, path)
		}
	}
	if err := i.askModes(ctx, unsure, befores); err != nil {
		return nil, err
	}
	changes := make(map[string]modeChange, len(values))
	for _, path := range paths {
		changes[path] = modeChange{filemode.Decide(writes[path], befores[path]), befores[path]}
		i.refused.add(path, values[path].Value, changes[path])
	}
	if i.DryRun || i.collects || i.ahead != nil {
		return changes, nil
	}
	return changes, i.refusal()
}

// askModes corrects befores for paths that this host does not show: they may be hidden from it, or keep the mode of a deleted value.
func (i *Importer) askModes(ctx context.Context, paths []string, befores map[string]filemode.Before) error {
	if len(paths) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, i.Timeout)
	defer cancel()
	modes, err := i.Signer.PathModes(ctx, paths)
	if api.CodeOf(err) == api.CodeDenied { // a preview needs no right to write, and the write says what is wrong
		return nil
	}
	for at, mode := range modes[:min(len(modes), len(paths))] {
		befores[paths[at]] = api.BeforeOf(mode)
	}
	return err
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
			if !i.mayBeRefused(ctx, path, v) {
				return nil
			}
			var content []byte
			if v.Content != nil { // a hard link has none
				content, _, _ = batch.ReadValue(v.Content) // the import itself reports an error
			}
			i.ahead[path] = incoming{v, content}
			size += len(content)
			if len(i.ahead) < batch.MaxPaths && size <= batch.MaxBytes {
				return nil
			}
			size = 0
			return i.judgeAhead(ctx)
		})
	}
}

// mayBeRefused reports whether a value is to be imported, and its mode would be refused at a new path or at a public one.
func (i *Importer) mayBeRefused(ctx context.Context, path string, v *convert.Value) bool {
	w := modeWrite(v)
	w.MayClose = i.MakePrivate
	accepted := func(state filemode.State) bool {
		return filemode.Decide(w, filemode.Before{State: state}).Refusal == filemode.Accepted
	}
	if (accepted(filemode.Absent) && accepted(filemode.Present)) || v.LeftOut != nil || checkWritable(path) != nil {
		return false
	}
	if selected, _ := i.selects(ctx, v); !selected {
		return false
	}
	origin, _ := i.originOf(v, path)
	return origin == ""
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

// An import takes modes from files, and most of them were not chosen by anyone. It warns where it widens a stored mode, or ignores a
// mode that the user may expect.

// noteMode collects the warnings about the mode of a put. Content is nil if it is large.
func (i *Importer) noteMode(path string, v *convert.Value, c modeChange, content []byte) {
	i.modes.add(path, v, uint32(c.before.Mode), uint32(c.Mode))
	if c.before == (filemode.Before{}) && filemode.Private(c.Mode) {
		i.newlyPrivate.add(path, v, uint32(c.Mode), content)
	}
}

// printModes prints all warnings about modes.
func (i *Importer) printModes() {
	i.modes.print(i.User)
	i.printNewlyPrivate()
}

// modeWarning returns what the user must know about the put of a file to a path, or nothing. Old and now are its modes before and after.
func modeWarning(v *convert.Value, old, now uint32) string {
	const readWrite = 0o066 // of group and others
	switch {
	case v.Chosen:
		return ""
	case v.File == 0: // the input names the mode, or has none
		return ""
	case old != 0 && now&^old&readWrite != 0:
		return "the mode of the file lets more users read or write the value than before"
	case v.File.Perm() == 0o777 && now != 0o777:
		return "the mode 0777 is not imported, since disks without modes give it to every file"
	case v.FromGit && old&0o111 != 0 && now&0o111 == 0:
		return "the mode loses its x bits, since the file is not executable in git"
	}
	return ""
}

// modeWarnings collects the paths of each warning, so that a million files cost one message.
type modeWarnings map[string]batch.Named

// add notes the put of a value to a path whose mode goes from old to now.
func (w modeWarnings) add(path string, v *convert.Value, old, now uint32) {
	text := modeWarning(v, old, now)
	if text == "" {
		return
	}
	paths := w[text]
	if old != now {
		path = fmt.Sprintf("%s (%04o to %04o)", path, old, now)
	}
	paths.Add(path)
	w[text] = paths
}

// addUnchanged notes a file that is not written, if a chmod may have been meant to change who reads or runs it.
func (w modeWarnings) addUnchanged(path string, v *convert.Value, stored uint32) {
	const text = "the stored mode stays, since the file has one that a umask gives to every new file"
	const readOrRun = 0o144
	file := uint32(v.File.Perm())
	usual := file == 0o644 || file == 0o664 || file == 0o775 || file == 0o666&^Umask()
	if v.Chosen || v.FromGit || v.Shelter.Closed.Private() || !usual || stored == 0 || (file^stored)&readOrRun == 0 {
		return
	}
	paths := w[text]
	paths.Add(fmt.Sprintf("%s (%04o, not %04o)", path, stored, file))
	w[text] = paths
}

func (w modeWarnings) print(user User) {
	for _, text := range slices.Sorted(maps.Keys(w)) {
		user.Warn("%s: %s", text, w[text])
	}
	if len(w) > 0 {
		user.Hint("`syncagent put PATH @FILE --mode MODE` sets the mode of a path")
	}
}
