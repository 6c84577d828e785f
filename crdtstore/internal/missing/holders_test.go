package missing

import (
	"testing"

	"syncagent/internal/record"
)

func TestFreshWantIsSoughtAtOnceOnlyAfterAStart(t *testing.T) {
	t.Parallel()
	const started = 1_000_000
	b := record.PublicKey{2}
	policy := policyOf(t, b, "b /there read")
	for name, c := range map[string]struct {
		since, now int64
		sought     bool
	}{
		"after a start": {started + 500, started + 500, true},
		"later":         {started + hurryFor, started + hurryFor, false},
		"overdue":       {started + hurryFor, started + hurryFor + overdueAfter, true},
	} {
		l := New(stored{}.has)
		l.Start(started)
		slot := slotOf(1, nil, network.Tags("/there")...)
		slot.Since = c.since
		l.Load([]Slot{slot})
		h := l.EntryHolders(record.PublicKey{1}, func(record.PublicKey) bool { return false }, policy, c.now)
		if (len(h.Readers) > 0) != c.sought {
			t.Errorf("%s: %+v", name, h)
		}
	}
}
