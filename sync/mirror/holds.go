package mirror

// Holds is what an operator could confirm, beside what Held, Waiting and Refused return. Its paths are those of the source, in no order.
type Holds struct {
	Stopped     bool      // another host has stopped the change that Waiting returns
	OnTrial     []Planned // the change that commands judge at this moment
	Edits       []string  // see UndoEdits
	TooOpen     []string  // see CloseFiles
	WithoutRoom []string  // the paths that wait for a large value, see SkipWithoutRoom
}

// Holds returns them as they are at this moment.
func (m *Mirror) Holds() Holds {
	h := Holds{Stopped: m.gate.Pending().Decision.Held, OnTrial: planned(m.gate.OnTrial())}
	for path := range m.board.keptEdits() {
		h.Edits = append(h.Edits, m.o.absolute(path))
	}
	for path := range m.board.widerFiles() {
		h.TooOpen = append(h.TooOpen, m.o.absolute(path))
	}
	for _, path := range m.releases.waitingPaths() {
		h.WithoutRoom = append(h.WithoutRoom, m.o.absolute(path))
	}
	return h
}
