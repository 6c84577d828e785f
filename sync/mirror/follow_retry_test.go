package mirror

import (
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestOtherPassesDoNotPostponeARetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pass        func(*retries)
		least, most int // retries in ten minutes
	}{
		"foreign files": {func(*retries) {}, 14, 17},
		"other changes": {(*retries).startOver, 400, 700},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r retries
				count, last := 0, time.Now()
				for end := last.Add(10 * time.Minute); time.Now().Before(end); {
					select {
					case <-r.after(true):
						r.begin()
						count, last = count+1, time.Now()
					case <-time.After(300 * time.Millisecond):
						c.pass(&r)
					}
					if waited := time.Since(last); waited > retryMax {
						t.Fatalf("no retry for %s", waited)
					}
				}
				if count < c.least || count > c.most {
					t.Errorf("%d retries, want %d to %d", count, c.least, c.most)
				}
			})
		})
	}
}

func TestRefusedChangeIsRetriedInABusyDirectory(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	down := b.dir + ".down"
	b.opt.Check = shell("! test -e '" + down + "'")
	b.src.write(put("/p/conf", "1"))
	m := b.run()
	eventually(t, "the first fill", func() bool { return m.Status().State == StateOK })
	if err := os.WriteFile(down, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.src.write(put("/p/conf", "2"))
	eventually(t, "the refusal", func() bool { return len(m.Snapshot().Refused()) > 0 })
	if err := os.Remove(down); err != nil {
		t.Fatal(err)
	}
	writes := 0
	eventually(t, "the retry", func() bool {
		writes++
		b.write("status", strconv.Itoa(writes))
		text, _ := os.ReadFile(b.path("conf"))
		return string(text) == "2"
	})
}
