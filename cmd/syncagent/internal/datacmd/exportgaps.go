package datacmd

import (
	"context"
	"errors"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/shell"
)

// judgeExport fails an export that would lack values which this host may read, and warns if the policy hides some.
func judgeExport(env *cli.Env, r *apiv1.ListRequest, gaps *apiv1.Gaps) error {
	prefix := r.GetPrefix()
	if e := api.ErrorOf(api.NotArrivedError(prefix, gaps.GetNotArrived()+gaps.GetOutdated())); e != nil {
		return e.WithHint("%s\n--partial exports what is here", e.Hint)
	}
	if hidden := api.HiddenError(prefix, gaps); hidden != nil && r.GetCheck() == apiv1.Check_CHECK_ALL {
		env.Warn("the export may be incomplete: %v", hidden)
		env.Hint("do not import it with --delete; --partial ends this warning")
		if readers := gaps.GetReaders(); len(readers) > 0 {
			env.Hint("a whole export comes from a host that may read all of %s: %s", prefix, strings.Join(readers, ", "))
		}
	}
	return nil
}

var errHadValue = errors.New("the prefix had a value")

// checkEmptyExport returns an error unless the values below a prefix are known to be deleted. Otherwise the prefix is probably mistyped,
// and its export must not replace a file that has content.
func checkEmptyExport(ctx context.Context, env *cli.Env, o exportOptions, prefix, dest string) error {
	if o.backup == "" {
		_, err := env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Deleted: true}, func(e *apiv1.Entry) error {
			if e.GetPath() == prefix {
				return nil
			}
			return errHadValue
		})
		if errors.Is(err, errHadValue) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return api.Errorf(api.CodeNotFound, "nothing below %s, so %s stays as it is", prefix, dest).
		WithHint("check the prefix with `syncagent ls`; if it is right, remove %s first", shell.Quote(dest))
}
