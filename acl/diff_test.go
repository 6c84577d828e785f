package acl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
)

// diffOfAll is Diff by its definition: it asks about every subject at every prefix.
func diffOfAll(before, after *Policy) (changes []RightChange) {
	paths := slices.Concat([]string{"/"}, slices.Collect(before.Prefixes()), slices.Collect(after.Prefixes()))
	slices.Sort(paths)
	paths = slices.Compact(paths)
	for _, who := range subjects(before, after) {
		if gained, lost := changed(who.peer(before), who.peer(after)); gained|lost != 0 {
			changes = append(changes, RightChange{Subject: who.name, Gained: gained, Lost: lost})
		}
		for i, path := range paths {
			var gainedAbove, lostAbove Op
			for _, above := range paths[:i] { // the closest comes last
				if record.Covers(above, path) && record.Reserved(above) == record.Reserved(path) {
					gainedAbove, lostAbove = changed(who.at(before, above), who.at(after, above))
				}
			}
			has := who.at(after, path)
			gained, lost := changed(who.at(before, path), has)
			if c := (RightChange{who.name, path, gained &^ gainedAbove, lost &^ lostAbove, has & lostAbove}); c.Gained|c.Lost|c.Kept != 0 {
				changes = append(changes, c)
			}
		}
	}
	return changes
}

// readLossesOfAll is ReadLosses by its definition.
func readLossesOfAll(before, after *Policy, live map[string]Live) []ReadLoss {
	var each []*ReadLoss
	selfRules := slices.DeleteFunc(slices.Clone(before.orNone().file.Rules), func(r Rule) bool { return !hasSelf(r.Path) })
	for _, who := range subjects(before, after) {
		if who.peer(before) != 0 && who.peer(after) == 0 && after.Live(who.key) {
			each = append(each, &ReadLoss{Who: []string{who.name}})
		}
		lost := map[string]*ReadLoss{}
		for _, path := range slices.Sorted(maps.Keys(live)) {
			if !who.reads(before, path) || who.reads(after, path) {
				continue
			}
			from := who.readsFrom(before, path)
			if lost[from] == nil {
				lost[from] = &ReadLoss{Who: []string{who.name}, Prefix: selfRule(selfRules, who.name, from)}
				each = append(each, lost[from])
			}
			lost[from].add(live[path])
		}
	}
	return mergeLosses(each)
}

func TestDiffOfChangedRulesEqualsThatOfAll(t *testing.T) {
	w := world{newRand(t)}
	for round := range 300 {
		first := append(w.lines(), "cn:x "+w.path()+" read", "@g /a-b rw")
		second := append(w.lines(), "cn:x "+w.path()+" read")
		if round%3 > 0 { // a small edit
			second = slices.DeleteFunc(slices.Clone(first), func(line string) bool { return strings.Contains(line, "/") && w.IntN(6) == 0 })
			second = append(second, w.line(), w.line())
		}
		if round%5 == 0 { // a name passes to another key
			second = strings.Split(strings.ReplaceAll(strings.Join(second, "\n"), key("h0").String(), key("new").String()), "\n")
		}
		p, q := compileLines(t, first), compileLines(t, second)
		var paths []string
		for range 30 {
			paths = append(paths, w.path())
		}
		for _, pair := range [][2]*Policy{{p, q}, {q, p}, {nil, p}, {p, nil}} {
			before, after := pair[0], pair[1]
			if got, want := diffOf(before, after), diffOfAll(before, after); !slices.Equal(got, want) {
				t.Fatalf("got  %v\nwant %v\n%q\n%q", got, want, first, second)
			}
			live := liveAt(before, after, paths)
			if got, want := readLossesOf(before, after, live), readLossesOfAll(before, after, live); !reflect.DeepEqual(got, want) {
				t.Fatalf("got  %v\nwant %v\n%q\n%q", got, want, first, second)
			}
		}
	}
}

func TestDiffLooksOnlyAtChangedRules(t *testing.T) {
	text := "@g /hosts/{self} rw\n"
	for i := range 100 {
		text += fmt.Sprintf("identity h%[1]d %[2]s\ngroup @g h%[1]d\n@g /app/%[1]d read\n", i, key(fmt.Sprint(i)))
	}
	before, after := CompileFile(testNetwork, mustParse(t, text)), CompileFile(testNetwork, mustParse(t, text+"h7 /new read\n"))
	rules := compareRules(before, after)
	var paths []string
	for _, who := range subjects(before, after) {
		paths = append(paths, rules.changedFor(who)...)
	}
	if !slices.Equal(paths, []string{"/new"}) {
		t.Errorf("it looks at %d prefixes", len(paths))
	}
}

func TestDiffEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := compileLines(t, []string{header(1), "cn:x /a read"})
	if _, err := Diff(ctx, p, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Diff: %v", err)
	}
	if _, err := ReadLosses(ctx, p, nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("ReadLosses: %v", err)
	}
}

func diffOf(before, after *Policy) []RightChange {
	changes, _ := Diff(context.Background(), before, after) // only its context can make it fail
	return changes
}

func readLossesOf(before, after *Policy, live map[string]Live) []ReadLoss {
	losses, _ := ReadLosses(context.Background(), before, after, live)
	return losses
}
