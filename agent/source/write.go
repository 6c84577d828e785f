package source

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// This file publishes the local edits of a mirror in mode push or both, as writes to the store.

// Write implements mirror.Sink. It makes all edits as one atomic write, and returns the version of the first. Each edit requires that
// its path still has the version Edit.Shown, which the mirror last saw there.
func (s Source) Write(ctx context.Context, edits []mirror.Edit) (record.Version, error) {
	if err := s.checkHidden(ctx, edits); err != nil {
		return record.Version{}, err
	}
	if err := s.checkRegistered(ctx, edits); err != nil {
		return record.Version{}, err
	}
	ops := make([]*apiv1.Op, len(edits))
	for i := range edits {
		ops[i] = opOf(&edits[i])
	}
	w, err := s.agent().Write(ctx, ops, edits[0].Content)
	puts := slices.ContainsFunc(edits, func(e mirror.Edit) bool { return !e.Delete })
	if kv.CodeOf(err) == api.CodeDiskFull && !puts { // ErrRefused fails only these paths, so the mirror still takes changes of other hosts
		return record.Version{}, fmt.Errorf("%w: %w; or delete the value with syncagent rm", mirror.ErrRefused, err)
	}
	if err != nil {
		return record.Version{}, editError(err)
	}
	s.warn("no host may read what the mirror has published", w.GetNoReader())
	v, _, err := record.ParseVersion(w.GetVersion()) // the version of a write is also that of its first edit
	return v, err
}

// KeptModes implements mirror.ModeKeeper.
func (s Source) KeptModes(ctx context.Context, paths []string) (map[string]uint16, error) {
	answers, err := s.agent().PathModes(ctx, paths)
	if err != nil {
		return nil, editError(err)
	}
	kept := map[string]uint16{}
	for i, answer := range answers[:min(len(answers), len(paths))] {
		if before := api.BeforeOf(answer); before.Known() {
			kept[paths[i]] = before.Mode
		}
	}
	return kept, nil
}

// checkRegistered refuses edits of paths that belong to a registration. A file would make an ordinary value of it, which outlasts its host.
func (s Source) checkRegistered(ctx context.Context, edits []mirror.Edit) error {
	paths := make([]string, len(edits))
	for i, e := range edits {
		paths[i] = e.Path
	}
	registered, err := s.agent().Registered(ctx, paths)
	if len(registered) > 0 {
		return fmt.Errorf("%w: it belongs to a registration, which only its host writes; undo the change of the file, or exclude it", mirror.ErrRefused)
	}
	return editError(err)
}

// checkHidden refuses edits that would replace a hidden value: one that this host may not read, and that was written after the edit's
// time YieldsAfter. If the mirror could see that value, it would take it and give up the edit. Edits without that time always pass.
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
	// One question about all paths usually finds no unreadable value, which saves the question about each.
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

// warn logs a warning about some paths of a write, if there are any.
func (s Source) warn(text string, paths []string) {
	if s.log != nil && len(paths) > 0 {
		s.log.Warn(text, "paths", len(paths), "first", paths[0])
	}
}

// editError wraps an error of the API in the error of package mirror that says what to do about the edit. It returns other errors
// as they are, and the mirror retries the write after those.
func editError(err error) error {
	switch kv.CodeOf(err) {
	case api.CodePrecondition:
		return fmt.Errorf("%w: %w", mirror.ErrConflict, err)
	case api.CodeTooLarge:
		return fmt.Errorf("%w: %w", mirror.ErrTooLarge, err)
	case api.CodeDenied, api.CodeBadPath, api.CodeBadRequest, api.CodeNotArrived:
		return fmt.Errorf("%w: %w", mirror.ErrRefused, err)
	case api.CodeModeUnknown:
		return fmt.Errorf("%w: %w; name the mode once with syncagent put PATH @FILE --mode MODE", mirror.ErrRefused, err)
	}
	return err
}

// opOf converts an edit to a put or a delete of the API.
func opOf(e *mirror.Edit) *apiv1.Op {
	shown := kv.VersionText(e.Shown)
	if e.Delete {
		return &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: e.Path, AllowMissing: true, IfVersion: shown}}}
	}
	put := &apiv1.PutRequest{Path: e.Path, Value: e.Value, IfVersion: shown, IfAbsent: shown == "", DefaultMode: e.NoMode, Past: e.Past}
	if e.Mode != 0 {
		mode := uint32(e.Mode)
		put.Mode = &mode
	}
	if !e.Expires.IsZero() {
		put.Expiry = &apiv1.PutRequest_Expires{Expires: timestamppb.New(e.Expires)}
	}
	return &apiv1.Op{Op: &apiv1.Op_Put{Put: put}}
}
