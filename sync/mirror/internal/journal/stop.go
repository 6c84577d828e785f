package journal

import (
	"maps"

	"syncagent/internal/holdup"
)

// Stop says that a change was refused, here or on another host, and which values with a TTL are stopped. Others with a TTL are tried
// without it. It ends when nothing that is stopped is left. The zero value is none.
type Stop struct {
	On     bool                    `json:"on,omitempty"`
	Values map[string]StoppedValue `json:"values,omitempty"` // by the source's paths
}

// StoppedValue is a value with a TTL that is stopped. The zero value says that its path is part of the stopped change, in any version.
// With a Version, that was stopped later, on its own.
type StoppedValue struct {
	Version string  `json:"version,omitempty"`
	Refusal Refusal `json:"refusal,omitzero"` // by this mirror
	Held    string  `json:"held,omitempty"`   // or why it waits for another host
	// Suspect, without a Version, says that the value is not stopped, but was there when this mirror refused the change. It may have been the cause.
	Suspect bool `json:"suspect,omitempty"`
	// Apart, without a Version, says that the value was refused together with other writes, and has yet to be tried with fewer.
	Apart bool `json:"apart,omitempty"`
}

// dropOutputs takes out what a command of another host has printed, and reports whether there was any. Releases up to 0.8.0 recorded that
// with the reason. It may quote a secret, and no erasure looks for it here.
func (s *Stop) dropOutputs() (found bool) {
	for path, v := range s.Values {
		if reason, output := holdup.CutOutput(v.Held); output != "" {
			v.Held, found = reason, true
			s.Values[path] = v
		}
	}
	return found
}

// Stop returns a copy of what SetStop has recorded. Its map is not nil.
func (j *Journal) Stop() Stop {
	j.mu.Lock()
	defer j.mu.Unlock()
	stop := Stop{On: j.state.stop.On, Values: map[string]StoppedValue{}}
	maps.Copy(stop.Values, j.state.stop.Values)
	return stop
}

// SetStop records a stop, unless it is the same as before. The caller must not change its map afterwards.
func (j *Journal) SetStop(stop Stop) error {
	if before := j.Stop(); before.On == stop.On && maps.Equal(before.Values, stop.Values) {
		return nil
	}
	return j.Append(Record{Stop: &stop})
}
