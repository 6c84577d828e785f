package agent

import (
	"context"
	"slices"

	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// watchedStore is the store as the network sees it. It calls arrived whenever a sync or a fetch has stored something new.
type watchedStore struct {
	*crdtstore.Store
	arrived func()
}

func (s watchedStore) Deliver(ctx context.Context, from record.PublicKey, parcels []record.Parcel) (func(context.Context) (record.Ingested, error), error) {
	outcome, err := s.Store.Deliver(ctx, from, parcels)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (record.Ingested, error) {
		got, err := outcome(ctx)
		if got.New+got.Entries+got.Early > 0 {
			s.arrived()
		}
		return got, err
	}, nil
}

func (s watchedStore) Answered(ctx context.Context, from record.PublicKey, wants []record.Want, answers []record.Answer) error {
	err := s.Store.Answered(ctx, from, wants, answers)
	if err == nil && slices.ContainsFunc(answers, hasContent) {
		s.arrived()
	}
	return err
}

func (s watchedStore) TakeChunk(ctx context.Context, from record.PublicKey, want record.ChunkWant, answer record.Answer) error {
	err := s.Store.TakeChunk(ctx, from, want, answer)
	if err == nil && hasContent(answer) {
		s.arrived()
	}
	return err
}

func hasContent(a record.Answer) bool { return a.Status == record.Here || a.Status == record.HereStub }
