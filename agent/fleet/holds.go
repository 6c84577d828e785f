package fleet

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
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
	CountWithdrawn() int
	EraseWithdrawn(ctx context.Context, confirmed []record.Want) error
}

// Holders is the part of a p2p.Node that asks what other hosts hold; see there for the methods.
type Holders interface {
	Holds(ctx context.Context, member record.PublicKey, q progress.HoldsQuestion) (progress.HoldsAnswer, error)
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

// askHolds asks one host, which may be this one.
func (o Responder) askHolds(ctx context.Context, host record.PublicKey, of []record.Want) (progress.HoldsAnswer, error) {
	q := progress.HoldsQuestion{Now: o.Now(), Of: of}
	if host == o.Self {
		return o.Holds(host, q), nil
	}
	return o.Holders.Holds(ctx, host, q)
}

func wantsOf(copies []crdtstore.Copy) []record.Want {
	wants := make([]record.Want, len(copies))
	for i, c := range copies {
		wants[i] = c.Want
	}
	return wants
}

func (o Responder) askReport(ctx context.Context, member record.PublicKey) (*apiv1.HostReport, error) {
	answer, err := o.Peers.Report(ctx, member)
	if err != nil {
		return nil, err
	}
	report := &apiv1.HostReport{}
	return report, proto.Unmarshal(answer, report)
}
