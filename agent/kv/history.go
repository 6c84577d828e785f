package kv

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

const (
	defaultHistory = 100
	maxHistory     = 1000
)

// History serves the known versions of one path.
func (s *Service) History(ctx context.Context, r *connect.Request[apiv1.HistoryRequest]) (*connect.Response[apiv1.HistoryResponse], error) {
	limit := cmp.Or(int(r.Msg.GetLimit()), defaultHistory)
	if limit < 0 || limit > maxHistory {
		return nil, BadRequest("limit: want 1 to %d, not %d", maxHistory, limit)
	}
	only, err := PreconditionOf(r.Msg.GetVersion(), false)
	if err != nil {
		return nil, err
	}
	before, _, err := record.ParseVersion(r.Msg.GetBefore())
	if err != nil && r.Msg.GetBefore() != "" {
		return nil, BadRequest("before: %v", err)
	}
	snap, err := s.readable(ctx, r.Msg.GetPath())
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	items, err := snap.History(r.Msg.GetPath(), r.Msg.GetValues())
	if err != nil {
		return nil, err
	}
	out, l, size := &apiv1.HistoryResponse{}, Labels{Policy: s.Store.Policy()}, 0
	var signed []crdtstore.Item // by people
	for i := range items {
		listedAlready := r.Msg.GetBefore() != "" && items[i].Version.Compare(before) >= 0
		if listedAlready || (only != nil && !only.Matches(items[i].Version)) {
			continue
		}
		if len(out.Entries) == limit || size > record.MaxWriteBytes {
			out.More = true
			break
		}
		size += len(items[i].Value)
		out.Entries = append(out.Entries, l.Past(&items[i]))
		if r.Msg.GetHosts() && !l.Policy.Member(items[i].Author) {
			signed = append(signed, items[i])
		}
	}
	if len(out.Entries) == 0 {
		return nil, UnknownVersion(r.Msg.GetPath(), r.Msg.GetVersion())
	}
	out.Hosts, err = l.hostsOf(ctx, snap, signed)
	return Respond(out, err)
}

// hostsOf returns the names of the hosts that published versions of a path, without those that published their own.
func (l *Labels) hostsOf(ctx context.Context, snap Snapshot, versions []crdtstore.Item) (map[string]string, error) {
	if len(versions) == 0 {
		return nil, nil
	}
	origins, err := snap.Origins(ctx, versions)
	hosts := map[string]string{}
	for i := range versions {
		if host, ok := origins[versions[i].Version.Write]; ok && host != versions[i].Author {
			hosts[versions[i].Version.String()] = l.Name(host)
		}
	}
	return hosts, err
}

// Past is Entry for a version of history.
func (l *Labels) Past(i *crdtstore.Item) *apiv1.Entry {
	e := l.Entry(i)
	if i.Size < 0 {
		e.Size, e.Dropped, e.Awaited, e.Erased = 0, true, i.Awaited, i.Erased
	}
	return e
}

// Restore writes the value of an earlier version again, as a new version. The old mode comes back too, unless it would let more users
// read the value than the current mode does. A private version is refused at a public path. The value keeps its expiry.
func (s *Service) Restore(ctx context.Context, r *connect.Request[apiv1.RestoreRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	path := r.Msg.GetPath()
	if r.Msg.GetVersion() == "" {
		return nil, BadRequest("name a version")
	}
	op := crdtstore.Op{Path: path, Narrow: true, Restores: true}
	var err error
	op.IfVersion, err = PreconditionOf(r.Msg.GetIfVersion(), false)
	if err != nil {
		return nil, err
	}
	if err := CheckWritable(path); err != nil {
		return nil, err
	}
	item, err := s.version(ctx, path, r.Msg.GetVersion())
	if err != nil {
		return nil, err
	}
	registered, err := s.registered(ctx, s.Store.Policy(), []string{path})
	if err != nil {
		return nil, err
	}
	if item.Registration || len(registered) > 0 {
		return nil, api.RegistrationError(path)
	}
	op.Value, op.Mode = item.Value, item.Mode // no mode says nothing of now
	op.Expires, op.Recognised = item.Expires, item.Recognised
	if item.Chunks != nil {
		op.Upload, err = s.Store.Reuse(&item)
		if err != nil {
			return nil, err
		}
		defer op.Upload.Close()
		if !filemode.Private(item.Mode) {
			value := s.Store.Content(&item)
			defer value.Close() //nolint:errcheck // read only
			op.Upload.Key.Found, err = filemode.ReadsKey(value)
		}
	}
	if err != nil {
		return nil, err
	}
	return Respond(s.write(ctx, []crdtstore.Op{op}))
}

// UnknownVersion returns the error for a version that this host does not have.
func UnknownVersion(path, version string) error {
	return &api.Error{Code: api.CodeNotFound, Message: fmt.Sprintf("%s has no version %s here", path, version), Hint: "syncagent history lists the versions"}
}
