package mirror

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/sync/trigger"
)

// crashInCheck leaves the file a with "bad" in place of "good", as a mirror does that is killed during a check in place.
func (b *bench) crashInCheck() {
	b.src.write(put("/p/a", "good"))
	b.mustOnce()
	b.src.write(put("/p/a", "bad"))
	b.opt.Check, b.opt.CheckInPlace = []string{"false"}, true
	m := b.mirror()
	m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result { panic("crash") }
	defer func() {
		_ = recover()
		b.expectShown("a=bad")
	}()
	b.t.Errorf("no crash: %v", m.Once(b.t.Context()))
}

func TestUncheckedChangeIsTakenBackWithoutTheSource(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		for _, once := range []bool{false, true} {
			b := newBench(t)
			b.opt.Swap = swap
			b.crashInCheck()
			b.src.down = errors.New("the agent is down")
			if once {
				_ = b.once() // it fails without its source
			} else {
				m := b.run()
				eventually(t, "the mirror misses its source", func() bool { return m.Status().State == StateFailing })
			}
			b.expectShown("a=good")
		}
	}
}

func TestNoTriggerRunsWhileARefusedFileCannotBeTakenBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must lie in the past
		b := newBench(t)
		b.opt.NoWatch = true
		b.crashInCheck()
		var full atomic.Bool
		full.Store(true)
		var loaded []string
		ctx, stop := context.WithCancel(trigger.WithStandIn(t.Context(), func(_ context.Context, args, _ []string) ([]byte, error) {
			if args[0] != "load" {
				return nil, errors.New("refused")
			}
			live, _ := os.ReadFile(b.path("a"))
			loaded = append(loaded, string(live))
			return nil, nil
		}))
		b.opt.Triggers = trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Args: []string{"load"}, Timeout: time.Minute}}})
		m := b.mirror()
		m.disk = refusingDisk{refuses: func(op, path string) error {
			if full.Load() && path == b.path("a") && op != "remove" {
				return &fs.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
			}
			return nil
		}}
		ended := make(chan error)
		go func() { ended <- m.Run(ctx) }()
		time.Sleep(5 * time.Minute)
		b.expectShown("a=bad")
		full.Store(false)
		time.Sleep(5 * time.Minute)
		stop()
		must(t, <-ended)
		if len(loaded) != 1 || loaded[0] != "good" {
			t.Errorf("loaded %q, want only the old file, once it is back", loaded)
		}
	})
}
