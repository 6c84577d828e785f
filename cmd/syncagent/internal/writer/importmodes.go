package writer

import (
	"context"
	"crypto/sha256"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/userfile"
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
		Named: v.Chosen, Fallback: v.FromPrivate, File: v.File, Umask: fs.FileMode(userfile.Umask()), FromGit: v.FromGit,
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
		if old.version == "" && !w.Named && (d.Sets || d.Refusal != filemode.Accepted || i.writer.hold) {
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
	if i.DryRun || i.writer.hold || i.ahead != nil {
		return changes, nil
	}
	return changes, i.refusal()
}

// askModes corrects befores for paths that this host does not show: they may be hidden from it, or keep the mode of a deleted value.
func (i *Importer) askModes(ctx context.Context, paths []string, befores map[string]filemode.Before) error {
	if len(paths) == 0 {
		return nil
	}
	ctx, cancel := i.env.WithShortTimeout(ctx)
	defer cancel()
	modes, err := i.writer.agent.PathModes(ctx, paths)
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
				content, _, _ = ReadValue(v.Content) // the import itself reports an error
			}
			i.ahead[path] = incoming{v, content}
			size += len(content)
			if len(i.ahead) < maxBatchPaths && size <= maxBatchBytes {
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
	leftOut, _ := i.keptByMirror(v, path)
	return !leftOut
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
	return Unchanged(i.refusal())
}
