package p2p

import (
	"syncagent/internal/progress"
	"syncagent/p2p/internal/codec"
)

// writeProgressV010 answers an asker whose release is not known. One of 0.10.0 skips the first frame, and a later one reads only that.
// Without a fault both frames have the same payload, so the second is enough.
func writeProgressV010(f *codec.Conn, p progress.Progress) error {
	if !p.Fault.IsZero() {
		if err := f.Write(codec.FrameProgressed, codec.EncodeProgress(p)); err != nil {
			return err
		}
	}
	return f.Write(codec.FrameProgress, codec.EncodeProgressV010(p))
}
