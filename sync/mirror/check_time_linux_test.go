package mirror

import (
	"errors"
	"testing"
	"time"

	"syncagent/internal/record"
)

// likeMake runs a recipe only if the file a is newer than the report of its last success.
func likeMake(recipe string) string {
	return `if ! test -e ../report || test -n "$(find -L a -newer ../report)"; then rm -f ../report; ` + recipe + ` && touch ../report; fi`
}

func TestCheckLikeMakeJudgesTheChangeInEveryRun(t *testing.T) {
	t.Parallel()
	for name, recipe := range map[string]string{
		"after a pass with the present files": "grep -q 1 a",
		"after a pass with a neighbour":       "grep -rq 1 " + stagedUnnamed,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, likeMake(recipe))
			needAccessTimes(t, b.state)
			b.write("neighbour", "1")
			b.src.hlc = record.HLCFromMilli(time.Now().Add(-time.Hour).UnixMilli()) // newer than the live file, so it gets no stamp
			b.src.write(put("/p/a", "bad"))
			for try := range 2 {
				if err := b.once(); !errors.Is(err, ErrIncomplete) {
					t.Fatalf("try %d: %v", try, err)
				}
			}
		})
	}
}

func TestStagedFileHasThePresentTimeOnlyDuringItsCheck(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		for _, dir := range []string{".", stagedUnnamed, `"$SYNCAGENT_STAGED"`} {
			b := checkedBench(t, "touch -r "+dir+"/a ../seen")
			b.opt.Swap = swap
			written := time.Now().Add(-time.Hour).Truncate(time.Second)
			b.src.hlc = record.HLCFromMilli(written.UnixMilli())
			b.src.write(put("/p/a", "2"))
			b.mustOnce()
			if seen, live := b.modTime("../seen"), b.modTime("a"); !seen.After(written) || !live.Equal(written) {
				t.Errorf("swap %s, in %s: written at %v, the check saw %v, and the file has %v", swap, dir, written, seen, live)
			}
		}
	}
}
