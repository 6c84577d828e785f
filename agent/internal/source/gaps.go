package source

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
)

// gaps returns what a list would lack. It returns nil if the agent is of an earlier release, and cannot tell.
func (s Source) gaps(ctx context.Context, r *apiv1.ListRequest) (lacks *apiv1.Gaps, err error) {
	note := func(gaps *apiv1.Gaps) error {
		lacks = gaps
		return errFirst
	}
	_, err = s.agent().CheckedEntries(ctx, r, note, func(*apiv1.Entry) error { return errFirst })
	if errors.Is(err, errFirst) {
		err = nil
	}
	return lacks, err
}

// Awaits implements template.Awaiter.
func (s Source) Awaits(ctx context.Context, prefix string) (bool, error) {
	gaps, err := s.gaps(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true, Check: apiv1.Check_CHECK_ARRIVED})
	if codeOf(err) == api.CodeDenied { // then nothing is on its way
		return false, nil
	}
	return gaps.GetNotArrived() > 0, err
}

// checkHidden refuses edits that would replace a later value which this host may not read.
func (s Source) checkHidden(ctx context.Context, edits []mirror.Edit) error {
	var paths []string
	for _, e := range edits {
		if !e.YieldsAfter.IsZero() {
			paths = append(paths, e.Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	gaps, err := s.gaps(ctx, &apiv1.ListRequest{Check: apiv1.Check_CHECK_ALL, Paths: paths})
	if err != nil || gaps.GetNotReadable() == 0 {
		return editError(err)
	}
	for _, e := range edits {
		if e.YieldsAfter.IsZero() {
			continue
		}
		later, err := s.gaps(ctx, &apiv1.ListRequest{Check: apiv1.Check_CHECK_ALL, Paths: []string{e.Path}, ChangedSince: e.YieldsAfter.UnixMilli()})
		if err != nil {
			return editError(err)
		}
		if later.GetNotReadable() > 0 {
			return fmt.Errorf("%w: the path has a value that this host may not read, and that counts as newer than the file; touch the file to replace it", mirror.ErrRefused)
		}
	}
	return nil
}

// AwaitFirstSync returns when the agent is not new any more. Until then it holds each list open for a moment, and refuses it. Other
// errors are left to the calls that follow.
func AwaitFirstSync(ctx context.Context, s Source, log *slog.Logger) {
	says := log != nil && s.direct == nil // the agent says it for all its mirrors
	wasNew := false
	for ctx.Err() == nil {
		_, err := s.gaps(ctx, &apiv1.ListRequest{Paths: []string{"/first-sync"}}) // any path will do
		switch code := codeOf(err); {
		case code == api.CodeNotArrived:
			if says && !wasNew {
				log.Info("the files stay as they are until this host has finished its first sync")
			}
			wasNew = true
		case wasNew && slices.Contains([]api.Code{api.CodeUnreachable, api.CodeStopping, api.CodeCanceled}, code):
			// The agent restarts. As an error, this would be an alarm until the first sync.
			pause.For(ctx, time.Second)
		default:
			return
		}
	}
}
