package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// Callers find these methods by type assertions, which would fail silently.
var (
	_ mirror.Sink      = Source{}
	_ mirror.Renewer   = Source{}
	_ template.Awaiter = Source{}
)

// parallelFetches is how many values are requested at the same time.
const parallelFetches = 16

// Source gives mirrors and templates the values of an agent, and takes their edits: it is the only mirror.Source, mirror.Sink and
// template.Store. The agent's own mirrors and mirrors in other processes differ only in the transport of its calls.
type Source struct {
	Client *client.Client // in another process
	Prefix string         // that a template reads below, by Client; empty: all

	direct  *kv.Direct   // in the agent, in place of Client
	log     *slog.Logger // for the warnings about a write; nil: they are dropped
	forward *forwardOnly // around Client; nil: it has one agent, or nothing is remembered
	hasText func() bool  // reports whether its template has read values before; nil: it has not
}

// InAgent returns the Source for the agent's own mirrors and templates, which calls the store without HTTP.
func InAgent(store kv.Store) Source { return Source{direct: kv.NewDirect(store)} }

// WithLog returns a copy of s that logs the agent's warnings about its writes.
func WithLog(s Source, log *slog.Logger) Source {
	s.log = log
	return s
}

func (s Source) agent() transport {
	if s.direct != nil {
		return s.direct
	}
	if s.forward != nil {
		return s.forward
	}
	return overHTTP{s.Client}
}

// List implements mirror.Source.
func (s Source) List(ctx context.Context, prefix string, fn func(mirror.File) error) (string, error) {
	cursor, err := s.agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix}, func(e *apiv1.Entry) error {
		f, err := fileOf(e)
		if err != nil {
			return err
		}
		return fn(f)
	})
	if _, ok := errors.AsType[*connect.Error](err); ok {
		err = api.ErrorOf(err) // its text is the better one for the log
	}
	return cursor, s.markDenial(ctx, prefix, err)
}

// Fetch implements mirror.Source. Small values that are shown come many at a time.
func (s Source) Fetch(ctx context.Context, versions map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	came := map[string]bool{}
	paths := slices.Sorted(maps.Keys(versions)) // neighbours lie together in the store
	for some := range slices.Chunk(paths, api.MaxListed) {
		_, err := s.agent().Entries(ctx, &apiv1.ListRequest{Paths: some, Values: true}, func(e *apiv1.Entry) error {
			f, err := fileOf(e)
			if v := versions[f.Path]; err != nil || e.GetLarge() || !v.IsZero() && v != f.Version {
				return err
			}
			came[f.Path] = true
			return fn(f, bytes.NewReader(e.GetValue()))
		})
		if err != nil {
			return err
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelFetches)
	var one sync.Mutex // fn is not called concurrently
	for _, path := range paths {
		if came[path] {
			continue
		}
		v := versions[path]
		g.Go(func() error {
			e, content, err := s.agent().Download(ctx, path, versionText(v))
			if err == nil {
				defer content.Close() //nolint:errcheck // read only
			}
			one.Lock()
			defer one.Unlock()
			if err := ctx.Err(); err != nil {
				return err
			}
			switch code := codeOf(err); {
			case code == api.CodeNotFound:
				return nil
			case !v.IsZero() && (code == api.CodeBadRequest || code == api.CodeDenied):
				return nil // it has expired, or the caller may read no history
			case code == api.CodeCorrupt || code == api.CodeInternal:
				return fn(mirror.File{Path: path}, mirror.Unreadable{Err: err}) // the other paths can be read
			case err != nil:
				return err
			}
			f, err := fileOf(e)
			if err != nil {
				return err
			}
			return fn(f, content)
		})
	}
	return g.Wait()
}

// Absences implements mirror.Source.
func (s Source) Absences(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Absence, error) {
	asked := knownRequest(versions)
	answers, err := s.agent().Known(ctx, asked)
	if err != nil {
		return nil, err
	}
	absences, err := s.confirmed(ctx, answers)
	for i, a := range answers {
		path := asked[i].GetPath()
		if why := absenceOf(a, versions[path], absences[path]); why != mirror.Gone {
			absences[path] = why
		}
	}
	return absences, err
}

// Lifetimes implements mirror.Renewer. An agent of an earlier release names only the deletes.
func (s Source) Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Lifetime, error) {
	asked := knownRequest(versions)
	answers, err := s.agent().Known(ctx, asked)
	lifetimes := make(map[string]mirror.Lifetime, len(answers))
	for i, a := range answers {
		l := mirror.Lifetime{Expires: timeOf(a.GetExpires()), Extends: a.GetExtends()}
		l.RenewedAs, _, _ = record.ParseVersion(a.GetRenewedAs()) // empty is none
		if a.GetDeleted().GetExpires() == nil {                   // else it stands for a value that has expired
			l.Deleted, _, _ = record.ParseVersion(a.GetDeleted().GetVersion())
		}
		lifetimes[asked[i].GetPath()] = l
	}
	return lifetimes, err
}

func knownRequest(versions map[string]record.Version) (asked []*apiv1.KnownRequest_Version) {
	for path, v := range versions {
		asked = append(asked, &apiv1.KnownRequest_Version{Path: path, Version: v.String()})
	}
	return asked
}

// timeOf returns the zero time for a field that is absent.
func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// absenceOf returns the reason that counts in an answer about a version. Deleted is Confirmed or Gone.
func absenceOf(a *apiv1.KnownResponse_Answer, v record.Version, deleted mirror.Absence) mirror.Absence {
	hasCause := a.GetRollout() || a.GetMissedRollout() || a.GetAccepted()
	known := a.GetKnown() || (v.IsZero() && hasCause) // a new path has no earlier version to wait for
	switch {
	case !known:
		return mirror.Late
	case a.GetWithdrawn():
		return mirror.Withdrawn
	case a.GetTakenBack():
		return mirror.TakenBack
	case a.GetRollout():
		return mirror.Rollout
	case a.GetAccepted():
		return mirror.Accepted
	case a.GetNone():
		return mirror.Never
	case a.GetExpired() && !v.IsZero():
		return mirror.Expired
	case a.GetRevoked() && deleted == mirror.Gone:
		return mirror.Revoked
	case a.GetMissedRollout() && deleted == mirror.Gone:
		return mirror.Missed
	}
	return deleted
}

// confirmed returns which of the paths were deleted for good on all hosts.
func (s Source) confirmed(ctx context.Context, gone []*apiv1.KnownResponse_Answer) (map[string]mirror.Absence, error) {
	var asked []*apiv1.KnownRequest_Version
	var paths []string
	for _, a := range gone {
		e := a.GetDeleted()
		by, _, err := record.ParseVersion(e.GetVersion())
		if e == nil || err != nil {
			continue
		}
		if c := record.Confirmation(e.GetPath(), by); record.CheckPath(c) == nil {
			asked = append(asked, &apiv1.KnownRequest_Version{Path: c, Version: record.Version{HLC: 1}.String()}) // that one or any later
			paths = append(paths, e.GetPath())
		}
	}
	absences := map[string]mirror.Absence{}
	if len(asked) == 0 {
		return absences, nil
	}
	answers, err := s.agent().Known(ctx, asked)
	for i, a := range answers {
		if a.GetDeleted() != nil {
			absences[paths[i]] = mirror.Confirmed
		}
	}
	return absences, err
}

// Watch implements mirror.Source.
func (s Source) Watch(ctx context.Context, prefix, cursor string, fn func(mirror.Change) error) error {
	r := &apiv1.WatchRequest{Prefixes: []string{prefix}, Since: cursor, Durable: true} // no file is ahead of its store
	reached := func(state uint64) { _ = fn(mirror.Change{Reached: state}) }            // a mirror takes it without an error
	err := s.agent().Watch(ctx, r, func(e *apiv1.Event) error {
		deleted := e.GetType() == apiv1.EventType_EVENT_TYPE_DELETE
		switch {
		case e.GetType() == apiv1.EventType_EVENT_TYPE_RESET:
			return mirror.ErrReset
		case e.GetType() == apiv1.EventType_EVENT_TYPE_POLICY: // what paths show comes as events of its own
			return fn(mirror.Change{Rights: true})
		case e.GetType() != apiv1.EventType_EVENT_TYPE_PUT && !deleted:
			return nil
		}
		f, err := fileOf(e.GetEntry())
		if err != nil {
			return err
		}
		return fn(mirror.Change{
			File: f, Deleted: deleted, More: e.GetMore(), Complete: f.Version.HLC.Complete(), Expiring: !f.Expires.IsZero(),
			Incoming: e.GetIncoming(),
		})
	}, reached)
	if codeOf(err) == api.CodeBadCursor {
		return fmt.Errorf("%w: %w", mirror.ErrReset, err)
	}
	return s.markDenial(ctx, prefix, err)
}

// fileOf converts an entry. An entry that a policy change removed has no version.
func fileOf(e *apiv1.Entry) (f mirror.File, err error) {
	f = mirror.File{Path: e.GetPath(), Mode: uint16(e.GetMode() & record.MaxMode), Size: e.GetSize(), Repeats: e.GetRepeats()}
	f.Expires, f.Renewed = timeOf(e.GetExpires()), e.GetRenewed() != nil
	if e.GetVersion() == "" {
		return f, nil
	}
	f.Version, _, err = record.ParseVersion(e.GetVersion())
	if err != nil {
		return f, fmt.Errorf("path %s: %w", e.GetPath(), err)
	}
	return f, nil
}

// Write implements mirror.Sink.
func (s Source) Write(ctx context.Context, edits []mirror.Edit) (record.Version, error) {
	if err := s.checkHidden(ctx, edits); err != nil {
		return record.Version{}, err
	}
	ops := make([]*apiv1.Op, len(edits))
	for i := range edits {
		ops[i] = opOf(&edits[i])
	}
	w, err := s.agent().Write(ctx, ops, edits[0].Content)
	if err != nil && api.ErrorOf(err).Message == api.UnknownField && edits[0].Past && edits[0].Content == nil { // an older agent
		return s.writeTwice(ctx, edits[0])
	}
	puts := slices.ContainsFunc(edits, func(e mirror.Edit) bool { return !e.Delete })
	if codeOf(err) == api.CodeDiskFull && !puts { // only these paths fail, so that mode both still takes the changes of other hosts
		return record.Version{}, fmt.Errorf("%w: %w; or delete the value with syncagent rm", mirror.ErrRefused, err)
	}
	if err != nil {
		return record.Version{}, editError(err)
	}
	s.warn("this host cannot know the earlier mode, so more users may be able to read the files", w.GetModeUnknown())
	s.warn("no host may read what the mirror has published", w.GetNoReader())
	v, _, err := record.ParseVersion(w.GetVersion()) // it has no index: version of the first path
	return v, err
}

// warn logs a warning about some paths of a write, if there are any.
func (s Source) warn(text string, paths []string) {
	if s.log != nil && len(paths) > 0 {
		s.log.Warn(text, "paths", len(paths), "first", paths[0])
	}
}

// writeTwice adds an edit to the history by writing it, and then what was shown before. All hosts can see the edit for a moment.
func (s Source) writeTwice(ctx context.Context, e mirror.Edit) (record.Version, error) {
	won, value, err := s.agent().Download(ctx, e.Path, e.Shown.String())
	if err != nil {
		return record.Version{}, editError(err)
	}
	defer value.Close() //nolint:errcheck // read only
	f, err := fileOf(won)
	if err != nil {
		return record.Version{}, err
	}
	e.Past = false
	v, err := s.Write(ctx, []mirror.Edit{e})
	if err == nil {
		_, err = s.Write(ctx, []mirror.Edit{{Path: e.Path, Content: value, Mode: f.Mode, Expires: f.Expires, Shown: v}})
	}
	return v, err
}

// editError returns an error of a write as mirrors know it.
func editError(err error) error {
	switch codeOf(err) {
	case api.CodePrecondition:
		return fmt.Errorf("%w: %w", mirror.ErrConflict, err)
	case api.CodeTooLarge:
		return fmt.Errorf("%w: %w", mirror.ErrTooLarge, err)
	case api.CodeDenied, api.CodeBadPath, api.CodeBadRequest, api.CodeNotArrived:
		return fmt.Errorf("%w: %w", mirror.ErrRefused, err)
	}
	return err
}

// opOf converts an edit of a mirror.
func opOf(e *mirror.Edit) *apiv1.Op {
	shown := versionText(e.Shown)
	if e.Delete {
		return &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: e.Path, AllowMissing: true, IfVersion: shown}}}
	}
	put := &apiv1.PutRequest{Path: e.Path, Value: e.Value, IfVersion: shown, IfAbsent: shown == "", Past: e.Past}
	if e.Mode != 0 {
		mode := uint32(e.Mode)
		put.Mode = &mode
	}
	if !e.Expires.IsZero() {
		put.Expiry = &apiv1.PutRequest_Expires{Expires: timestamppb.New(e.Expires)}
	}
	return &apiv1.Op{Op: &apiv1.Op_Put{Put: put}}
}

// versionText returns a version as the API takes it, where an empty text means no version.
func versionText(v record.Version) string {
	if v.IsZero() {
		return ""
	}
	return v.String()
}

// codeOf returns the code of an error of either transport; empty for nil.
func codeOf(err error) api.Code {
	if err == nil {
		return ""
	}
	return kv.ErrorOf(err).Code
}
