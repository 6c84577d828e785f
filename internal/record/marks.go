package record

import "syncagent/internal/record/wire"

// Marks are what the salt of an entry says about its value.
type Marks = wire.Marks

// Marks returns the marks of the value.
func (e *Entry) Marks() Marks {
	possible := []Marks{{Reload: true}, {Recognised: true}, {Recognised: true, Reload: true}}
	if ownerOnly := e.Mode != 0 && e.Mode&0o077 == 0; !ownerOnly { // no other mode is that of a recognised key
		possible = possible[:1]
	}
	for _, m := range possible {
		if m.In(&e.Salt) {
			return m
		}
	}
	return Marks{}
}

// SetMarks changes the salt so that Marks has this result. A registration keeps its own mark.
func (e *Entry) SetMarks(m Marks) {
	if !e.IsRegistration() {
		m.Set(&e.Salt)
	}
}
