package wave

import (
	"strings"
	"testing"
	"time"

	"syncagent/internal/progress"
)

// decideAmong returns whether the host * takes a change, and how many hosts it has asked. Each word is a host, in their order: a letter
// for its definition or ? for none, then + if it has passed the change a minute ago, ! if it is trying it, or * for the asking one.
func decideAmong(fleet string, paces ...Pace) (takes bool, asked int) {
	var turn *Turn
	var others []ID
	answers := map[ID]Answer{}
	words := strings.Fields(fleet)
	for i, word := range words {
		id, a := ID{byte(i + 1)}, Answer{Kind: Waits, Queued: true}
		if word[0] != '?' {
			a.Definition = progress.DefinitionOf([]string{word[:1]}, []string{word[:1]})
		}
		switch word[1:] {
		case "*":
			turn = NewTurn(Steps{"1", "all"}, time.Second, id)
			turn.SetDefinition(a.Definition)
			continue
		case "+":
			a.Kind, a.For, a.Hosts = Healthy, time.Minute, len(words)
		case "!":
			a.Kind = Tries
		}
		others, answers[id] = append(others, id), a
	}
	turn.Members(others)
	turn.SetPaces(paces)
	seen := map[ID]bool{}
	ask := func(ids []ID) map[ID]Answer {
		for _, id := range ids {
			seen[id] = true
		}
		return answers
	}
	now := time.Unix(1e9, 0)
	turn.Look(now, "change", others, ask)
	return turn.Look(now.Add(2*settle), "change", others, ask).Take, len(seen)
}

func TestG14_PassCountsOnlyForTheSameDefinition(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, fleet string
		takes       bool
		asked       int
	}{
		{"a uniform fleet has one canary", "w+ w w w w w w w w*", true, firstBatch},
		{"a balancer does not stand in", "l+ w! w*", false, 2},
		{"the first web server goes next", "l+ w* w", true, 2},
		{"the other one may be far back", "l+ a b c d e f w! w*", false, 8},
		{"hosts that are like no other are one role", "a+ b! c d e f g h*", true, 7},
		{"the web servers do not stand in for them", "w+ w+ a! b*", false, 3},
		{"a pass of 0.9.0 counts", "?+ w! w*", true, 2},
		{"any pass counts for a service of 0.9.0", "l+ w! ?*", true, 2},
	} {
		takes, asked := decideAmong(c.fleet)
		if takes != c.takes || asked != c.asked {
			t.Errorf("%s: takes it: %v, after asking %d; want %v and %d", c.name, takes, asked, c.takes, c.asked)
		}
	}
}

func TestG14_ChangeKeepsToItsSlowestPace(t *testing.T) {
	t.Parallel()
	oneByOne, pairs := Pace{Steps: Steps{"1", "+1"}}, Pace{Steps: Steps{"1", "+2"}}
	for _, c := range []struct {
		fleet string
		paces []Pace
		takes bool
	}{
		{"w+ w! w*", []Pace{pairs}, true},
		{"w+ w! w*", []Pace{pairs, oneByOne}, false},
		{"w+ w+ w* w", []Pace{oneByOne}, true},
		{"w+ w+ w+ w+ w+ w+ w! w*", []Pace{oneByOne}, false},
		{"w+ w! w*", []Pace{{Steps: Steps{"1", "all"}}}, true},
		{"w+ w* w", []Pace{{Steps: Steps{"1", "all"}, Hold: time.Hour}}, false},
	} {
		takes, _ := decideAmong(c.fleet, c.paces...)
		if takes != c.takes {
			t.Errorf("%s with %v: takes it: %v", c.fleet, c.paces, takes)
		}
	}
}
