package fleet

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/internal/erasure"
	"syncagent/internal/progress"
)

// MirrorCalls extends Mirrors, which is released and cannot gain methods. Each call may be nil. Package mirrors describes them.
type MirrorCalls struct {
	Activity   func(ctx context.Context, host record.PublicKey, of []progress.PathVersion) (whyWaiting string, _ *apiv1.MirrorActivity)
	Uses       func(ctx context.Context, host record.PublicKey, paths []string) (*apiv1.FileUses, error)
	LeaveLocks func(ctx context.Context) (stay func(), err error)                                    // stay is set even with an error
	Erasing    func(ctx context.Context, items []erasure.Item, dirs []record.Tag) []erasure.Obstacle // nil: the host confirms no erasure
}

// FullMirrors is Mirrors that have these calls.
type FullMirrors interface{ ForFleet() MirrorCalls }

func (o Responder) mirrorCalls() (calls MirrorCalls) {
	if full, ok := o.Mirrors.(FullMirrors); ok {
		return full.ForFleet()
	}
	if o.WhyWaiting != nil {
		calls.Activity = func(ctx context.Context, host record.PublicKey, of []progress.PathVersion) (string, *apiv1.MirrorActivity) {
			return o.WhyWaiting(ctx, host, of), nil
		}
	}
	return calls
}
