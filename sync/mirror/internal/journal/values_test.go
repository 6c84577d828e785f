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
