package trigger

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheDefaultDebounceSkipsACompleteWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mirror, own   time.Duration // the debounce of each
		before, after string        // what Hurry names before and after Notify
		want          time.Duration
	}{
		"known before":     {before: "w1"},
		"known afterwards": {after: "w1"},
		"another write":    {before: "w0", after: "w2", want: DefaultDebounceMin},
		"set in a mirror":  {mirror: DefaultDebounceMin, before: "w1", want: DefaultDebounceMin},
		"set in a trigger": {own: time.Second, after: "w1", want: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := New(Options{Specs: []Spec{{Name: "a", Path: "/p", Command: "true", DebounceMin: c.own}}, DebounceMin: c.mirror})
				one := r.triggers[0]
				delay := func() time.Duration {
					at, _ := one.due(one.spec.DebounceMin, one.spec.DebounceMax)
					return time.Until(at)
				}
				r.Hurry(c.before)
				r.Notify(1, []Change{{Path: "/p/x", Write: "w1"}})
				r.Hurry(c.after)
				if got := delay(); got != c.want {
					t.Errorf("the run is due in %s, want %s", got, c.want)
				}
				one.take()
				r.Notify(2, []Change{{Path: "/p/x", Write: "w3"}})
				if got := delay(); got != one.spec.DebounceMin {
					t.Errorf("the run for a later put is due in %s", got)
				}
			})
		})
	}
}
