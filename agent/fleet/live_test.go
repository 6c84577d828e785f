package fleet

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

func TestLiveVersionOfAHost(t *testing.T) {
	v := func(n int) record.Version { return record.Version{HLC: record.HLC(n)} }
	text := func(n int) string { return v(n).String() }
	mirror := func(live ...string) *apiv1.FileUse {
		return &apiv1.FileUse{Paths: []uint32{0, 1}[:len(live)], Live: live}
	}
	asked := []progress.PathVersion{{Version: v(5)}, {Version: v(7)}}
	const unknown = -1
	for name, c := range map[string]struct {
		uses          []*apiv1.FileUse
		removal, want int
	}{
		"no mirror":                    {},
		"no file":                      {uses: []*apiv1.FileUse{mirror("-")}},
		"up to date":                   {uses: []*apiv1.FileUse{mirror(text(5), text(7))}, want: 7},
		"the last change is stopped":   {uses: []*apiv1.FileUse{mirror(text(5), text(2))}, want: 5},
		"a later change has passed it": {uses: []*apiv1.FileUse{mirror(text(3), text(7))}, want: 3},
		"a removal is held":            {uses: []*apiv1.FileUse{mirror(text(5), text(7))}, removal: 6, want: 5},
		"one of two mirrors is behind": {uses: []*apiv1.FileUse{mirror(text(4)), mirror(text(2)), mirror(text(5))}, want: 2},
		"a rollout is ahead":           {uses: []*apiv1.FileUse{mirror(text(9), text(7))}, want: 9},
		"a file was edited":            {uses: []*apiv1.FileUse{mirror(text(5), "?")}, want: unknown},
		"a malformed answer":           {uses: []*apiv1.FileUse{{Paths: []uint32{0}}}, want: unknown},
	} {
		files, known := filesIn(&apiv1.FileUses{List: c.uses}, asked)
		got := liveUpTo(files, v(c.removal))
		if known != (c.want != unknown) || (known && got != v(c.want)) {
			t.Errorf("%s: %d, known: %t", name, got.HLC, known)
		}
	}
}
