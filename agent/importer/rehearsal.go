package importer

import (
	"cmp"
	"context"
	"io"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/record"
	"syncagent/internal/unary"
)

// Rehearsal is what the import of a directory would do.
type Rehearsal struct {
	Report
	Paths   []string // that it would write or delete
	Refusal error    // why it would fail, or leave a file out
}

// Rehearse runs an import and all its guards without writing. The session needs no Writer. A blind rehearsal takes the prefix to be
// empty, so it checks only the files, and needs no right to read.
func Rehearse(ctx context.Context, s Session, prefix string, o Options, files convert.Dir, source string, blind bool) (Rehearsal, error) {
	r := &recorder{differ: o.Differ}
	s.Writer, o.DryRun = r, true
	if o.Differ != nil {
		o.Differ = r
	}
	i, err := New(s, prefix, o, source)
	if err != nil {
		return Rehearsal{}, err
	}
	defer i.Close()
	i.blind = blind
	if err := i.Copy(ctx, Directory(files, true)); err != nil {
		return Rehearsal{}, err
	}
	i.printModes()
	i.noteRemarks()
	tooLarge, err := i.findTooLarge(ctx, files, r.paths)
	if err != nil {
		return Rehearsal{}, err
	}
	refusal := cmp.Or(i.held, i.refusal())
	if refusal == nil && tooLarge.Count > 0 {
		refusal = api.Errorf("held", "these files are larger than limits.value of the agent: %s", tooLarge).WithHint("exclude them, or raise that limit")
	}
	if refusal == nil && i.report.Skipped > 0 {
		refusal = api.Errorf("held", "the import would leave out %s", api.Counted(i.report.Skipped, "file")).WithHint("%s", i.whyLeftOut())
	}
	return Rehearsal{i.report, r.paths, refusal}, nil
}

// findTooLarge returns the files for some paths that the agent would not take.
func (i *Importer) findTooLarge(ctx context.Context, files convert.Dir, paths []string) (found batch.Named, err error) {
	var agent *apiv1.ClockResponse
	for _, path := range paths {
		name := record.Relative(i.prefix, path)
		info, missing := files.Lstat(name) // then the path is to be deleted
		if missing != nil || !info.Mode().IsRegular() || info.Size() <= record.MaxInlineValue {
			continue
		}
		if agent == nil {
			agent, err = unary.Call(ctx, i.Timeout, i.Agent.KV.Clock, &apiv1.ClockRequest{Paths: []string{path}})
			if err != nil {
				return found, err
			}
		}
		if limit := agent.GetValueLimit(); limit > 0 && info.Size() > limit {
			found.Add(name)
		}
	}
	return found, nil
}

// recorder is the Writer and the Differ of a rehearsal.
type recorder struct {
	collector
	differ Differ
	paths  []string
}

func (r *recorder) Announce(_, path string) { r.paths = append(r.paths, path) }

func (r *recorder) Change(_ context.Context, verb, path string, _ int, _ *apiv1.Op) error {
	r.Announce(verb, path)
	return nil
}

func (r *recorder) Put(ctx context.Context, path string, content io.Reader, mode *uint32, secret bool) (bool, error) {
	differs, err := r.differ.Put(ctx, path, content, mode, secret)
	if differs {
		r.Announce("put", path)
	}
	return differs, err
}

func (r *recorder) Delete(ctx context.Context, path string, secret bool) error {
	r.Announce("delete", path)
	return r.differ.Delete(ctx, path, secret)
}
