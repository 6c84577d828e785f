package journal

import (
	"path/filepath"
	"testing"

	"syncagent/internal/progress"
)

func TestG14_ValueKeepsTheVerdictOfItsOwnChange(t *testing.T) {
	t.Parallel()
	text := func(content byte, madeOf string) Record {
		n := wrote("file", content)
		n.Staged[0].MadeOf = madeOf
		return n
	}
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	for _, n := range []Record{
		text(1, `{"/stays":"1","/forced":"1","/goes":"1"}`), ended(progress.TestProbe),
		text(2, `{"/stays":"1","/forced":"2","/goes":"1"}`), {End: &StepEnd{}},
		text(3, `{"/stays":"1","/forced":"2","/comes":"1"}`),
	} {
		if err := j.Append(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, after := range []string{"the last line", "a rewriting"} {
		for value, want := range map[string]progress.Result{
			"/stays": progress.ResultPassed, "/forced": progress.ResultPassed, "/goes": progress.ResultOpen, "/comes": progress.ResultOpen,
		} {
			if got := j.VerdictOnValue("file", version(1), value); got.Result != want || got.InTurn != (value == "/stays") {
				t.Errorf("%s after %s: %+v", value, after, got)
			}
		}
		if j.rewrite() != nil || j.Close() != nil {
			t.Fatal("it cannot be written")
		}
		j = openTestJournal(t, path)
	}
	if got := j.VerdictOnValue("file", version(2), "/stays"); got.Result != progress.ResultUnknown {
		t.Errorf("in another text: %+v", got)
	}
	_ = j.Close()
}

func TestG14_ValueThatKeepsTheTextIsNoted(t *testing.T) {
	t.Parallel()
	first, second := wrote("file", 1), wrote("file", 2)
	first.Staged[0].MadeOf = `{"/ran":"1","/ignored":"1","/later":"1"}`
	same := first.Staged[0]
	same.MadeOf = `{"/ran":"1","/ignored":"2","/later":"2"}`
	second.Staged[0].MadeOf = `{"/ran":"1","/ignored":"2","/later":"3"}`
	path := filepath.Join(t.TempDir(), "j")
	j := openTestJournal(t, path)
	for _, n := range []Record{first, {End: &StepEnd{}}, {Base: []File{same}}, second, ended(progress.TestProbe)} {
		if err := j.Append(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, after := range []string{"the last line", "a rewriting"} {
		for _, value := range []string{"/ran", "/ignored", "/later"} {
			if got := j.KeptText(value); got != (value == "/ignored") {
				t.Errorf("%s after %s: %t", value, after, got)
			}
		}
		if j.rewrite() != nil || j.Close() != nil {
			t.Fatal("it cannot be written")
		}
		j = openTestJournal(t, path)
	}
	_ = j.Close()
}
