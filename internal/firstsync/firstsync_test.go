package firstsync

import "testing"

// A host that has met a member must not found a network after a restart.
func TestStageOutlastsARestart(t *testing.T) {
	dir := t.TempDir()
	restart := func(step error, want Stage) *State {
		t.Helper()
		s, err := Open(dir)
		if step != nil || err != nil || s.Stage() != want {
			t.Fatalf("stage %d, want %d: %v, %v", s.Stage(), want, step, err)
		}
		return s
	}
	s := restart(Begin(dir), Alone)
	s = restart(s.NoteNetwork(), Joining)
	if s.Arrive(Alone) {
		t.Error("it has founded a network")
	}
	if !s.Arrive(Joining) {
		t.Error("its first sync does not count")
	}
	restart(nil, Joining)
	restart(s.End(), Synced)
}
