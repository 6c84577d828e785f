package mirror

import (
	"slices"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/step"
)

// Snapshot is a mirror at one instant. Its status, its verdicts and its changes agree with each other: if the status says that the
// files have been compared, a change that this comparison has found is in the snapshot, too.
//
// A change may have many files, and most callers need none of them. So methods list them on demand, in no order. The caller owns
// all slices.
type Snapshot struct {
	Status   Status
	Identity Identity // zero until Run or Once has opened the journal

	// Filled says that the directory has had all files since the start that it could have then.
	Filled bool
	// Undecided says that the mirror may still turn out to be the mirror of a single value, see Options.OnValue.
	Undecided bool
	// Stopped says that another host has stopped the change that waits.
	Stopped bool

	// Last is the verdict on the last change that the mirror has tried. It is a pass only if Unsettled is empty.
	Last progress.Verdict
	// Unsettled has the verdicts on all changes in place that have not passed, the oldest first.
	Unsettled []progress.Verdict

	gate step.GateView
}

// Planned is a file that a change would write or remove.
type Planned struct {
	Path    string         // of the source
	Version record.Version // zero: it is removed
	Had     record.Version // of the file now; zero: the mirror has none there
}

// Snapshot returns the present state of the mirror. It never waits for the disk, and its cost does not grow with the number of files.
func (m *Mirror) Snapshot() (s Snapshot) {
	var hasJournal bool
	m.board.view(func(status Status) { // no pass can post its result while the rest is read
		s.Status, s.Filled = status, m.board.isFilled()
		s.Undecided = m.o.OnValue != nil && !m.isDirectory.Load()
		m.mu.Lock()
		defer m.mu.Unlock()
		s.Identity, s.gate = m.identity, m.gate.View(m.journal)
		hasJournal = m.journal != nil
	})
	s.Stopped = s.gate.Pending.Decision.Held
	s.Last, s.Unsettled = s.gate.Verdicts.Absent, slices.Clone(s.gate.Verdicts.Unsettled)
	if hasJournal && s.Last.Result == progress.ResultUnknown {
		s.Last = progress.Overall(s.Unsettled)
	}
	return s
}

// Changed receives after the change that waits, the refused one or the values that are aside have changed. It is for the one goroutine
// that calls Decide.
func (m *Mirror) Changed() <-chan struct{} { return m.gate.Changed }

// Waiting returns the change that waits for its turn.
func (s Snapshot) Waiting() []Planned { return planned(s.gate.Pending.Waiting()) }

// Aside returns the values with a TTL that wait for their own turn while a change is stopped. They are tried on top of the last good
// state. For a Composer they are values, and not its file.
func (s Snapshot) Aside() []Planned { return planned(s.gate.Aside.Waiting()) }

// Refused returns the change that the check or the trial has refused, for as long as the source shows it.
func (s Snapshot) Refused() []Planned {
	if !s.gate.Pending.Refused {
		return nil
	}
	return planned(s.gate.Pending.Files)
}

// AsPlanned gives the changed values of a template the versions that its pending text has, and drops the values that have come later.
// The template may render a newer text while its mirror is busy with a check or a probe.
func (s Snapshot) AsPlanned(newest []Planned) (values []Planned) {
	for _, p := range newest {
		v, composed := s.gate.Pending.VersionOf(p.Path)
		if !composed {
			return newest
		}
		if v != p.Had {
			values = append(values, Planned{Path: p.Path, Version: v, Had: p.Had})
		}
	}
	return values
}

// OnTrial returns the change that commands are judging.
func (s Snapshot) OnTrial() []Planned { return planned(s.gate.OnTrial) }

// Locked returns the values for which a mirror with Options.MayRun has last planned to change files. There are none for its first files,
// or if it only restores files or their modes.
func (s Snapshot) Locked() (values []Planned) {
	for _, p := range s.gate.Changing {
		values = append(values, Planned(p))
	}
	return values
}

func planned(files map[string]step.Planned) (list []Planned) {
	for _, p := range files {
		list = append(list, Planned(p))
	}
	return list
}
