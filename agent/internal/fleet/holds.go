package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/p2p"
)

// One question decides whether a value is safe without this host's copy: "do you hold this version, and do you stay?" The policy guard,
// leave, --wait N and the handover of withdrawn values all ask it. This file asks and answers it once; survey.go asks many hosts about
// many versions.

// Copies is the part of a crdtstore.Store that knows which versions this host holds; see there for the methods.
type Copies interface {
	Holding(asker record.PublicKey, askerTime time.Time, of []record.Want) ([]bool, error)
	Copies(ctx context.Context, fn func(crdtstore.Copy) error) error
	LastCopies(ctx context.Context, writes, values int, fn func(crdtstore.Copy) error) error
	Withdrawn(ctx context.Context, fn func(crdtstore.Copy) error) error
	EraseWithdrawn(ctx context.Context, confirmed []record.Want) error
}

// Holders is the part of a p2p.Node that asks what other hosts hold; see there for the methods.
type Holders interface {
	Holds(ctx context.Context, member record.PublicKey, q progress.HoldsQuestion) (progress.HoldsAnswer, error)
	HasEntries(ctx context.Context, member record.PublicKey, of []record.Want) ([]bool, error)
	Dial(member record.PublicKey) (release func())
}

// Holds answers the question.
func (o Responder) Holds(asker record.PublicKey, q progress.HoldsQuestion) progress.HoldsAnswer {
	held, err := o.Copies.Holding(asker, q.Now, q.Of)
	if err != nil { // the agent stops, or has an alarm: nobody may rely on it, or take it for a host that lacks the versions
		return progress.HoldsAnswer{Held: make([]bool, len(q.Of))}
	}
	stays := !o.Departure.begun() && !o.Store.Policy().Stopped(o.Self)
	return progress.HoldsAnswer{Stays: stays, Hides: o.Store.Stats().Withdrawn > 0, Held: held}
}

// askHolds asks one host, which may be this one. It fails with p2p.ErrNoHolds for an earlier release.
func (o Responder) askHolds(ctx context.Context, host record.PublicKey, of []record.Want) (progress.HoldsAnswer, error) {
	q := progress.HoldsQuestion{Now: o.Now(), Of: of}
	if host == o.Self {
		return o.Holds(host, q), nil
	}
	return o.Holders.Holds(ctx, host, q)
}

// askAnyRelease is askHolds that also gets an answer from an earlier release. Such a host cannot say that it leaves.
func (o Responder) askAnyRelease(ctx context.Context, host record.PublicKey, copies []crdtstore.Copy) (progress.HoldsAnswer, error) {
	answer, err := o.askHolds(ctx, host, wantsOf(copies))
	if !errors.Is(err, p2p.ErrNoHolds) {
		return answer, err
	}
	o.Departure.relyOn(host)
	answer = progress.HoldsAnswer{Stays: !o.Store.Policy().Stopped(host)}
	for part := range slices.Chunk(copies, questionPaths) {
		held, err := o.askOlder(ctx, host, part)
		if err != nil {
			return progress.HoldsAnswer{}, err
		}
		answer.Held = append(answer.Held, held...)
	}
	return answer, nil
}

func wantsOf(copies []crdtstore.Copy) []record.Want {
	wants := make([]record.Want, len(copies))
	for i, c := range copies {
		wants[i] = c.Want
	}
	return wants
}

// olderAnswer is how long a host of an earlier release has for one answer.
const olderAnswer = 5 * time.Second

var errStillFetching = errors.New("it is still fetching values")

// askOlder asks a host of an earlier release for its progress. It answers that only by path, and only to a reader or the author. For other
// versions it is asked for the entries, which count if it misses nothing: else a large value may lack chunks.
func (o Responder) askOlder(ctx context.Context, host record.PublicKey, copies []crdtstore.Copy) (held []bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, olderAnswer)
	defer cancel()
	rights := o.Store.Policy()
	var named []progress.PathVersion
	var unnamed []record.Want
	byPath := make([]bool, len(copies))
	for i, c := range copies {
		mayAsk := rights.MayReadPath(o.Self, c.Path) || rights.MayWritePath(o.Self, c.Path)
		byPath[i] = c.Path != "" && mayAsk && rights.MayReadPath(host, c.Path)
		if byPath[i] {
			named = append(named, progress.PathVersion{Path: c.Path, Version: c.Version})
		} else {
			unnamed = append(unnamed, c.Want)
		}
	}
	var stages progress.Progress
	if len(named) > 0 {
		stages, err = o.Peers.Follow(ctx, host, named, progress.StageNone)
		if err != nil {
			return nil, err
		}
	}
	has, err := o.hasWhole(ctx, host, unnamed)
	if err != nil {
		return nil, err
	}
	held = make([]bool, len(copies))
	for i := range held {
		if byPath[i] {
			held[i], stages.Of = stages.Of[0].Stage >= progress.StageStored, stages.Of[1:]
		} else {
			held[i], has = has[0], has[1:]
		}
	}
	return held, nil
}

// hasWhole reports which entries a host of an earlier release has, with all their chunks.
func (o Responder) hasWhole(ctx context.Context, host record.PublicKey, of []record.Want) ([]bool, error) {
	if len(of) == 0 {
		return nil, nil
	}
	has, err := o.Holders.HasEntries(ctx, host, of)
	if err != nil || !slices.Contains(has, true) {
		return has, err
	}
	report, err := o.askReport(ctx, host)
	if errors.Is(err, p2p.ErrNoReport) { // the first releases: nothing more can be known
		return has, nil
	}
	if err == nil && report.GetMissingEntries() > 0 {
		err = errStillFetching
	}
	return has, err
}

func (o Responder) askReport(ctx context.Context, member record.PublicKey) (*apiv1.HostReport, error) {
	answer, err := o.Peers.Report(ctx, member)
	if err != nil {
		return nil, err
	}
	report := &apiv1.HostReport{}
	return report, proto.Unmarshal(answer, report)
}
