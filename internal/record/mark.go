package record

// Mark says that the origin of a chain replaced its beginning: what is still needed of those blocks stands, unchanged, in
// later chains of the same origin. An agent that has the mark no longer needs the blocks.
type Mark struct {
	Incarnation uint64 // of the chain
	Seq         uint64 // of the last block that is replaced
}

// markTag is the second tag of a mark. The first one is that of /.sys, which no rule for / covers.
var markTag = Tag([]byte("ended chain v1\n\n"))

// Slot returns the mark as a slot. It stands where a slot of a path would. So agents that do not know marks take the block,
// and see a path that they may not read.
func (m Mark) Slot(network NetworkID) Slot {
	return Slot{Tags: []Tag{network.TagOf("/.sys"), markTag, Tag(be.AppendUint64(be.AppendUint64(nil, m.Incarnation), m.Seq))}}
}

// Marks returns the marks of a write, or nil if it is one of paths. Only the origin of a block can sign marks, and nothing
// else stands in their write.
func (w *Write) Marks(network NetworkID) []Mark {
	if w.Sig != nil || len(w.Slots[0].Tags) != 3 || w.Slots[0].Tags[1] != markTag {
		return nil
	}
	marks := make([]Mark, len(w.Slots))
	for i := range w.Slots {
		t := w.Slots[i].Tags
		if len(t) != 3 || t[0] != network.TagOf("/.sys") || t[1] != markTag || w.Slots[i].Entry != (ID{}) {
			return nil
		}
		marks[i] = Mark{be.Uint64(t[2][:8]), be.Uint64(t[2][8:])}
	}
	return marks
}
