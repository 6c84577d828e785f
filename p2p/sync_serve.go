package p2p

import (
	"context"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// servePull sends our vector and the blocks that the peer lacks, in ascending height.
func (sy *syncer) servePull(ctx context.Context, s *session, f *codec.Conn, have []record.Position) error {
	note := sy.digestNote(false)
	for _, part := range codec.EncodeVector(sy.replica.Vector(s.key)) {
		if err := f.Write(codec.FrameVector, part); err != nil {
			return err
		}
	}
	err := sy.sendParcels(ctx, s, f, func(send func(record.Parcel) error) error { return sy.replica.Missing(ctx, have, s.key, send) })
	if err != nil {
		return err
	}
	return f.Write(codec.FrameDone, codec.Done{Note: note}.Encode())
}

// sendParcels sends the parcels that the function all yields.
func (sy *syncer) sendParcels(ctx context.Context, s *session, f *codec.Conn, all func(send func(record.Parcel) error) error) error {
	w := codec.ParcelWriter{Early: s.entriesEarly.Load(), Send: sy.meter.packedSender(ctx, s, f, codec.FrameParcels)}
	if err := all(w.Add); err != nil {
		return err
	}
	return w.Flush()
}

// serveAsk sends the blocks that the peer names and some of their ancestors.
func (sy *syncer) serveAsk(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	of, err := codec.ParseDigests(payload)
	if err != nil {
		return err
	}
	err = sy.sendParcels(ctx, s, f, func(send func(record.Parcel) error) error { return sy.replica.Ancestors(ctx, of, s.key, send) })
	if err != nil {
		return err
	}
	return f.Write(codec.FrameDone, codec.Done{Note: sy.digestNote(false)}.Encode())
}

// serveHeads answers the peer's heads with ours and with how many of the peer's we lack.
func (sy *syncer) serveHeads(s *session, f *codec.Conn, payload []byte) error {
	theirs, err := codec.ParseDigests(payload)
	if err != nil {
		return err
	}
	unknown, err := sy.replica.Unknown(theirs)
	if err != nil {
		return err
	}
	before, heads, after := sy.digestNote(false), sy.replica.Heads(), sy.digestNote(false)
	count := uint32(len(unknown))
	if before != after {
		count = ^uint32(0) // blocks came meanwhile: the answer proves nothing
	}
	if err := f.Write(codec.FrameHeads, codec.EncodeHeads(heads, theirs)); err != nil {
		return err
	}
	return f.Write(codec.FrameDone, codec.Done{Note: after, Counted: true, Unknown: count}.Encode())
}
