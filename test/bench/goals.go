package main

import (
	"fmt"
	"strings"
)

// goal limits a figure of the page: to a number in its unit, or to a multiple of another figure.
type goal struct {
	figure string
	most   float64
	of     string // the other figure, if any
}

var goals = []goal{
	{"few", 0.8, consulTemplate + " few"},
	{"import", 0.8, consulTemplate + " few"},
	{"awaited", 0.8, consulTemplate + " few"},
	{"many", 1, consulTemplate + " many"},
	{"puts of 1, etcd", 0.67, "puts of 1, syncagent"}, // we make 1.5 times as many
	{"put bytes, syncagent", 10, ""},
	{"renewals processor 500", 8, ""},
	{"renewals processor 5000", 8, ""},
	{"renewals disk 500", 10, ""},
	{"renewals disk 5000", 10, ""},
	{"mirror rest disk", 0, ""},
	{"check", 0.5, "links"},
	{"swap", 2, "links"},
	{"template", 1, "Consul template"},
	{"render", 1, "Consul template"},
	{"fill", 1, "local fill"},
	{"watches", 1.5, ""},
	{"rest", 3.3, ""},
	{"wakes", 90, ""},
	{"host processor", 0.5, "Consul host processor"},
	{"host of 100 processor", 2, "host processor"},
	{"host of 48 KB processor", 1.2, "host processor"},
	{"host service memory", 3.5, ""},
	{"command start", 1, consulTemplate + " start"},
	{"check processor", 24, ""},
	{"staged processor", 130, ""},
	{"readers change", 2000, ""},
	{"memory 0", 40, ""},
	{"memory 100000", 45, ""},
	{"start 100000", 1, ""},
	{"sync memory 1000000", 400, ""},
	{"day eight memory", 100, ""},
	{"day eight processor", 1.5, "day one processor"},
	{"day eight disk", 100, ""},
	{"year sync", 10, ""},
	{"deploys sync", 2, "additions sync"},
}

// floor returns the measured bound of a figure whose goal lies near or beyond it on two cores. README.md explains each.
func (r results) floor(figure string) string {
	switch figure {
	case "memory 100000":
		return r.show("MB", "memory 0") + " for an empty agent"
	case "year sync":
		return "about three fifths of it without checking any signature"
	}
	return ""
}

func withFloor(goal, floor string) string {
	if floor == "" {
		return goal
	}
	return goal + " (floor: " + floor + ")"
}

// verdicts returns a line for each goal whose figures were measured.
func (r results) verdicts(goals []goal) string {
	var out strings.Builder
	for _, g := range goals {
		value, measured := r[g.figure]
		base, compared := r[g.of]
		limit, text := g.most*base, fmt.Sprintf("%g times %s", g.most, g.of)
		if g.of == "" {
			limit, text, compared = g.most, fmt.Sprint(g.most), true
		}
		if !measured || !compared {
			continue
		}
		verdict := "met"
		if value > limit {
			verdict = "missed"
		}
		fmt.Fprintf(&out, "%s: %s is %s, goal %s\n", verdict, g.figure, r.show("", g.figure), withFloor(text, r.floor(g.figure)))
	}
	return out.String()
}
