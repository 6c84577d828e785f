package rollout

import (
	"slices"
	"strings"
	"testing"

	"syncagent/internal/progress"
)

// fleetOf reads hosts such as "web1=conf:cr+own:r". The letters after a file are its role: c check, r command, p probe, a digit for a
// template, and ? for an earlier release. A letter after a slash is the definition, which hosts of 0.9.0 lack.
func fleetOf(text string) (hosts []Host, all users) {
	tests := map[rune]progress.Tests{'c': progress.TestCheck, 'r': progress.TestCommand, 'p': progress.TestProbe}
	all = users{}
	for word := range strings.FieldsSeq(text) {
		name, files, _ := strings.Cut(word, "=")
		hosts, all[name] = append(hosts, Host{ID: name, Name: name, Known: true, Able: true, Done: true}), &user{}
		for file := range strings.SplitSeq(files, "+") {
			path, letters, _ := strings.Cut(file, ":")
			letters, program, defined := strings.Cut(letters, "/")
			role := progress.Role{Tests: progress.TestMirror, Template: strings.Trim(letters, "crp?")}
			if role.Template != "" {
				role.Tests = progress.TestTemplate
			}
			for _, letter := range letters {
				role.Tests |= tests[letter]
			}
			if defined {
				role.Definition = progress.DefinitionOf([]string{program, name}, []string{program})
			}
			if letters == "?" {
				role = progress.Role{}
			}
			all[name].uses = append(all[name].uses, use{path: path, role: role, stepped: true})
		}
	}
	return hosts, all
}

// takeAll returns the hosts of each move of a rollout that all hosts pass, and its warnings. Reached changes a host.
func takeAll(t *testing.T, fleet, steps string, reached func(name string, u *user)) (moves string, warnings []string) {
	t.Helper()
	hosts, all := fleetOf(fleet)
	s := &Status{Steps: strings.Split(steps, ",")}
	for s.Begun < len(s.Steps) {
		more, err := choose(s.Steps[s.Begun], hosts, s.Hosts)
		if err != nil {
			t.Fatal(err)
		}
		s.coverage.Covered = s.coverage.proven(hosts, all)
		open := s.openSets(setsOf(hosts, all))
		for _, warning := range s.warnings(hosts, open) {
			if !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
		m := s.withCanaries(hosts, more, open)
		s.Hosts, s.coverage = append(s.Hosts, idsOf(m.more)...), m.coverage
		if !m.early() {
			s.Begun++
		}
		for _, h := range m.more {
			reached(h.ID, all[h.ID])
		}
		moves += "|" + strings.Join(idsOf(m.more), " ")
	}
	return moves[1:], warnings
}

func TestG13_EverySetGetsACanaryOfItsOwnRound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, fleet, steps, want string
		warnings                 int
	}{
		{"all alike", "a=f:r b=f:r c=f:r d=f:r", "1,50%,all", "a|b|c d", 0},
		{"one step", "a=lb:r b=f:r c=f:r", "all", "a b c", 0},
		{"a quorum goes one by one", "a=f:r1 b=f:r2 c=f:r2", "1,2,all", "a|b|c", 0},
		{"totals include the canaries", "a=lb:r b=f:r c=f:r d=f:r e=f:r", "1,3,all", "a|b|c|d e", 0},
		{"the step has one already", "a=lb:r b=f:r c=f:r", "2,all", "a b|c", 0},
		{"a single host is no set", "a=lb:r b=f:r c=g:r", "1,all", "a|b c", 0},
		{"two mirrors of a host are no set", "a=lb:r b=f:r+f:r", "1,all", "a|b", 0},
		{"copies need none", "a=lb:r b=f: c=f:", "1,all", "a|b c", 0},
		{"more tests count for fewer", "a=f:crp b=f:r c=f:r d=f:c e=f:c", "1,all", "a|b c d e", 0},
		{"fewer do not count for more", "a=f:r b=f:cr c=f:cr d=f:cr", "1,all", "a|b|c d", 0},
		{"one host serves two sets", "a=lb:r b=f:r c=f:r d=g:c e=g:c z=f:cr+g:cr", "1,all", "a|z|b c d e", 0},
		{"templates", "a=f:r b=f:r1 c=f:r1 d=f:r2 e=f:r2", "1,all", "a|b|d|c e", 0},
		{"hosts that are like no other", "a=lb:r b=f:r1 c=f:r2 d=f:r3", "1,all", "a|b|c d", 0},
		{"one of them is first", "b=f:r1 c=f:r2 d=f:r3", "1,all", "b|c d", 0},
		{"a set does not count for them", "a=f:r1 b=f:r1 c=f:r2 d=f:r3 e=f:r4", "1,all", "a|c|b d e", 0},
		{"a step has one host of each set", "a=lb:r b=f:r1 c=f:r2 d=f:r1 e=f:r2", "1,3,all", "a|b|c|d e", 0},
		{"or of a set and of none", "a=lb:r b=f:r1 c=f:r2 d=f:r2", "1,3,all", "a|c|b|d", 0},
		{"they go together once the file has passed", "a=f:r b=f:r1 c=f:r2 d=f:r1 e=f:r2", "1,3,all", "a|b c|d e", 0},
		{"or if their files differ", "a=lb:r b=f:r c=g:r d=f:r e=g:r", "1,3,all", "a|b c|d e", 0},
		{"earlier releases", "a=lb:? b=f:? c=f:? d=own:?", "1,all", "a|b|c d", 0},
		{"a copy does not count for them", "a=f: b=f:? c=f:?", "1,all", "a|b|c", 0},
		{"one of each release is a set", "a=lb:r b=f:? c=f:r", "1,all", "a|b|c", 0},
		{"a known canary is preferred", "a=lb:r b=f:? c=f:r d=f:r", "1,all", "a|c|b d", 0},
		{"an earlier canary goes alone", "a=f:? b=f:r c=f:r d=f:r", "1,all", "a|b|c d", 0},
		{"and a small step needs no help", "a=f:? b=f:r c=f:r d=f:r", "1,2,all", "a|b|c d", 0},
		{"one definition", "a=f:r/w b=f:r/w c=f:r/w", "1,all", "a|b c", 0},
		{"a balancer with other commands", "a=f:cr/l b=f:r/w c=f:r/w d=f:r/w", "1,all", "a|b|c d", 0},
		{"commands that are like no other", "a=f:r/x b=f:r/y c=f:r/z", "1,all", "a|b c", 0},
		{"a definition does not count for them", "a=f:r/w b=f:r/w c=f:r/x d=f:r/y e=f:r/z", "1,all", "a|c|b d e", 0},
		{"nor do fewer tests among them", "a=f:r1/x b=f:cr2/y c=f:cr3/z", "1,all", "a|b|c", 0},
		{"templates with the names of their hosts", "a=f:r1/l b=f:r2/w c=f:r3/w d=f:r4/w", "1,all", "a|b|c d", 0},
		{"0.9.0 counts by its tests", "a=f:r b=f:r/w c=f:r/w", "1,all", "a|b c", 0},
		{"and others count for it", "a=f:r/w b=f:r c=f:r", "1,all", "a|b c", 0},
		{"another role is named", "a=lb:r b=f:r+g:r c=f:r+g:r", "a,all", "a|b|c", 0},
		{"a whole set is named", "a=lb:r b=f:r c=f:r", "[bc],all", "b c|a", 1},
		{"two canaries are named", "b=f:r c=f:r d=f:r", "[bc],all", "b c|d", 0},
		{"a number follows a name", "a=lb:r b=f:r c=f:r d=f:r", "a,2,all", "a|b|c d", 0},
		{"a name follows a number", "a=lb:r b=f:r c=f:r d=f:r e=f:r", "1,[cde],all", "a|c|d e|b", 0},
	} {
		moves, warnings := takeAll(t, c.fleet, c.steps, func(string, *user) {})
		if moves != c.want || len(warnings) != c.warnings {
			t.Errorf("%s: %q with %q; want %q with %d warnings", c.name, moves, warnings, c.want, c.warnings)
		}
	}
}

// Each row runs twice: the rollout may change the template, so that a canary is no longer like the hosts that wait.
func TestG13_CanaryCountsOnlyForWhatItHasRun(t *testing.T) {
	t.Parallel()
	const alike = "a=f:r1 b=f:r1 c=f:r1 d=f:r1"
	for _, c := range []struct {
		name, fleet, steps string
		kept               string // the hosts whose text of f stays the same
		want               string
		warnings           int
	}{
		{"all texts change", alike, "1,all", "", "a|b c d", 0},
		{"the first host has an override", alike, "1,all", "a", "a|b|c d", 0},
		{"so has the second", alike, "1,2,all", "ab", "a|b|c|d", 0},
		{"another host of the step has run it", alike, "2,all", "a", "a b|c d", 0},
		{"another template has run", "a=f:r1+g:r2 b=f:r1+g:r2 c=f:r1+g:r2 d=f:r1+g:r2", "1,all", "a", "a|b|c d", 0},
		{"the templates differ by host", "a=f:r1 b=f:r2 c=f:r3 d=f:r4", "1,all", "a", "a|b|c d", 0},
		{"a set does not count for those", "a=f:r1 b=f:r1 c=f:r2 d=f:r3 e=f:r4", "1,all", "", "a|c|b d e", 0},
		{"the named host has an override", alike, "a,all", "a", "a|b|c d", 0},
	} {
		for _, edition := range []string{"", "new"} {
			moves, warnings := takeAll(t, c.fleet, c.steps, func(name string, u *user) {
				u.uses[0].role.Template += edition
				u.uses[0].sameText = strings.Contains(c.kept, name)
			})
			if moves != c.want || len(warnings) != c.warnings {
				t.Errorf("%s, edition %q: %q with %q; want %q with %d warnings", c.name, edition, moves, warnings, c.want, c.warnings)
			}
		}
	}
}
