package mirror

import (
	"os"
	"testing"
)

func TestEmptiedDirectoryStaysIfTheCheckNeedsIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		check           string
		inPlace, noView bool
		want            string // the directories that on_change finds
	}{
		"not needed":       {check: "true", want: ".\n"},
		"needed":           {check: "test -d d/e", want: ". ./d ./d/e\n"},
		"its parent":       {check: "test -d d", want: ". ./d\n"},
		"by the variable":  {check: `test -d "$SYNCAGENT_STAGED/f"`, want: ". ./f\n"},
		"fails either way": {check: "test -e f/x", want: ".\n"},
		"in place":         {check: "test -d f", inPlace: true, want: ".\n"},
		"without a view":   {check: "test -d f", noView: true, want: ". ./f\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, c.check)
			b.opt.CheckInPlace = c.inPlace
			b.opt.Trial = shell(`cd "$SYNCAGENT_DIR" && echo $(find . -type d) > ../seen`)
			b.src.write(put("/p/d/e/x", "1"), put("/p/f/x", "1"))
			b.mustOnce()
			b.src.writeFor(Expired, del("/p/d/e/x"), del("/p/f/x"))
			m := b.mirror()
			if c.noView {
				withoutSandbox(m)
			}
			must(t, m.Once(t.Context()))
			if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != c.want {
				t.Errorf("the command found %q, want %q", seen, c.want)
			}
			left := b.files()
			b.opt.Check = nil // what has stayed is no longer the mirror's
			b.mustOnce()
			b.expect(left)
		})
	}
}

func TestDirectoryIsJudgedWhenTheFilesOfOthersHaveGone(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "echo >> ../runs; test -d d/e")
	b.src.write(put("/p/d/e/x", "1"), put("/p/d/y", "1"))
	b.mustOnce()
	b.write("d/e/foreign", "F")
	b.src.write(del("/p/d/e/x"))
	b.mustOnce()
	if runs, _ := os.ReadFile(b.path("../runs")); len(runs) != 4 { // staged and in place
		t.Errorf("%d checks for two changes", len(runs))
	}
	must(t, os.Remove(b.path("d/e/foreign")))
	b.mustOnce()
	b.expect(map[string]string{"a": "1", "d/y": "1", "d/e/": ""})
}

func TestRollbackLeavesADirectoryThatTheCheckNeeds(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "test -d d")
	b.opt.Trial = shell(`test ! -e "$SYNCAGENT_DIR/d/bad"`)
	b.src.write(put("/p/d/x", "1"))
	b.mustOnce()
	b.src.writeFor(Expired, del("/p/d/x"))
	b.src.write(put("/p/d/bad", "1"), put("/p/new/x", "1"))
	for range 2 { // the second trial begins with an empty directory
		if b.once() == nil {
			t.Error("the change has passed")
		}
		b.expect(map[string]string{"a": "1", "d/": ""})
	}
}
