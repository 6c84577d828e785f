package mirror

import (
	"errors"
	"os"
	"testing"
	"time"
)

func TestMirrorFollowsTheNameOfItsHost(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		t.Run(string(swap), func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			lease := put("/p/new/lease", "1")
			lease.expires = time.Now().Add(time.Hour)
			b.src.write(lease, put("/p/new/key", "interim"), put("/p/old/key", "own"))
			b.opt.Swap, b.opt.Prefix = swap, "/p/new"
			b.mustOnce()

			b.opt.Prefix, b.opt.Pattern = "/p/old", "/{self}/old"
			if err := b.once(); !errors.Is(err, ErrHalted) {
				t.Fatalf("in the directory of another mirror: %v", err)
			}
			b.opt.Pattern = "/p/{self}"
			if steps, _, err := b.mirror().Preview(t.Context()); err != nil || len(steps) == 0 {
				t.Errorf("the preview is %v, %v", steps, err)
			}
			b.mustOnce()
			if key, err := os.ReadFile(b.path("key")); string(key) != "own" {
				t.Errorf("the key is %q, %v", key, err)
			}
			if _, err := os.Lstat(b.path("lease")); err == nil {
				t.Error("a file stays that nothing would remove at its expiry")
			}
		})
	}
}
