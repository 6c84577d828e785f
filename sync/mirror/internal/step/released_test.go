package step

import (
	"testing"

	"syncagent/internal/record"
)

func TestG14_WhatGoesLiveWithoutLaterWrites(t *testing.T) {
	t.Parallel()
	lasting := func(path string, write byte) difference {
		v := record.Version{HLC: record.HLC(write), Write: record.ID{write}}
		return difference{Path: path, Version: v, by: v}
	}
	leased := func(path string, write byte) difference {
		d := lasting(path, write)
		d.expires = true
		return d
	}
	type all = []difference
	for name, c := range map[string]struct {
		released, change all
		want             string
	}{
		"a backend comes later":    {all{lasting("a", 1)}, all{lasting("a", 1), leased("b", 2)}, "a"},
		"a repair may come later":  {all{lasting("a", 1), leased("b", 2)}, all{lasting("a", 1), leased("b", 2), lasting("c", 3)}, "b"},
		"its write has a backend":  {all{lasting("a", 1), leased("b", 1)}, all{lasting("a", 1), leased("b", 1), lasting("c", 3)}, ""},
		"half of a write":          {all{leased("a", 1)}, all{leased("a", 1), leased("b", 1)}, ""},
		"half of one was replaced": {all{leased("a", 1), leased("b", 1)}, all{leased("a", 1), leased("b", 2)}, ""},
		"the template was edited":  {all{leased("a", 1)}, all{leased("a", 1), lasting(edition, 2), leased("b", 3)}, "a" + edition},
		"nothing has had its turn": {nil, all{lasting(edition, 2)}, ""},
	} {
		turns, got := setOf(c.released), ""
		ahead, later := turns.divide(c.change)
		for _, d := range ahead {
			got += d.Path
		}
		if got != c.want || len(ahead)+len(later) != len(c.change) {
			t.Errorf("%s: %q go live and %d wait, want %q", name, got, len(later), c.want)
		}
	}
}
