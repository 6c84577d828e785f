package rollout

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/progress"
	"syncagent/internal/testseed"
)

// fleetOf reads hosts such as "web1=conf:cr+own:r". The letters after a file are its role: c check, r command, p probe, a digit for a
// template, and ? for an earlier release.
func fleetOf(text string) (hosts []Host, all users) {
	tests := map[rune]progress.Tests{'c': progress.TestCheck, 'r': progress.TestCommand, 'p': progress.TestProbe}
	all = users{}
	for word := range strings.FieldsSeq(text) {
		name, files, _ := strings.Cut(word, "=")
		hosts, all[name] = append(hosts, Host{ID: name, Name: name, Known: true, Able: true, Done: true}), &user{}
		for file := range strings.SplitSeq(files, "+") {
			path, letters, _ := strings.Cut(file, ":")
			role := progress.Role{Tests: progress.TestMirror, Template: strings.Trim(letters, "crp?")}
			if role.Template != "" {
				role.Tests = progress.TestTemplate
			}
			for _, letter := range letters {
				role.Tests |= tests[letter]
			}
			if letters == "?" {
				role = progress.Role{}
			}
			all[name].uses = append(all[name].uses, use{path: path, role: role, stepped: true})
		}
	}
	return hosts, all
}

// takeAll returns the hosts of each move of a rollout that all hosts pass, and its first warnings. Reached changes a host.
func takeAll(t *testing.T, fleet, steps string, reached func(*user)) (moves, warnings []string) {
	t.Helper()
	hosts, all := fleetOf(fleet)
	s := &Status{Plan: Plan{Steps: strings.Split(steps, ",")}}
	warnings = s.warnings(hosts, s.openSets(setsOf(hosts, all)))
	for s.Begun < len(s.Steps) {
		more, err := choose(s.Steps[s.Begun], hosts, s.Hosts)
		if err != nil {
			t.Fatal(err)
		}
		m := s.withCanaries(hosts, more, s.openSets(setsOf(hosts, all)))
		s.Hosts, s.coverage = append(s.Hosts, idsOf(m.more)...), m.coverage
		if !m.early {
			s.Begun++
		}
		for _, h := range m.more {
			reached(all[h.ID])
		}
		moves = append(moves, strings.Join(idsOf(m.more), " "))
	}
	return moves, warnings
}

func TestG13_FirstStepCoversEverySet(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, fleet, steps, want string
		warnings                 int
	}{
		{"all alike", "a=f:r b=f:r c=f:r d=f:r", "1,50%,all", "a|b|c d", 0},
		{"totals include the canaries", "a=lb:r b=f:r c=f:r d=f:r e=f:r", "1,2,3,all", "a b||c|d e", 0},
		{"the step has one already", "a=lb:r b=f:r c=f:r", "2,all", "a b|c", 0},
		{"a single host is no set", "a=lb:r b=f:r c=g:r", "1,all", "a|b c", 0},
		{"two mirrors of a host are no set", "a=lb:r b=f:r+f:r", "1,all", "a|b", 0},
		{"copies need none", "a=lb:r b=f: c=f:", "1,all", "a|b c", 0},
		{"more tests count for fewer", "a=f:crp b=f:r c=f:r d=f:c e=f:c", "1,all", "a|b c d e", 0},
		{"fewer do not count for more", "a=f:r b=f:cr c=f:cr", "1,all", "a b|c", 0},
		{"one host serves two sets", "a=lb:r b=f:r c=f:r d=g:c e=g:c z=f:cr+g:cr", "1,all", "a z|b c d e", 0},
		{"templates", "a=f:r b=f:r1 c=f:r1 d=f:r2 e=f:r2", "1,all", "a b d|c e", 0},
		{"earlier releases", "a=lb:? b=f:? c=f:? d=own:?", "1,all", "a b|c d", 0},
		{"a copy does not count for them", "a=f: b=f:? c=f:?", "1,all", "a b|c", 0},
		{"one of each release is a set", "a=lb:r b=f:? c=f:r", "1,all", "a b|c", 0},
		{"a known canary is preferred", "a=lb:r b=f:? c=f:r d=f:r", "1,all", "a c|b d", 0},
		{"an earlier canary goes alone", "a=f:? b=f:r c=f:r d=f:r", "1,all", "a|b|c d", 0},
		{"and a small step needs no help", "a=f:? b=f:r c=f:r d=f:r", "1,2,all", "a|b|c d", 0},
		{"another role is named", "a=lb:r b=f:r c=f:r", "a,all", "a|b c", 1},
		{"a whole set is named", "a=lb:r b=f:r c=f:r", "[bc],all", "b c|a", 1},
		{"two canaries are named", "b=f:r c=f:r d=f:r", "[bc],all", "b c|d", 0},
		{"a number follows a name", "a=lb:r b=f:r c=f:r d=f:r", "a,2,all", "a|b|c d", 0},
	} {
		moves, warnings := takeAll(t, c.fleet, c.steps, func(*user) {})
		if got := strings.Join(moves, "|"); got != c.want || len(warnings) != c.warnings {
			t.Errorf("%s: %q with %q; want %q with %d warnings", c.name, got, warnings, c.want, c.warnings)
		}
	}
}

func TestG13_CanaryCountsAfterTheRolloutHasChangedItsTemplate(t *testing.T) {
	t.Parallel()
	moves, _ := takeAll(t, "a=f:r1 b=f:r1 c=f:r1 d=f:r1", "1,all", func(u *user) { u.uses[0].role.Template = "2" })
	if got := strings.Join(moves, "|"); got != "a|b c d" {
		t.Error(got)
	}
}

func TestFewestEqualsTheBestOfAllChoices(t *testing.T) {
	t.Parallel()
	const hosts = 8
	dice := rand.New(rand.NewPCG(testseed.For(t), 0))
	for range 200 {
		sets, masks := make([]set, 1+dice.IntN(10)), []uint{}
		for i := range sets {
			var mask uint
			for _, n := range dice.Perm(hosts)[:2+dice.IntN(2)] {
				sets[i].provers, mask = append(sets[i].provers, Host{ID: fmt.Sprint(n)}), mask|1<<n
			}
			masks = append(masks, mask)
		}
		least := hosts
		for choice := range uint(1 << hosts) {
			if !slices.ContainsFunc(masks, func(mask uint) bool { return mask&choice == 0 }) {
				least = min(least, bits.OnesCount(choice))
			}
		}
		got := fewest(sets)
		if len(got) != least || slices.ContainsFunc(sets, func(s set) bool { return len(among(s.provers, got)) == 0 }) {
			t.Fatalf("%b: %v, want %d hosts", masks, idsOf(got), least)
		}
	}
}
