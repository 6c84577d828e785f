package cli

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitsShareTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const usual = time.Hour
		each := &Env{Timeout: time.Minute}
		all := &Env{Timeout: time.Minute, Deadline: time.Now().Add(time.Minute)}
		time.Sleep(45 * time.Second)
		if got := each.Patience(usual); got != time.Minute {
			t.Errorf("without a deadline, a later wait gets %v, want the whole timeout", got)
		}
		if got := all.Patience(usual); got != 15*time.Second {
			t.Errorf("a later wait gets %v, want the remaining 15s", got)
		}
		time.Sleep(time.Minute)
		if got := all.Patience(usual); got <= 0 || got > time.Second {
			t.Errorf("after the deadline, a wait gets %v, want time for one look", got)
		}
	})
}
