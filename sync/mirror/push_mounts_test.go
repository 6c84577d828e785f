package mirror

import (
	"errors"
	"os"
	"strings"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
)

// submountDisk has the mount points that a test says.
type submountDisk struct {
	fsys.OS
	mounts []string
}

func (d submountDisk) MountsBelow(string) ([]string, error) { return d.mounts, nil }

func (b *bench) withMounts(mounts ...string) *Mirror {
	m := b.twoWay()
	m.disk = submountDisk{mounts: mounts}
	return m
}

func TestChangedMountDeletesNothing(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		for name, c := range map[string]struct {
			before, after []string
			beneath       string // a file that shows up
		}{
			"unmounted":                   {[]string{"keys"}, nil, ""},
			"unmounted, with an old copy": {[]string{"keys"}, nil, "keys/1"},
			"covered":                     {nil, []string{"keys"}, "keys/foreign"},
		} {
			b := pushBench(t, mode)
			b.write("page", "1")
			b.write("keys/1", "1")
			must(t, b.withMounts(c.before...).Once(t.Context()), os.Rename(b.path("keys"), b.dir+".keys"))
			if c.beneath != "" {
				b.write(c.beneath, "old")
			}
			b.write("page", "2")
			for range 2 {
				if err := b.withMounts(c.after...).Once(t.Context()); !errors.Is(err, ErrRetained) || !strings.Contains(err.Error(), "unmounted") {
					t.Errorf("%s, %s: %v", mode, name, err)
				}
				b.expectSource(map[string]string{"page": "2", "keys/1": "1"})
			}
			must(t, os.RemoveAll(b.path("keys")), os.Rename(b.dir+".keys", b.path("keys")))
			b.write("keys/2", "2")
			must(t, b.withMounts(c.before...).Once(t.Context()))
			b.expectSource(map[string]string{"page": "2", "keys/1": "1", "keys/2": "2"})
		}
	}
}

func TestChangedMountCanBeConfirmed(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("page", "1")
	b.write("keys/1", "1")
	must(t, b.withMounts("keys").Once(t.Context()), os.Remove(b.path("keys/1")))
	m := b.withMounts()
	b.start(m)
	eventually(t, "held", func() bool { return m.Confirm(HoldRemovals) == 1 })
	eventually(t, "deleted", func() bool { return len(b.src.tree()) == 1 && m.Status().State == StateOK })
}

func TestFilesThatMovedOffAMountAreFollowed(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("page", "1")
	b.write("keys/1", "1")
	must(t, b.withMounts("keys").Once(t.Context()), b.withMounts().Once(t.Context()), os.Remove(b.path("keys/1")), b.withMounts().Once(t.Context()))
	b.expectSource(map[string]string{"page": "1"})
}
