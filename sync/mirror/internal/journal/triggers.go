package journal

import "maps"

// Mark is a change that a trigger has not seen.
type Mark struct {
	Seq   uint64
	Write string
}

// Failure says that a trigger gave up on changes. It lasts until the trigger's next run ends.
type Failure struct {
	Why   string            `json:"why"`
	Paths map[string]string `json:"paths"` // path -> write
}

// NewMarks returns marks that ask a trigger for a run.
func NewMarks(trigger string, paths []string, seq uint64) []DueMark {
	marks := make([]DueMark, len(paths))
	for n, path := range paths {
		marks[n] = DueMark{Trigger: trigger, Path: path, Seq: seq}
	}
	return marks
}

// Due returns a copy of the changes that triggers have not seen, by trigger and path.
func (j *Journal) Due() map[string]map[string]Mark {
	j.mu.Lock()
	defer j.mu.Unlock()
	due := make(map[string]map[string]Mark, len(j.state.due))
	for t, paths := range j.state.due {
		due[t] = maps.Clone(paths)
	}
	return due
}

// DueOf returns a copy of the changes that one trigger has not seen, by path.
func (j *Journal) DueOf(trigger string) map[string]Mark {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.due[trigger])
}

// GaveUp returns the failures of triggers, by name. The caller must not change their paths.
func (j *Journal) GaveUp() map[string]Failure {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.gaveUp)
}

func (l *state) mark(trigger, path string, m Mark) {
	if l.due[trigger] == nil {
		l.due[trigger] = map[string]Mark{}
	}
	l.due[trigger][path] = m
}

// seen removes the marks of the changes that a run has seen.
func (l *state) seen(r Ran) {
	paths := map[string]string{}
	for p, m := range l.due[r.Trigger] {
		if m.Seq <= r.Seq {
			paths[p] = m.Write
			delete(l.due[r.Trigger], p)
		}
	}
	if len(l.due[r.Trigger]) == 0 {
		delete(l.due, r.Trigger)
	}
	delete(l.gaveUp, r.Trigger)
	if r.Failed != "" {
		l.gaveUp[r.Trigger] = Failure{r.Failed, paths}
	}
}
