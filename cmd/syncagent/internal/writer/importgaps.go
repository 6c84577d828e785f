package writer

import (
	"cmp"
	"context"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/sync/mirror"
)

// CannotDelete returns an error if a prefix may have paths that its list lacks, so that a command could not delete them.
func CannotDelete(prefix string, gaps *apiv1.Gaps) error {
	err := cmp.Or(api.HiddenError(prefix, gaps), api.NotArrivedError(prefix, gaps.GetNotArrived()))
	return Unchanged(err)
}

// Unchanged adds to an error that the command has written nothing. It returns nil for nil.
func Unchanged(err error) error {
	if err == nil {
		return nil
	}
	e := api.ErrorOf(err)
	return api.Errorf(e.Code, "%w; nothing was changed", e).WithHint("%s", e.Hint)
}

// checkDelete returns an error unless --delete can find all paths that it has to delete. Paths that the list lacks do no harm if the
// input has all of them. Only a directory can be read in advance to find that out.
func (i *Importer) checkDelete(ctx context.Context, in Input, gaps *apiv1.Gaps) error {
	refusal := CannotDelete(i.prefix, gaps)
	if refusal == nil || i.stream || gaps.GetDenied() {
		return refusal
	}
	unlisted := gaps.GetNotReadable() + gaps.GetNotArrived()
	var paths []string
	subtract := func() error {
		if len(paths) == 0 {
			return nil
		}
		r := &apiv1.ListRequest{Prefix: i.prefix, Paths: paths, Check: apiv1.Check_CHECK_ALL}
		paths = nil
		_, err := i.env.Agent().CheckedEntries(ctx, r, func(named *apiv1.Gaps) error {
			unlisted -= named.GetNotReadable() + named.GetNotArrived()
			return nil
		}, func(*apiv1.Entry) error { return nil })
		return err
	}
	err := in.Read(func(v *convert.Value) error {
		name := strings.TrimPrefix(v.Name, "/")
		path := cli.PathBelow(i.prefix, name)
		if v.Remark == "" && mirror.LeftOut(name) == "" && !strings.Contains("/"+name, "/.syncagent") && checkWritable(path) == nil {
			paths = append(paths, path)
		}
		if len(paths) < maxBatchPaths {
			return nil
		}
		return subtract()
	})
	if err == nil {
		err = subtract()
	}
	if err == nil && unlisted != 0 {
		return refusal
	}
	return err
}
