package template

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func renderingOf(values mirror.Values) *rendering {
	r := new(rendering)
	r.Used.versions = values
	return r
}

func TestSinceGoodFollowsBothTexts(t *testing.T) {
	one, two := record.Version{HLC: 1, Write: record.ID{1}}, record.Version{HLC: 2, Write: record.ID{2}}
	first, second := mirror.Values{"/a": one, "/b": one, "/c": one}, mirror.Values{"/a": one, "/b": two, "/d": two}
	s := &Source{}
	for _, step := range []struct {
		name string
		now  mirror.Values // nil: no new rendering
		good mirror.Values
		want []mirror.Planned
	}{
		{"at rest", first, first, nil},
		{"values have changed", second, first, []mirror.Planned{{Path: "/b", Version: two, Had: one}, {Path: "/c", Had: one}, {Path: "/d", Version: two}}},
		{"they have passed", nil, second, nil},
	} {
		if step.now != nil {
			s.last = renderingOf(step.now)
		}
		for range 2 {
			got := s.SinceGood(mirror.GoodText{MadeOf: step.good.String()})
			slices.SortFunc(got, func(a, b mirror.Planned) int { return strings.Compare(a.Path, b.Path) })
			if !slices.Equal(got, step.want) {
				t.Errorf("%s: got %v, want %v", step.name, got, step.want)
			}
			clear(got) // it belongs to the caller
		}
	}
}

// TestComparisonsDoNoWorkAtRest: a mirror asks about two texts in turn, which differ while a change is on trial.
func TestComparisonsDoNoWorkAtRest(t *testing.T) {
	values := mirror.Values{}
	for i := range 100 {
		values[fmt.Sprint("/backends/", i)] = record.Version{HLC: 1, Write: record.ID{1}}
	}
	s, good := &Source{last: renderingOf(values)}, mirror.GoodText{MadeOf: values.String()}
	inPlace := mirror.GoodText{Version: record.Version{HLC: 2}, MadeOf: good.MadeOf}
	if n := testing.AllocsPerRun(10, func() { s.SinceGood(good); s.SinceInPlace(inPlace) }); n > 0 {
		t.Errorf("%v allocations for each question about the same texts", n)
	}
}
