package batch

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

var errGapsFirst = errors.New("the gaps come first")

// Gaps returns what a list with a check lacks, without reading the list. It returns nil if the agent cannot tell.
func Gaps(ctx context.Context, agent *client.Client, r *apiv1.ListRequest) (lacks *apiv1.Gaps) {
	r = proto.CloneOf(r)
	r.NoEntries = true
	_, _ = agent.CheckedEntries(ctx, r, func(gaps *apiv1.Gaps) error {
		lacks = gaps
		return errGapsFirst
	}, func(*apiv1.Entry) error { return errGapsFirst })
	return lacks
}

// CannotDelete returns an error if a prefix may have paths that its list lacks, so that a command could not delete them.
func CannotDelete(prefix string, gaps *apiv1.Gaps) error {
	err := cmp.Or(api.HiddenError(prefix, gaps), api.AwaitedError(prefix, gaps, false))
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

// WouldRefuse returns the error with which a preview ends if the real run would be refused. It has the same code, and is nil for nil.
func WouldRefuse(refusal error) error {
	if refusal == nil {
		return nil
	}
	e := api.ErrorOf(refusal)
	return api.Errorf(e.Code, "the real run will be refused: %w", e).WithHint("%s", e.Hint)
}
