package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/progress"
)

// A host that goes may have the only copy of what it wrote. Others fetch it as always; this host only has to stay until, for each of its
// values, one member that may read it says that it is stored there.

const (
	defaultLeave = time.Minute
	leaveBatch   = 16 << 10 // values that are asked for at a time, unless one write has more
	stopWrites   = 1024     // a stop asks for so many of the last writes: older ones had their time
	nextReader   = 100 * time.Millisecond
	leavePoll    = 20 * time.Millisecond
)

var errOlderMembers = errors.New("other hosts have all writes of this one, but those that it reaches run an earlier release, which frees no place")

// Leaver is the part of a crdtstore.Store that a host needs to leave.
type Leaver interface {
	OwnWrites(ctx context.Context, fn func(values []crdtstore.Item) (more bool)) error
	Leave(ctx context.Context) error
}

// Leave hands over all writes of this host, and then frees its place.
func (q *Querier) Leave(ctx context.Context, r *connect.Request[apiv1.LeaveRequest]) (*connect.Response[apiv1.LeaveResponse], error) {
	timeout, err := timeoutOf(r.Msg.GetTimeout(), defaultLeave)
	if err != nil {
		return nil, err
	}
	o := q.own
	if o.Leaver == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this agent cannot leave"))
	}
	if !o.Store.Policy().Member(o.Self) {
		return nil, &api.Error{Code: api.CodePrecondition, Message: "this host is no member, so no other host takes its writes",
			Hint: "`syncagent status` says why"}
	}
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	ctx, cancelTimeout := context.WithTimeout(ctx, timeout)
	defer cancelTimeout()
	out, err := o.handOver(ctx, 0)
	if err == nil {
		out.Invited = o.Store.Policy().Invited(o.Self)
		err = o.freePlace(ctx)
	}
	if errors.Is(err, errOlderMembers) {
		return nil, &api.Error{Code: api.CodeReplicas, Message: err.Error(), Err: err,
			Hint: "this host can go; upgrade the others, or free its place with `syncagent acl retire`"}
	}
	if err != nil {
		return nil, &api.Error{Code: api.CodeReplicas, Message: err.Error(), Err: err,
			Hint: "keep this agent running and try again, with a longer --timeout; `syncagent hosts` shows which hosts are reached"}
	}
	return connect.NewResponse(out), nil
}

// BeforeStop is Leave for an agent that stops whatever the outcome. It hands over the last writes only, and gives up as soon as no member
// is connected.
func (o Responder) BeforeStop(ctx context.Context) error {
	if !o.Store.Policy().Member(o.Self) {
		return nil
	}
	unsaid := o.Leaver.Leave(ctx) // also without a connection: a later sync tells others until when this host ran
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	if len(o.connectedMembers()) == 0 {
		return unsaid
	}
	watching.Go(func() {
		defer cancel()
		for pause.For(ctx, nextReader) {
			if len(o.connectedMembers()) == 0 {
				return
			}
		}
	})
	_, err := o.handOver(ctx, stopWrites)
	if unsaid != nil {
		return errors.Join(err, unsaid)
	}
	unconfirmed := o.awaitFree(ctx)
	if errors.Is(unconfirmed, errOlderMembers) { // nothing is lost, and a later start would not help
		return err
	}
	return errors.Join(err, unconfirmed)
}

// connectedMembers returns the other members that this host has a connection to.
func (o Responder) connectedMembers() (keys []record.PublicKey) {
	rights := o.Store.Policy()
	for _, p := range o.Peers.Peers() {
		if key, err := record.ParsePublicKey(p.GetPeerId()); err == nil && p.GetConnected() && rights.Member(key) {
			keys = append(keys, key)
		}
	}
	rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys
}

// freePlace says that this host stops, and waits until another member knows it.
func (o Responder) freePlace(ctx context.Context) error {
	if err := o.Leaver.Leave(ctx); err != nil {
		return err
	}
	return o.awaitFree(ctx)
}

// awaitFree waits until another member knows that this host has stopped, if it came by an invitation.
func (o Responder) awaitFree(ctx context.Context) error {
	older := map[record.PublicKey]bool{}
	for o.Store.Policy().Invited(o.Self) {
		members := o.connectedMembers()
		i := slices.IndexFunc(members, func(k record.PublicKey) bool { return !older[k] })
		if i < 0 && len(members) > 0 {
			return errOlderMembers
		}
		if i >= 0 {
			report := o.reportOf(ctx, members[i])
			if report.GetAskerStopped() {
				break
			}
			older[members[i]] = report != nil && len(report.GetAdmins()) == 0 // both fields came with the same release
		}
		if !pause.For(ctx, leavePoll) {
			return errors.New("no member has confirmed that the place of this host is free")
		}
	}
	return nil
}

// reportOf returns nil if the member does not answer.
func (o Responder) reportOf(ctx context.Context, member record.PublicKey) *apiv1.HostReport {
	ctx, cancel := context.WithTimeout(ctx, lastAnswer)
	defer cancel()
	answer, err := o.Peers.Report(ctx, member)
	report := &apiv1.HostReport{}
	if err != nil || proto.Unmarshal(answer, report) != nil {
		return nil
	}
	return report
}

// handOver waits until others hold so many of the last writes of this host; 0: all.
func (o Responder) handOver(ctx context.Context, limit int) (*apiv1.LeaveResponse, error) {
	out := &apiv1.LeaveResponse{}
	rights, readers := o.Store.Policy(), o.receivers()
	var batch [][]crdtstore.Item
	var failed error
	writes, size := 0, 0
	flush := func() bool {
		h := &handover{rights: rights, peers: o.Peers, writes: batch}
		failed = h.run(ctx, readers)
		out.HandedOver += int64(size)
		batch, size = nil, 0
		return failed == nil
	}
	err := o.Leaver.OwnWrites(ctx, func(values []crdtstore.Item) bool {
		all := len(values)
		values = slices.DeleteFunc(values, func(v crdtstore.Item) bool {
			return record.Reserved(v.Path) || !slices.ContainsFunc(readers, func(k record.PublicKey) bool { return rights.MayReadPath(k, v.Path) })
		})
		out.Private += int64(all - len(values))
		batch, size, writes = append(batch, values), size+len(values), writes+1
		if limit > 0 {
			return writes < limit && size < leaveBatch
		}
		return size < leaveBatch || flush()
	})
	if err != nil {
		return nil, fmt.Errorf("the writes of this host were not all read: %w", err)
	}
	if failed == nil {
		flush()
	}
	return out, failed
}

// receivers returns the other members, the connected ones first.
func (o Responder) receivers() []record.PublicKey {
	rights, connected := o.Store.Policy(), o.connectedMembers()
	others := slices.DeleteFunc(rights.Members(), func(k record.PublicKey) bool { return k == o.Self || slices.Contains(connected, k) })
	return append(connected, others...)
}

// handover is some writes that others are to confirm. It is safe for concurrent use.
type handover struct {
	rights *acl.Policy
	peers  Peers

	mu     sync.Mutex
	writes [][]crdtstore.Item // of each, the values that no reader has confirmed
}

// run asks one reader, and then one more every now and then, until all is confirmed or ctx ends. Mostly the first one has everything.
func (h *handover) run(ctx context.Context, readers []record.PublicKey) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	for _, k := range readers {
		if _, of := h.question(k); len(of) == 0 || h.rights.Stopped(k) { // a host that goes is no place for the last copy
			continue
		}
		asking.Go(func() {
			h.ask(ctx, k)
			if h.unconfirmed() == 0 {
				cancel()
			}
		})
		if !pause.For(ctx, nextReader) {
			break
		}
	}
	asking.Wait()
	if count := h.unconfirmed(); count > 0 {
		return fmt.Errorf("no other host has confirmed %d of the values that this host wrote", count)
	}
	return nil
}

// ask asks a reader until all that it may read is confirmed, or ctx ends.
func (h *handover) ask(ctx context.Context, reader record.PublicKey) {
	for began := time.Now(); ; {
		writes, of := h.question(reader)
		if len(of) == 0 {
			return
		}
		for from := 0; from < len(of) && ctx.Err() == nil; from += questionPaths {
			answer, _ := h.peers.Follow(ctx, reader, of[from:min(from+questionPaths, len(of))], progress.StageNone) // it fails only when ctx ends
			for i, r := range answer.Of {
				if r.Stage >= progress.StageStored {
					h.confirm(writes[from+i], reader)
				}
			}
		}
		if _, of := h.question(reader); len(of) == 0 || !pause.For(ctx, max(leavePoll, progress.NextLook(time.Since(began), len(of)))) {
			return
		}
	}
}

// question returns the writes of which a reader may read an unconfirmed value, and one such value of each: a write is stored as a whole.
func (h *handover) question(reader record.PublicKey) (writes []int, of []progress.PathVersion) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for w, values := range h.writes {
		if i := slices.IndexFunc(values, func(v crdtstore.Item) bool { return h.rights.MayReadPath(reader, v.Path) }); i >= 0 {
			writes, of = append(writes, w), append(of, progress.PathVersion{Path: values[i].Path, Version: values[i].Version})
		}
	}
	return writes, of
}

// confirm notes that a reader has stored what it may read of a write.
func (h *handover) confirm(write int, reader record.PublicKey) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes[write] = slices.DeleteFunc(h.writes[write], func(v crdtstore.Item) bool { return h.rights.MayReadPath(reader, v.Path) })
}

// unconfirmed returns the number of values that no reader has confirmed.
func (h *handover) unconfirmed() (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, values := range h.writes {
		count += len(values)
	}
	return count
}
