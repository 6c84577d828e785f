package fleet

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

func TestDefaultTimeoutAllowsForAllThatWaitsOnPurpose(t *testing.T) {
	t.Parallel()
	splay := []*apiv1.Trigger{{SplayMs: 100}}
	for name, c := range map[string]struct {
		mirror   *apiv1.Mirror
		triggers []*apiv1.Trigger
		want     int64
	}{
		"a splay":      {&apiv1.Mirror{}, splay, 100},
		"waves":        {&apiv1.Mirror{WavesMs: 3000}, splay, 3000},
		"a probe":      {&apiv1.Mirror{ProbeMs: 20}, nil, 20},
		"all of these": {&apiv1.Mirror{WavesMs: 3000, ProbeMs: 20}, splay, 3120},
	} {
		if got := longestSplay([]*apiv1.Mirror{c.mirror}, c.triggers); got != c.want {
			t.Errorf("%s: %d ms, want %d", name, got, c.want)
		}
	}
}
