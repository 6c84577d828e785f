package mirror

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// An expiry removes a file without a check, which would have brought the spare up to date.
func TestG16_SpareCopyOutlastsNeitherAValueNorItsMirror(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	many := []op{put("/p/secret", "1").until(time.Now().Add(time.Hour))}
	for n := range 40 {
		many = append(many, put(fmt.Sprint("/p/d/", n), "1"))
	}
	b.src.write(many...)
	b.mustOnce()
	b.opt.Check = shell(`! grep -q bad "$SYNCAGENT_STAGED/d/0"`)
	m := b.mirror()
	stop := b.start(m)
	b.src.write(put("/p/d/0", "2"))
	eventually(t, "the change", func() bool { return b.text("d/0") == "2" })
	spare, _ := m.spare.Stray()
	if _, err := os.Stat(spare + "/files/secret"); err != nil {
		t.Skipf("/dev/shm has no room for a spare: %v", err)
	}
	for _, path := range copiesOf(t, m, "/p/secret").Leftovers {
		if path == spare {
			t.Error("the spare of a running mirror delays an erasure")
		}
	}
	b.src.writeFor(Expired, del("/p/secret"))
	eventually(t, "the expiry", func() bool { return b.text("secret") == "" })
	eventually(t, "the journal", func() bool { return len(copiesOf(t, m, "/p/secret").Uses) == 0 })
	if _, err := os.Stat(spare + "/files/secret"); err == nil {
		t.Error("the spare has the expired value")
	}
	stop()
	if _, err := os.Stat(spare); err == nil {
		t.Error("the spare has outlived its mirror")
	}
	must(t, os.Mkdir(spare, 0o700)) // as after a crash
	defer os.Remove(spare)          //nolint:errcheck // a leftover fails no other test
	if left := copiesOf(t, m, "/p/secret").Leftovers; len(left) != 1 {
		t.Errorf("an erasure finds %q", left)
	}
}

func TestG16_NoSpareLeavesNoCopyAfterACheck(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	for n := range 40 {
		b.src.write(put(fmt.Sprint("/p/", n), "1"))
	}
	b.mustOnce()
	b.opt.Check, b.opt.NoSpare = shell(`test -d "$SYNCAGENT_STAGED"`), true
	m := b.mirror()
	defer b.start(m)()
	b.src.write(put("/p/0", "2"))
	eventually(t, "the change", func() bool { return b.text("0") == "2" })
	spare, _ := m.spare.Stray()
	if _, err := os.Stat(spare); err == nil {
		t.Error("the mirror keeps a copy")
	}
}
