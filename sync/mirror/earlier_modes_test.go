package mirror

import (
	"os"
	"strings"
	"testing"
)

// asOfEarlierRelease makes the state look as 0.9.0 has left it.
func (b *bench) asOfEarlierRelease() { must(b.t, b.mirror().state().RemoveFile(modesFile)) }

// widerBench has files that an earlier release has written with their stored modes, although file_mode is 0600.
func widerBench(t *testing.T, opt Options) *bench {
	b := pushBench(t, opt.Mode)
	b.opt.Swap, b.opt.Check = opt.Swap, opt.Check
	b.src.write(putMode("/p/users", "1", 0o644), putMode("/p/key", "1", 0o640), putMode("/p/script", "1", 0o755))
	b.push()
	b.asOfEarlierRelease()
	b.opt.FileMode = 0o600
	return b
}

func TestWiderFileStaysUntilItsNextWriteOrAConfirmation(t *testing.T) {
	t.Parallel()
	for _, opt := range []Options{{}, {Swap: SwapDirectory}, {Mode: ModeBoth}, {Check: []string{"true"}}} {
		b := widerBench(t, opt)
		if steps, _, err := b.mirror().Preview(t.Context()); err != nil || len(steps) > 0 {
			t.Errorf("%+v: the preview has %v, %v", opt, steps, err)
		}
		b.push()
		b.src.write(putMode("/p/script", "2", 0o755))
		if notes := b.notesOfPush(); !strings.Contains(notes, b.path("key")+" with mode 0640") {
			t.Errorf("%+v: the notes are %q", opt, notes)
		}
		b.expectMode("after a restart", "users", 0o644)
		b.expectMode("after its write", "script", 0o700)
		m := b.run()
		eventually(t, "an alarm", func() bool { return m.Status().TooOpen != "" && m.Status().State == StateOK })
		if n := m.Confirm(HoldTooOpen); n != 2 {
			t.Errorf("%+v: %d files close", opt, n)
		}
		eventually(t, "no alarm", func() bool { return m.Status().TooOpen == "" })
		b.expectMode("after the confirmation", "users", 0o600)
		b.expectMode("after the confirmation", "key", 0o600)
	}
}

func TestOnlyTheUpgradeLeavesAFileWider(t *testing.T) {
	t.Parallel()
	b := widerBench(t, Options{})
	b.src.write(putMode("/p/script", "2", 0o755))
	b.mustOnce()
	must(t, os.Chmod(b.path("script"), 0o755))
	b.mustOnce()
	b.expectMode("after chmod", "script", 0o700)
	for _, setting := range []os.FileMode{0o640, 0o600} {
		b.opt.FileMode = setting
		b.mustOnce()
		b.expectMode("with another setting", "users", setting)
		b.expectMode("with another setting", "key", setting)
	}
}

func TestUpgradePublishesNoEarlierChmod(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.withMode("script", "1", 0o755)
		b.withMode("later", "1", 0o644)
		b.withMode("key", "1", 0o600)
		b.withMode("closed", "1", 0o644)
		b.push()
		must(t, os.Chmod(b.path("later"), 0o755), os.Chmod(b.path("key"), 0o644))
		b.push()
		b.asOfEarlierRelease()
		b.opt.PreserveMode = true
		must(t, os.Chmod(b.path("closed"), 0o600))
		b.push()
		b.push()
		b.expectStored("after the upgrade", map[string]uint16{"script": 0, "later": 0, "key": 0o600, "closed": 0o600})
		b.withMode("script", "edited", 0o755)
		b.push()
		b.expectStored("after an edit", map[string]uint16{"script": 0o755})
	}
}

func TestFirstRunIsNoUpgrade(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.FileMode, b.opt.PreserveMode = 0o640, true
	b.withMode("script", "1", 0o755)
	b.push()
	m := b.twoWay()
	must(t, m.Once(t.Context()))
	if alarm := m.Status().TooOpen; alarm != "" {
		t.Error(alarm)
	}
}
