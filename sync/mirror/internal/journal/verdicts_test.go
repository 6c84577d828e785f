package journal

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// wrote returns the outcome of a step that has given a path some content. Triggers have to see it.
func wrote(path string, content byte, triggers ...string) Record {
	f := NewFile(path, "", plan.Base{Version: version(1), Hash: plan.Hash{content}})
	return Record{Staged: []File{f}, Done: &Outcome{Due: triggers, More: true}}
}

func ended(tests progress.Tests) Record {
	return Record{End: &StepEnd{Tests: tests, InTurn: true}}
}

func saw(name string, seq uint64, failed string) Record {
	return Record{Ran: &Ran{Trigger: name, Seq: seq, Failed: failed}}
}

func TestG14_VerdictOnAChange(t *testing.T) {
	t.Parallel()
	const check, command, probe = progress.TestCheck, progress.TestCommand, progress.TestProbe
	verdict := func(r progress.Result, why string, tests progress.Tests) progress.Verdict {
		return progress.Verdict{Result: r, Why: why, Tests: tests, InTurn: true}
	}
	passed := func(tests progress.Tests) progress.Verdict { return verdict(progress.ResultPassed, "", tests) }
	open, refused := progress.Verdict{Result: progress.ResultOpen}, verdict(progress.ResultRefused, `trigger "t": exit 1`, 0)
	fails := Record{Tried: &Ran{Trigger: "t", Seq: 1, Failed: "exit 1"}}
	confirmed, rolledBack := Record{End: &StepEnd{}}, Record{End: &StepEnd{Undone: true}}
	proof := progress.Evidence{Tests: probe, Template: "t", InTurn: true}
	textPassed := Record{End: &StepEnd{Evidence: proof}}
	textUndone := func(template string) Record {
		return Record{End: &StepEnd{Template: template, Undone: true}}
	}
	for name, c := range map[string]struct {
		lines []Record
		want  progress.Verdict // on the path a
	}{
		"the step has not ended":         {[]Record{wrote("a", 1)}, open},
		"no trigger has to see it":       {[]Record{wrote("a", 1), ended(check)}, passed(check)},
		"a trigger has yet to run":       {[]Record{wrote("a", 1, "t", "u"), ended(check), saw("t", 1, "")}, open},
		"a trigger has run":              {[]Record{wrote("a", 1, "t"), ended(check), saw("t", 1, "")}, passed(check | command)},
		"it has run during the probe":    {[]Record{wrote("a", 1, "t"), saw("t", 1, ""), ended(probe)}, passed(probe | command)},
		"it has seen an earlier state":   {[]Record{wrote("a", 1, "t"), ended(0), wrote("a", 2, "t"), ended(0), saw("t", 1, "")}, open},
		"it has failed once":             {[]Record{wrote("a", 1, "t"), ended(0), fails}, refused},
		"it has succeeded later":         {[]Record{wrote("a", 1, "t"), ended(0), fails, saw("t", 1, "")}, passed(command)},
		"it has given up":                {[]Record{wrote("a", 1, "t"), ended(0), saw("t", 1, "exit 1")}, refused},
		"it has given up on a later one": {[]Record{wrote("a", 1, "t"), ended(0), saw("t", 1, "exit 1"), wrote("b", 1, "t"), ended(0), saw("t", 2, "exit 1")}, refused},
		"it fails for another file":      {[]Record{wrote("b", 1, "t"), wrote("a", 1), ended(0), fails}, refused},
		"it fails for another change":    {[]Record{wrote("b", 1, "t"), ended(0), fails, wrote("a", 1), ended(check)}, passed(check)},
		"it is gone":                     {[]Record{wrote("a", 1, "t"), ended(0), {Ran: &Ran{Trigger: "t", Seq: 1, Dropped: true}}}, passed(0)},
		"its file cannot be read":        {[]Record{wrote("a", 1, trigger.Unread), ended(0)}, verdict(progress.ResultUnjudged, "files of triggers cannot be read", 0)},
		"the check is blind":             {[]Record{{Blind: &Blind{Why: "x"}}, wrote("a", 1), ended(0)}, verdict(progress.ResultUnjudged, "the check could not see the files", 0)},
		"a file is missing":              {[]Record{wrote("a", 1), {End: &StepEnd{Evidence: passed(check).Evidence, Incomplete: true}}}, passed(0)},
		"it was confirmed":               {[]Record{wrote("a", 1), confirmed}, progress.Verdict{Result: progress.ResultPassed}},
		"a text that passed is back":     {[]Record{wrote("a", 1), textPassed, wrote("a", 2), textUndone("t")}, progress.Verdict{Result: progress.ResultPassed, Evidence: proof}},
		"the template is another by then": {
			[]Record{wrote("a", 1), textPassed, wrote("a", 2), textUndone("u")},
			progress.Verdict{Result: progress.ResultPassed},
		},
		"an equal write after a pass": {[]Record{wrote("a", 1), ended(probe), wrote("a", 1), ended(0)}, passed(probe)},
		"one after a confirmation":    {[]Record{wrote("a", 1), ended(probe), wrote("a", 2), confirmed, wrote("a", 2), ended(0)}, passed(0)},
		"one after a rollback":        {[]Record{wrote("a", 1), ended(probe), wrote("a", 2), wrote("a", 1), rolledBack, wrote("a", 1), ended(0)}, passed(probe)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "j")
			j := openTestJournal(t, path)
			for _, n := range c.lines {
				if err := j.Append(n); err != nil {
					t.Fatal(err)
				}
			}
			for _, after := range []string{"the last line", "a restart", "a rewriting"} {
				_, _, _, got := j.Progress("a")
				got.Change, got.Since = 0, time.Time{}
				if got != c.want {
					t.Errorf("after %s: %+v, want %+v", after, got, c.want)
				}
				if after == "a restart" && j.rewrite() != nil || j.Close() != nil {
					t.Fatal("it cannot be written")
				}
				j = openTestJournal(t, path)
			}
			_ = j.Close()
		})
	}
}

func TestJournalOfAnEarlierReleaseGetsVerdictsAndAName(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, n := range []Record{
		wrote("settled", 1, "t"), saw("t", 0, ""), wrote("failed", 1, "u"), saw("u", 0, "exit 1"), wrote("due", 1, "t"),
	} {
		if n.Done != nil {
			n.Done.More = false
		}
		line, err := encodeLine(n)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, line...)
	}
	path := filepath.Join(t.TempDir(), "j")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{}
	for range 2 {
		j := openTestJournal(t, path)
		if err := j.RecordVerdicts(); err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]progress.Result{"settled": progress.ResultPassed, "failed": progress.ResultRefused, "due": progress.ResultOpen} {
			if _, _, _, got := j.Progress(path); got.Result != want || got.Evidence != (progress.Evidence{}) {
				t.Errorf("%s: %+v", path, got)
			}
		}
		ids[j.Summary().ID] = true
		_ = j.Close()
	}
	j := openTestJournal(t, path)
	defer func() { _ = j.Close() }()
	if err := j.StartOver(); err != nil || len(ids) != 1 || ids[""] || !ids[j.Summary().ID] {
		t.Errorf("its names were %v, and then %q: %v", ids, j.Summary().ID, err)
	}
}

func TestOnlyTheLastPassesAreKept(t *testing.T) {
	t.Parallel()
	l := newState()
	l.identify("id")
	for n := range maxChanges + 10 {
		for _, line := range []Record{wrote(fmt.Sprint(n), 1), ended(progress.TestCheck)} {
			line.Verdicts = l.verdictsWith(line)
			if err := l.apply(line); err != nil {
				t.Fatal(err)
			}
		}
	}
	if first, last := l.verdictOf("0"), l.verdictOf(fmt.Sprint(maxChanges)); len(l.changes.of) != maxChanges || first.InTurn || !last.InTurn {
		t.Errorf("%d paths are kept, the first with %+v, a late one with %+v", len(l.changes.of), first, last)
	}
}

func TestChangesOfATriggerThatAlwaysFailsStayFew(t *testing.T) {
	t.Parallel()
	l := newState()
	l.identify("id")
	add := func(n Record) {
		if l.apply(n) != nil || l.apply(Record{Verdicts: l.unrecorded()}) != nil {
			t.Fatal("a line is refused")
		}
	}
	const writes = maxChanges + 50
	for n := range writes {
		line := wrote(fmt.Sprint(n), 1, "t")
		line.Done.Seq, line.Done.More = uint64(n+1), false
		if l.apply(line) != nil {
			t.Fatal("a line is refused")
		}
	}
	add(Record{Tried: &Ran{Trigger: "t", Seq: writes, Failed: "exit 1"}})
	if got := l.verdictOf("7"); len(l.changes.list) > maxChanges+1 || got.Result != progress.ResultRefused {
		t.Errorf("%d changes, an old one with %+v", len(l.changes.list), got)
	}
	add(saw("t", writes, ""))
	if got := l.verdictOf("7"); len(l.changes.list) > 0 || got.Result != progress.ResultPassed {
		t.Errorf("after a success: %d changes, an old one with %+v", len(l.changes.list), got)
	}
}
