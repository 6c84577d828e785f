package valuecmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/text/shell"
)

// edited is an edit that has ended.
type edited struct {
	path     string
	opened   string            // the version that the editor got; empty: there was none
	original [sha256.Size]byte // the hash of its content
	result   string            // the version that the edit has left, perhaps without its index; empty: none
}

// checkRivals follows a wait that has succeeded. The condition of an edit holds only on its own host, so a write on another one may
// have replaced it, or been replaced by it.
func (e edited) checkRivals(ctx context.Context, env *cli.Env, w *writer.Writer) error {
	if !w.Waits() || e.result == "" {
		return nil
	}
	behind := w.CatchUpWithAwaited(ctx, e.path)
	awaited := env.CheckArrived(ctx, e.path, e.path)
	history, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: e.path})
	winner, loser := e.rivals(ctx, env, history.GetEntries())
	doubt := cmp.Or(behind, awaited, err)
	var failure *api.Error
	switch {
	case winner != nil:
		failure = api.Errorf(api.CodeReplicas, "%s does not have your text: a later write by %s has replaced it", e.path, api.AuthorOf(winner))
	case loser != nil:
		failure = api.Errorf(api.CodeReplicas, "your edit of %s has replaced a write by %s that it had not seen", e.path, api.AuthorOf(loser))
	case doubt != nil:
		failure = api.Errorf(api.CodeReplicas, "stored, but cannot tell whether other writes have changed %s: %v", e.path, api.ErrorOf(doubt))
	default:
		return nil
	}
	return failure.WithHint("`syncagent history %s` lists the versions; edit the value again if it lacks a change", shell.Quote(e.path))
}

// rivals returns the newest version if it has another text than the result, or else the one that the result has replaced unseen. The
// same edit by somebody else and a renewal of the opened value lose nothing. History has the newest version first.
func (e edited) rivals(ctx context.Context, env *cli.Env, history []*apiv1.Entry) (winner, loser *apiv1.Entry) {
	if len(history) == 0 {
		return nil, nil
	}
	own := slices.IndexFunc(history, func(v *apiv1.Entry) bool { return strings.HasPrefix(v.GetVersion(), e.result) })
	if own < 0 {
		return history[0], nil
	}
	has := func(v *apiv1.Entry, want [sha256.Size]byte) bool {
		sum, err := contentSum(ctx, env, v)
		return err == nil && sum == want
	}
	likeResult := func(v *apiv1.Entry) bool {
		sum, err := contentSum(ctx, env, history[own])
		return err == nil && has(v, sum)
	}
	if own > 0 && !likeResult(history[0]) {
		return history[0], nil
	}
	if own == len(history)-1 {
		return nil, nil
	}
	below := history[own+1]
	expired := below.GetExpires() != nil && below.GetExpires().AsTime().Before(time.Now())
	stillAbsent := e.opened == "" && (below.GetDeleted() || below.GetDropped() || expired)
	if below.GetVersion() <= e.opened || stillAbsent || has(below, e.original) || likeResult(below) {
		return nil, nil
	}
	return nil, below
}
