package server

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/dirsize"
)

// service serves all services but KV, Writes and Erasures. The calls that ask other hosts come from its Querier.
type service struct {
	Options
	*fleet.Querier
	started time.Time
	branch  string                // see apiv1.ShowResponse
	busy    func() []*apiv1.Alarm // the limits of the server that are used up
	dirSize dirsize.Meter
}

// ready reports whether the agent can take requests of all kinds.
func (s *service) ready() bool { return s.Serves() && !s.DiskHangs() }

func (s *service) Peers(ctx context.Context, _ *connect.Request[apiv1.PeersRequest]) (*connect.Response[apiv1.PeersResponse], error) {
	if access.CallerOf(ctx).Control {
		s.Options.Peers.DialRest(ctx) // or members that run would be listed as away
	}
	r := &apiv1.PeersResponse{Peers: s.Options.Peers.Peers(), Paused: s.Options.Peers.Paused()}
	if !access.CallerOf(ctx).Control {
		r.Peers = publicPeers(r.Peers)
	}
	return connect.NewResponse(r), nil
}

func (s *service) PausePeers(ctx context.Context, _ *connect.Request[apiv1.PausePeersRequest]) (*connect.Response[apiv1.PausePeersResponse], error) {
	s.Options.Peers.Pause()
	s.Alarms.Raise(alarmcode.Paused, "", "all connections to peers are closed until syncagent peers resume")
	return connect.NewResponse(&apiv1.PausePeersResponse{}), nil
}

func (s *service) ResumePeers(ctx context.Context, _ *connect.Request[apiv1.ResumePeersRequest]) (*connect.Response[apiv1.ResumePeersResponse], error) {
	s.Options.Peers.Resume()
	s.Alarms.Clear(alarmcode.Paused, "")
	return connect.NewResponse(&apiv1.ResumePeersResponse{}), nil
}

func (s *service) ID(ctx context.Context, _ *connect.Request[apiv1.IDRequest]) (*connect.Response[apiv1.IDResponse], error) {
	r := &apiv1.IDResponse{Name: s.Name, PeerId: s.Self.String(), Addrs: s.Options.Peers.Addrs()}
	if s.Alias != nil {
		r.Name = cmp.Or(s.Alias(), r.Name)
	}
	r.Self = access.CallerOf(ctx).NameIn(s.Store.Policy(), s.Self)
	r.Members = s.Options.Peers.MemberAddrs()
	return connect.NewResponse(r), nil
}

func (s *service) ConfirmMirror(ctx context.Context, r *connect.Request[apiv1.ConfirmMirrorRequest]) (*connect.Response[apiv1.ConfirmMirrorResponse], error) {
	var mayWrite func(string) bool
	if r.Msg.GetAllHosts() {
		caller, rights := access.CallerOf(ctx), s.Store.Policy()
		mayWrite = func(path string) bool { return rights != nil && caller.MayWrite(rights, path) }
	}
	return kv.Respond(s.Mirrors.Confirm(ctx, r.Msg, mayWrite))
}

func (s *service) ResetMirror(ctx context.Context, r *connect.Request[apiv1.ResetMirrorRequest]) (*connect.Response[apiv1.ResetMirrorResponse], error) {
	return kv.Respond(s.Mirrors.Reset(ctx, r.Msg.GetName(), r.Msg.GetDryRun()))
}

func (s *service) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	return kv.Respond(s.Options.Mirrors.Report(ctx, r.Msg))
}

func (s *service) Scrub(ctx context.Context, _ *connect.Request[apiv1.ScrubRequest]) (*connect.Response[apiv1.ScrubResponse], error) {
	return kv.Respond(&apiv1.ScrubResponse{}, s.Store.RequestScrub())
}

func (s *service) Reload(ctx context.Context, _ *connect.Request[apiv1.ReloadRequest]) (*connect.Response[apiv1.ReloadResponse], error) {
	// The file may be on a mount that hangs, and a stop of the agent waits for all requests.
	var (
		answer *apiv1.ReloadResponse
		err    error
		done   = make(chan struct{})
	)
	go func() {
		defer close(done)
		answer, err = s.Options.Reload()
	}()
	select {
	case <-done:
		return kv.Respond(answer, err)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Status describes the agent: in full to callers that may control it, to others without names of paths.
func (s *service) Status(ctx context.Context, _ *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	r, c := s.status(), access.CallerOf(ctx)
	r.Alarms = append(r.Alarms, s.busy()...)
	switch {
	case !c.Control:
		r = publicStatus(r)
	case c.CheckReadAll(s.Store.Policy(), "") != nil:
		r = api.WithoutQuotes(r)
	}
	return connect.NewResponse(api.ServicesByDir(r)), nil
}

func (s *service) status() *apiv1.StatusResponse {
	stats := s.Store.Stats()
	r := &apiv1.StatusResponse{
		Name:            s.Name,
		PeerId:          s.Self.String(),
		Network:         s.Network.String(),
		Version:         s.Version,
		UptimeS:         time.Since(s.started).Seconds(),
		Ready:           s.ready(),
		Entries:         stats.Entries,
		ViewDigest:      hex.EncodeToString(stats.ViewDigest[:]),
		BlockDigest:     hex.EncodeToString(stats.BlockDigest[:]),
		Blocks:          stats.Blocks,
		Heads:           int64(stats.Heads),
		Pending:         int64(stats.Parked),
		MissingEntries:  int64(stats.Missing),
		WithheldEntries: stats.Withheld,
		DiskFree:        stats.DiskFree,
		DiskUsed:        s.dirSize.Bytes(s.Page.DataDir),
		Alarms:          s.Alarms.Messages(),
		Peers:           s.Options.Peers.Peers(),
		Paused:          s.Options.Peers.Paused(),
		Indexes:         s.Indexes.Status(),
		NotSynced:       s.Store.Unsynced(),
	}
	if s.Joining != nil {
		r.Joining = s.Joining()
	}
	if p := s.Store.Policy(); p != nil {
		r.PolicySerial, r.PolicyHash = p.Serial(), hashOf(p)
		r.Notices = s.endingInvitations(p)
	}
	if len(r.Joining) == 0 { // these lines name the same addresses
		r.Notices = append(r.Notices, s.cutOff()...)
	}
	conflicts, _ := s.Mirrors.Conflicts()
	r.Notices = append(r.Notices, conflicts...)
	if h := s.Store.History(); !h.Measured.IsZero() {
		r.OwnHistory = ownHistory(h)
	}
	r.Mirrors, r.Triggers = s.Mirrors.Status()
	alarm.NameMirrors(r.Alarms, r.Mirrors)
	r.Registrations = s.Registrations.Status()
	return r
}

// publicStatus copies the fields of a status that every caller may see. A new field is hidden until it is added here: it
// must neither name a path nor quote a message or the output of a command, which can.
func publicStatus(r *apiv1.StatusResponse) *apiv1.StatusResponse {
	public := &apiv1.StatusResponse{
		Name: r.Name, PeerId: r.PeerId, Network: r.Network, Version: r.Version, UptimeS: r.UptimeS, Ready: r.Ready,
		Entries: r.Entries, ViewDigest: r.ViewDigest, BlockDigest: r.BlockDigest, Blocks: r.Blocks, Heads: r.Heads,
		Pending: r.Pending, MissingEntries: r.MissingEntries, WithheldEntries: r.WithheldEntries,
		PolicySerial: r.PolicySerial, PolicyHash: r.PolicyHash, DiskFree: r.DiskFree, DiskUsed: r.DiskUsed, Paused: r.Paused,
		Peers: publicPeers(r.Peers), NotSynced: r.NotSynced,
	}
	for _, a := range r.Alarms {
		seen := &apiv1.Alarm{Code: a.Code, Since: a.Since, Hint: a.Hint, Cause: a.Cause, Name: a.Name, Position: a.Position}
		if i := slices.IndexFunc(r.Mirrors, func(m *apiv1.Mirror) bool { return alarm.OfMirror(a, m) }); i >= 0 {
			seen.Subject = publicName(r.Mirrors[i], i)
		}
		public.Alarms = append(public.Alarms, seen)
	}
	for _, n := range r.Notices {
		if n.Code == noticeCutOff { // it has only addresses and their errors, as the peers do
			public.Notices = append(public.Notices, n)
		}
	}
	for i, m := range r.Mirrors {
		public.Mirrors = append(public.Mirrors, &apiv1.Mirror{
			Name: publicName(m, i), Mode: m.Mode, State: m.State, Cause: m.Cause, Files: m.Files, Pending: m.Pending,
		})
	}
	for _, t := range r.Triggers {
		public.Triggers = append(public.Triggers, &apiv1.Trigger{Runs: t.Runs, LastExit: t.LastExit, Pending: t.Pending})
	}
	for _, x := range r.Indexes {
		public.Indexes = append(public.Indexes, &apiv1.Index{Name: x.Name, Entries: x.Entries, Values: x.Values, LeftOut: x.LeftOut, Ready: x.Ready})
	}
	return public
}

// publicPeers is publicStatus for peers.
func publicPeers(list []*apiv1.Peer) []*apiv1.Peer {
	public := make([]*apiv1.Peer, len(list))
	for i, p := range list {
		public[i] = &apiv1.Peer{
			PeerId: p.PeerId, Alias: p.Alias, Name: p.Name, Version: p.Version, Connected: p.Connected, Addr: p.Addr, Error: p.Error,
			LagBlocks: p.LagBlocks, Equal: p.Equal, LastSyncS: p.LastSyncS, RttMs: p.RttMs, ClockSkewMs: p.ClockSkewMs, PolicySerial: p.PolicySerial,
		}
	}
	return public
}

// publicName is what the ith mirror is called where names of paths do not belong: without a name of its own it is called
// by its prefix or directory elsewhere.
func publicName(m *apiv1.Mirror, i int) string { return cmp.Or(alarm.MirrorNames(m, i)) }

func (s *service) Compact(ctx context.Context, r *connect.Request[apiv1.CompactRequest]) (*connect.Response[apiv1.CompactResponse], error) {
	h, err := s.Store.Measure(ctx)
	if err != nil {
		return nil, err
	}
	answer := &apiv1.CompactResponse{OwnHistory: ownHistory(h)}
	if !r.Msg.GetDryRun() {
		answer.DroppedBytes, err = s.Store.Compact(ctx)
		if errors.Is(err, crdtstore.ErrHistoryStays) {
			answer.OwnHistory.Stays, err = err.Error(), nil
		}
	}
	return kv.Respond(answer, err)
}

// Progress serves how far the compaction or a comparison is. Its answer names no path.
func (s *service) Progress(_ context.Context, r *connect.Request[apiv1.ProgressRequest]) (*connect.Response[apiv1.ProgressResponse], error) {
	if r.Msg.GetPeerId() == "" {
		p := s.Store.Compacting()
		return connect.NewResponse(&apiv1.ProgressResponse{Doing: p.Doing, Unit: p.Unit, Done: p.Done, Total: p.Total}), nil
	}
	return connect.NewResponse(s.CompareProgress(r.Msg.GetPeerId())), nil
}

func ownHistory(h crdtstore.History) *apiv1.OwnHistory {
	return &apiv1.OwnHistory{Bytes: h.Bytes, NeededBytes: h.Needed, Stays: h.Stays, Weighed: timestamppb.New(h.Measured)}
}
