package kv

import (
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// This file has the calls of the service Erasures that need only this host.

const (
	maxPlannedVersions = 1000 // that are listed for one path
	plannedAtOnce      = 64   // paths in one message
)

// Plan streams what an erasure would do.
func (s *Service) Plan(ctx context.Context, r *connect.Request[apiv1.ErasurePlanRequest], stream *connect.ServerStream[apiv1.ErasurePlanResponse]) error {
	plans, err := s.planErasure(ctx, r.Msg)
	if err != nil {
		return err
	}
	labels := Labels{Policy: s.Store.Policy()}
	for some := range slices.Chunk(plans, plannedAtOnce) {
		out := &apiv1.ErasurePlanResponse{Hlc: s.hlcNow()}
		for i := range some {
			out.Paths = append(out.Paths, labels.planned(&some[i]))
		}
		if err := stream.Send(out); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) hlcNow() string { return record.HLCFromMilli(s.Now().UnixMilli()).String() }

// planErasure returns the plan if the caller may read all of its paths, which include the copies in rollouts.
func (s *Service) planErasure(ctx context.Context, r *apiv1.ErasurePlanRequest) ([]erasure.PathPlan, error) {
	path, err := record.CleanPrefix(r.GetPath())
	if err != nil {
		return nil, err
	}
	rights := s.Store.Policy()
	if rights == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	denied := func(path string) error {
		return s.withHosts(ctx, access.CallerOf(ctx).Denied("read "+path), toRead, path)
	}
	if !s.reads(ctx, rights, path) {
		return nil, denied(path)
	}
	if err := CheckSynced(ctx, s.Store, path); err != nil {
		return nil, err
	}
	var plans []erasure.PathPlan
	untilArrived(ctx, func() bool {
		err = s.withSnapshot(func(snap Snapshot) (err error) {
			plans, err = snap.PlanErasure(ctx, path, r.GetRecursive())
			return err
		})
		return notArrived(err)
	})
	hidden := func(p erasure.PathPlan) bool {
		return len(p.Versions) > 0 && p.Path != "" && !s.reads(ctx, rights, p.Path)
	}
	if slices.ContainsFunc(plans, hidden) {
		return nil, access.CallerOf(ctx).Denied("read the copies of " + path + " in rollouts")
	}
	for i := range plans {
		plans[i].ConflictCopies = slices.DeleteFunc(plans[i].ConflictCopies, func(name string) bool { return !s.reads(ctx, rights, name) })
	}
	return plans, err
}

func (s *Service) withSnapshot(fn func(Snapshot) error) error {
	snap, err := s.Store.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	return fn(snap)
}

func (l *Labels) planned(p *erasure.PathPlan) *apiv1.PlannedErasure {
	listed := p.Versions[:min(len(p.Versions), maxPlannedVersions)]
	out := &apiv1.PlannedErasure{
		Path: p.Path, Items: erasure.AppendItems(nil, p.Items), NewItems: erasure.AppendItems(nil, p.New),
		MoreVersions: int64(len(p.Versions) - len(listed)), Newer: int64(p.Newer),
		Stays: p.Stays, ForgetsMode: p.ForgetsMode, Empty: p.Empty, ConflictCopies: p.ConflictCopies,
	}
	for _, v := range listed {
		out.Versions = append(out.Versions, l.Entry(&crdtstore.Item{Version: v.Version, Author: v.Author}))
	}
	return out
}

// Publish stores an order that an admin has signed. The store judges the signature, so the caller needs no right to any path.
func (s *Service) Publish(ctx context.Context, r *connect.Request[apiv1.PublishOrderRequest]) (*connect.Response[apiv1.PublishOrderResponse], error) {
	w, err := record.ParseWrite(r.Msg.GetWrite(), s.Self)
	if err != nil {
		return nil, BadRequest("order: %v", err)
	}
	if w.Sig == nil { // it would be taken for our own
		return nil, BadRequest("order: it has no signature of an admin")
	}
	err = s.Store.PublishOrder(ctx, w)
	if errors.Is(err, record.ErrFormat) {
		return nil, BadRequest("order: %v", err)
	}
	return Respond(&apiv1.PublishOrderResponse{}, err)
}

// Orders streams the accepted orders.
func (s *Service) Orders(_ context.Context, _ *connect.Request[apiv1.OrdersRequest], stream *connect.ServerStream[apiv1.OrdersResponse]) error {
	orders, err := s.Store.Orders()
	if err != nil {
		return err
	}
	for _, o := range orders {
		unfounded, err := s.unfounded(o.Items)
		if err != nil {
			return err
		}
		err = stream.Send(&apiv1.OrdersResponse{
			Author: o.Author.String(), SignedHlc: o.At.String(), Hlc: s.hlcNow(),
			Items: erasure.AppendItems(nil, o.Items), UnfoundedItems: erasure.AppendItems(nil, unfounded),
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// unfounded returns the floors at or above which this host knows no version. A thief of the admin key may have invented them.
func (s *Service) unfounded(items []erasure.Item) (floors []erasure.Item, err error) {
	err = s.withSnapshot(func(snap Snapshot) error {
		for _, i := range items {
			if !i.IsFloor() {
				continue
			}
			known, err := snap.HasSlotFrom(i.Path, i.Version)
			if err != nil {
				return err
			}
			if !known {
				floors = append(floors, i)
			}
		}
		return nil
	})
	return floors, err
}
