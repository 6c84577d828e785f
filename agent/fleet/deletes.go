package fleet

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// Deploys with changing file names leave thousands of deletes, and any of them may still have a file on some host. To name each would
// cost 90 bytes. Both hosts have the list already, so a question names only its ends. The answer has a digest of the list, and how far
// the host is with each delete, which compresses to almost nothing.
//
// That only saves questions. A host is still asked by name about every delete that it has not confirmed: because it is not done with
// it, has another list, or does not know the question.

const (
	maxDeletes  = 1 << 16         // in one list, and in one answer
	deletesTime = 2 * time.Second // an answer covers the deletes that the host gets through in this time
)

var errListFull = errors.New("the list is full") // ends a scan

// deleteList has all deletes that this host shows from its first path to its last, in order.
type deleteList []progress.PathVersion

func (l deleteList) digest() []byte {
	h := sha256.New()
	for _, p := range l {
		h.Write(p.Version.Append([]byte(p.Path + "\x00")))
	}
	return h.Sum(nil)
}

// eachDelete calls fn for the deletes from first to last, until it returns errListFull or fails. Expired values are no deletes: hosts
// differ in those.
func eachDelete(ctx context.Context, snap kv.Snapshot, first, last string, fn func(progress.PathVersion) error) error {
	err := snap.DeletedBetween(first, last, func(i crdtstore.Item) error {
		if ctx.Err() != nil || !i.Expires.IsZero() || record.Reserved(i.Path) {
			return ctx.Err()
		}
		return fn(progress.PathVersion{Path: i.Path, Version: i.Version})
	})
	if errors.Is(err, errListFull) {
		return nil
	}
	return err
}

// listDeletes returns the deletes from first to last, or as many of the first ones as limit allows.
func (o Responder) listDeletes(ctx context.Context, first, last string, limit int) (list deleteList, err error) {
	snap, err := o.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	err = eachDelete(ctx, snap, first, last, func(p progress.PathVersion) error {
		list = append(list, p)
		if len(list) == limit {
			return errListFull
		}
		return nil
	})
	return list, err
}

// deleteState is how far a host is with one delete, as in apiv1.DeletesAnswer. Zero: it has not said.
type deleteState byte

const deleteUnmirrored deleteState = 0x10

func (s deleteState) reached(v record.Version) progress.Reached {
	if s == deleteUnmirrored {
		return progress.Reached{Stage: progress.StageStored, Unmirrored: true, Shown: v}
	}
	return progress.Reached{Stage: progress.Stage(s), Shown: v}
}

// confirms reports whether a question for a stage is needless. StageNone asks for the faults of every stage.
func (s deleteState) confirms(want progress.Stage) bool {
	if want == progress.StageNone {
		want = progress.StageTriggered
	}
	return s == deleteUnmirrored || (want <= progress.Stage(s) && progress.Stage(s) <= progress.StageTriggered)
}

// appendStates appends the deleteState of some deletes that this host shows.
func (o Responder) appendStates(states []byte, deletes deleteList) []byte {
	o.Mirrors.Ask(deletes)
	for _, p := range deletes {
		state := deleteUnmirrored
		if m := o.Mirrors.Progress(p, p.Version, false); m.Mirrored {
			state = deleteState(max(m.Stage, progress.StageStored))
		}
		states = append(states, byte(state))
	}
	return states
}

// AnswerDeletes implements hostquestion.Values. If it returns nil, the questions by name find out why.
func (o Responder) AnswerDeletes(asker record.PublicKey, q *apiv1.DeletesQuestion) *apiv1.DeletesAnswer {
	rights := o.Store.Policy()
	mayRead := func(path string) bool { return rights.MayReadPath(asker, path) && rights.MayReadPath(o.Self, path) }
	for _, end := range []string{q.GetFirst(), q.GetLast()} {
		if record.CheckPath(end) != nil || !mayRead(end) {
			return nil
		}
	}
	snap, err := o.Store.Snapshot()
	if err != nil {
		return nil
	}
	defer snap.Close()
	ctx, cancel := context.WithTimeout(context.Background(), deletesTime)
	defer cancel()
	var list deleteList
	var states []byte
	_ = eachDelete(ctx, snap, q.GetFirst(), q.GetLast(), func(p progress.PathVersion) error { // any start of the list is an answer
		if mayRead(p.Path) {
			list = append(list, p)
		}
		if len(list)-len(states) == questionPaths {
			states = o.appendStates(states, list[len(states):])
		}
		if len(list) == maxDeletes {
			return errListFull
		}
		return nil
	})
	if len(list) == 0 {
		return nil
	}
	onDisk, _ := snap.Holds(o.Network.PathKey(list[0].Path), list[0].Version) // this syncs the whole snapshot
	if !onDisk {
		return nil
	}
	states = o.appendStates(states, list[len(states):])
	return &apiv1.DeletesAnswer{Digest: list.digest(), States: deflate(states)}
}

func deflate(raw []byte) []byte {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // the level is valid, and a Buffer takes everything
	_, _ = w.Write(raw)
	_ = w.Close()
	return packed.Bytes()
}

// readableBy returns the deletes that a host may read. Mostly that is all, and the hosts share the list.
func (q *Querier) readableBy(host record.PublicKey, list deleteList) deleteList {
	rights := q.values.Store.Policy()
	hidden := func(p progress.PathVersion) bool { return !rights.MayReadPath(host, p.Path) }
	if !slices.ContainsFunc(list, hidden) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), hidden)
}

// deleteStates asks a host how far it is with each delete of a list from readableBy.
func (q *Querier) deleteStates(ctx context.Context, host record.PublicKey, list deleteList) []deleteState {
	all := make([]deleteState, len(list))
	for known := 0; known < len(list) && ctx.Err() == nil; {
		states := q.askDeletes(ctx, host, list[known:])
		if len(states) == 0 {
			break
		}
		for _, s := range states {
			all[known] = deleteState(s)
			known++
		}
	}
	return all
}

// askDeletes returns the states of the first deletes of a list, or none if the host does not have the same.
func (q *Querier) askDeletes(ctx context.Context, host record.PublicKey, list deleteList) []byte {
	if host == q.own.Self {
		return q.own.appendStates(nil, list[:min(len(list), questionPaths)])
	}
	ends := &apiv1.DeletesQuestion{First: list[0].Path, Last: list[len(list)-1].Path}
	answer, err := q.own.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Deletes{Deletes: ends}})
	if err != nil {
		return nil
	}
	unpacked := flate.NewReader(bytes.NewReader(answer.GetDeletes().GetStates()))
	states, err := io.ReadAll(io.LimitReader(unpacked, int64(len(list))))
	if err != nil || !bytes.Equal(answer.GetDeletes().GetDigest(), list[:len(states)].digest()) {
		return nil
	}
	return states
}
