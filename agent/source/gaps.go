package source

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/sys/pause"
)

// This file asks the agent about gaps. A gap is a value that exists but is missing from a list, because it has not arrived from
// another host yet, or because this host may not read it.

// gaps returns the counts of the values that the list r would lack, without reading that list.
func (s Source) gaps(ctx context.Context, r *apiv1.ListRequest) (lacks *apiv1.Gaps, err error) {
	r.NoEntries = true
	note := func(gaps *apiv1.Gaps) error {
		lacks = gaps
		return errStopList
	}
	_, err = s.agent().CheckedEntries(ctx, r, note, func(*apiv1.Entry) error { return errStopList })
	if errors.Is(err, errStopList) {
		err = nil
	}
	return lacks, err
}

// Awaits implements template.Awaiter. It reports whether the agent knows of values below a prefix that have not arrived yet.
func (s Source) Awaits(ctx context.Context, prefix string) (bool, error) {
	gaps, err := s.gaps(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true, Check: apiv1.Check_CHECK_ARRIVED})
	if kv.CodeOf(err) == api.CodeDenied { // the agent fetches no values that it may not read
		return false, nil
	}
	return gaps.GetNotArrived() > 0, err
}

// AwaitFirstSync returns when the agent has finished its first sync with another host, or when ctx ends. Before that its store is
// incomplete, so a mirror must not act on it. Log may be nil.
//
// Until the first sync, the agent delays each list for a moment and then refuses it, which sets the pace of the loop. Any other error
// ends the wait, and the mirror's next call reports it.
func AwaitFirstSync(ctx context.Context, s Source, log *slog.Logger) {
	logs := log != nil && s.direct == nil // the agent logs this once for all its own mirrors
	wasNew := false
	for ctx.Err() == nil {
		_, err := s.gaps(ctx, &apiv1.ListRequest{Paths: []string{"/first-sync"}}) // any path will do
		switch code := kv.CodeOf(err); {
		case code == api.CodeNotArrived:
			if logs && !wasNew {
				log.Info("the files stay as they are until this host has finished its first sync")
			}
			wasNew = true
		case wasNew && slices.Contains([]api.Code{api.CodeUnreachable, api.CodeStopping, api.CodeCanceled}, code):
			// The agent is restarting. If the wait ended here, the mirror would fail and raise an alarm until the first sync.
			pause.For(ctx, time.Second)
		default:
			return
		}
	}
}
