package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/record"
	"syncagent/internal/unary"
)

// Rehearsal is what the import of a directory would do. Write does it.
type Rehearsal struct {
	Report
	Changes []Change
	Refusal error // why it would fail, or leave a file out

	selection Selection
	skipped   []string
	wanted    map[string]shown // what the paths of the files are to show; only those that do so already have a version
}

// Rehearse compares a directory with what ReadStored has found, and runs all guards of an import. It writes nothing, so the session
// needs no Writer. With the zero Stored it checks only the files, and needs no right to read.
func Rehearse(ctx context.Context, s Session, prefix string, o Options, files convert.Dir, source string, stored Stored) (Rehearsal, error) {
	if stored.Err != nil {
		return Rehearsal{}, stored.Err
	}
	s.Writer, o.DryRun = &discarder{}, true
	i, err := New(s, prefix, o, source)
	if err != nil {
		return Rehearsal{}, err
	}
	defer i.Close()
	r := &Rehearsal{selection: i.Selection, wanted: map[string]shown{}}
	i.stored, i.rehearsal = &stored, r
	i.modes.AsksAll = stored.values != nil // a path without a value may have an erased one, whose mode nobody knows
	if err := i.Copy(ctx, Directory(files, true)); err != nil {
		return Rehearsal{}, err
	}
	i.printModes()
	i.noteRemarks()
	tooLarge, err := i.findTooLarge(ctx, r.Changes)
	if err != nil {
		return Rehearsal{}, err
	}
	r.Report, r.skipped = i.report, i.skipped
	r.Refusal = cmp.Or(i.held, i.refusal())
	if r.Refusal == nil && tooLarge.Count > 0 {
		r.Refusal = api.Errorf("held", "these files are larger than limits.value of the agent: %s", tooLarge).WithHint("exclude them, or raise that limit")
	}
	if r.Refusal == nil && i.report.Skipped > 0 {
		r.Refusal = api.Errorf("held", "the import would leave out %s", api.Counted(i.report.Skipped, "file")).WithHint("%s", i.whyLeftOut())
	}
	return *r, nil
}

// Paths returns the paths that the import would write or delete.
func (r *Rehearsal) Paths() []string {
	paths := make([]string, len(r.Changes))
	for n, c := range r.Changes {
		paths[n] = c.Path
	}
	return paths
}

// Version is one version of a path.
type Version struct{ Path, Version string }

// Kept returns the versions that have the content and mode of their files already.
func (r *Rehearsal) Kept() (kept []Version) {
	for _, path := range slices.Sorted(maps.Keys(r.wanted)) {
		if version := r.wanted[path].version; version != "" {
			kept = append(kept, Version{path, version})
		}
	}
	return kept
}

// rehearsePut notes that a put would make a path show next in place of old.
func (i *Importer) rehearsePut(put *apiv1.PutRequest, v *convert.Value, old, next shown, size int64) {
	if i.rehearsal == nil {
		return
	}
	next.version = ""
	i.rehearsal.wanted[put.GetPath()] = next
	bare := &apiv1.PutRequest{Path: put.GetPath(), Mode: put.Mode, DefaultMode: put.GetDefaultMode(), Recognised: put.GetRecognised(), Expiry: put.GetExpiry()}
	content := &file{dir: i.dir, name: v.Name, followLinks: i.FollowLinks, size: size, sum: next.sum}
	i.rehearsal.Changes = append(i.rehearsal.Changes, Change{Path: put.GetPath(), Compared: old.version, Put: bare, file: content})
}

// rehearseLarge is the end of putLarge in a rehearsal.
func (i *Importer) rehearseLarge(ctx context.Context, l *largePut, content io.Reader) error {
	read := &unlessSame{Reader: content}
	size, err := io.Copy(io.Discard, read)
	if file, seeks := content.(io.Seeker); seeks && err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return i.unreadable(l.put.GetPath(), l.value, err)
	}
	next := after(l.put, l.value, l.old, sha256.Sum256(read.list.Encode()), l.mode)
	if next == l.old {
		i.keep(l.put, l.value, l.old, l.mode)
		return nil
	}
	i.report.Written++
	i.noteMode(l.value, l.mode)
	i.rehearsePut(l.put, l.value, l.old, next, size)
	if i.Differ != nil {
		_, err = i.diffPut(ctx, l.put, l.value, content)
	}
	return err
}

// rehearseDelete notes that a path would be deleted.
func (i *Importer) rehearseDelete(path string) {
	if i.rehearsal != nil {
		i.rehearsal.Changes = append(i.rehearsal.Changes, Change{Path: path, Compared: i.stored.values[path].version})
	}
}

// findTooLarge returns the files that the agent would not take.
func (i *Importer) findTooLarge(ctx context.Context, changes []Change) (found batch.Named, err error) {
	var agent *apiv1.ClockResponse
	for _, c := range changes {
		if !c.IsLarge() {
			continue
		}
		if agent == nil {
			agent, err = unary.Call(ctx, i.Timeout, i.Agent.KV.Clock, &apiv1.ClockRequest{Paths: []string{c.Path}})
			if err != nil {
				return found, err
			}
		}
		if limit := agent.GetValueLimit(); limit > 0 && c.file.size > limit {
			found.Add(record.Relative(i.prefix, c.Path))
		}
	}
	return found, nil
}

// discarder is the Writer of a rehearsal.
type discarder struct{ collector }

func (*discarder) Change(context.Context, string, string, int, *apiv1.Op) error { return nil }
