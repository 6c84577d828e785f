package stall

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimer(t *testing.T) {
	const almost = Limit - 2*time.Second
	for name, c := range map[string]struct {
		do      func(*Timer)
		stalled bool
	}{
		"idle":                 {func(w *Timer) { w.End(); w.Step(); time.Sleep(time.Hour) }, false},
		"young":                {func(*Timer) { time.Sleep(almost) }, false},
		"no progress":          {func(*Timer) { time.Sleep(Limit) }, true},
		"due again":            {func(w *Timer) { time.Sleep(almost); w.Begin(); time.Sleep(almost) }, true},
		"slow":                 {func(w *Timer) { time.Sleep(almost); w.Step(); time.Sleep(almost) }, false},
		"bytes":                {func(w *Timer) { time.Sleep(Limit); _, _ = io.ReadAll(w.Reader(strings.NewReader("x"))) }, false},
		"within its timeout":   {func(w *Timer) { w.Allow(time.Hour); time.Sleep(time.Hour + almost) }, false},
		"beyond its timeout":   {func(w *Timer) { w.Allow(time.Hour); time.Sleep(time.Hour + Limit) }, true},
		"after a fast command": {func(w *Timer) { w.Allow(time.Hour); w.Step(); time.Sleep(Limit) }, true},
		"steps of a command":   {func(w *Timer) { w.PauseFor(time.Hour); w.Step(); time.Sleep(time.Hour + almost) }, false},
		"a command that hangs": {func(w *Timer) { w.PauseFor(time.Hour); time.Sleep(time.Hour + Limit) }, true},
		"after a command":      {func(w *Timer) { w.PauseFor(time.Hour)(); time.Sleep(Limit) }, true},
		"waiting":              {func(w *Timer) { w.Pause(); time.Sleep(time.Hour) }, false},
		"just resumed":         {func(w *Timer) { defer w.Pause()(); time.Sleep(time.Hour) }, false},
		"after a wait":         {func(w *Timer) { w.Pause()(); time.Sleep(Limit) }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w Timer
			w.Begin()
			c.do(&w)
			if w.Stalled() {
				t.Errorf("%s: stalled at the first look, as after a freeze", name)
			}
			time.Sleep(moment)
			if w.Stalled() != c.stalled {
				t.Errorf("%s: stalled is %t", name, !c.stalled)
			}
		})
	}
}

func TestProbeHoldsOneCallThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Probe[int]
		mount := make(chan int)
		if _, ok := p.Call(func() int { return <-mount }); ok {
			t.Error("a call that hangs has a result")
		}
		if _, ok := p.Call(func() int { return 1 }); ok {
			t.Error("a second call was made")
		}
		close(mount)
		synctest.Wait()
		if n, ok := p.Call(func() int { return 2 }); n != 2 || !ok {
			t.Errorf("after the hang: %d, %t", n, ok)
		}
	})
}

func TestReadTellsSlowFromHung(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := t.TempDir()
		for i, c := range []struct {
			takes, waited time.Duration
			want          error
		}{
			{time.Hour, patience, ErrHangs},
			{2 * patience, patience, ErrHangs},
			{2 * patience, 2 * patience, nil},
			{0, 0, nil},
			{Limit - moment, Limit - moment, nil},
			{time.Hour, Limit, ErrHangs},
			{time.Hour, patience, ErrHangs},
		} {
			start := time.Now()
			got, err := Read(name, func() (bool, error) { time.Sleep(c.takes); return true, nil })
			if !errors.Is(err, c.want) || got != (err == nil) || time.Since(start) != c.waited {
				t.Errorf("read %d: %t, %v after %s", i, got, err, time.Since(start))
			}
			if _, err := Read(name+"/other", func() (bool, error) { return true, nil }); err != nil {
				t.Errorf("read %d holds up another file: %v", i, err)
			}
			time.Sleep(c.takes)
		}
	})
}
