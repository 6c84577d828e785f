package mirror

import (
	"context"
	"testing"
	"time"

	"syncagent/internal/conflict"
	"syncagent/sync/mirror/internal/layout"
)

func TestConflictCopyOfAGrantExpires(t *testing.T) {
	t.Parallel()
	end := time.Now().Add(time.Hour)
	for name, expires := range map[string]struct{ loser, winner time.Time }{
		"the grant has lost": {loser: end},
		"the grant has won":  {winner: end},
	} {
		b := pushBench(t, ModeBoth)
		b.opt.ConflictCopy = "here"
		loser := b.src.write(put("/p/key", "theirs").until(expires.loser))
		b.src.write(put("/p/key", "mine").until(expires.winner))
		b.push()
		aside := "/p/" + layout.ConflictCopy("key", "there", loser.HLC.Time())
		b.src.causes = map[string]Absence{aside: Late} // nothing was ever written there
		open := []conflict.Conflict{{Path: "/p/key", Other: loser, Host: "there"}}
		b.opt.Conflicts = func(_ context.Context, r conflict.Request) ([]conflict.Conflict, error) {
			if len(r.Saved) > 0 {
				open = nil
			}
			return open, nil
		}
		b.push()
		if f := b.src.files[aside]; string(f.value) != "theirs" || !f.Expires.Equal(end) {
			t.Errorf("%s: the copy is %q, and expires at %v", name, f.value, f.Expires)
		}
	}
}
