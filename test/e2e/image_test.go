package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"syncagent/test/process"
	"testing"
)

// TestG1_HostFromAnOldImage: the whole disk of a host goes back to an image, its identity, store and mirrored files. It
// comes to have what it wrote since, from the others, and goes on with a chain of its own, also if it writes before it meets
// them.
func TestG1_HostFromAnOldImage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		meanwhile map[string]string // what it writes before it meets the others
	}{
		{"and it meets the others", nil},
		{"and it writes before it meets the others", map[string]string{"/of/b/alone": "x", "/of/b/new": "from the image"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := process.NewFleet(t, "a", "b", "c")
			a, b, others := f.Hosts[0], f.Hosts[1], []*process.Host{f.Hosts[0], f.Hosts[2]}
			files := mirror(b, "/", "")
			f.StartWith("@hosts peer", "@hosts /of rw")
			want := map[string]string{"/of/b/old": "before", "/of/b/gone": "before", "/of/a": "before"}
			b.MustBatch(want)
			f.Converge()
			b.Stop()
			image := image(b)

			f.Start()
			f.Connect()
			f.Apply("@hosts peer", "@hosts /of rw", "@hosts /later rw")
			since := map[string]string{"/of/b/old": "since", "/of/b/gone": "", "/of/b/new": "since", "/later/b": "since"}
			for path, value := range since { // each in a block of its own
				b.MustBatch(map[string]string{path: value})
			}
			a.MustPut("/of/a", "since")
			f.Converge()
			b.Kill()
			back(b, image)
			if c.meanwhile != nil {
				for _, h := range others {
					h.Stop()
				}
				b.Start()
				b.MustBatch(c.meanwhile)
			}
			f.Start()
			want = map[string]string{"/of/b/old": "since", "/of/b/new": "since", "/later/b": "since", "/of/a": "since"}
			// written later
			maps.Copy(want, c.meanwhile)
			f.Converge()
			for _, h := range f.Hosts {
				sameValues(t, h, h.MustList("/"), want)
			}
			onlyAlarm(f, "identity-reused on b")
			for n := range 3 { // of a new chain, and above what the old one wrote
				want["/of/b/new"] = fmt.Sprint("after ", n)
				b.MustPut("/of/b/new", want["/of/b/new"])
			}
			f.Converge()
			b.Stop()
			b.Start()
			f.Converge()
			for _, h := range f.Hosts {
				sameValues(t, h, h.MustList("/"), want)
			}
			if got := alarms(b); got != nil {
				t.Errorf("after a restart: %q", got)
			}
			process.Eventually(t, func() error { return sameFiles(files, want) })
		})
	}
}

// image copies the disk of a host that does not run.
func image(h *process.Host) (dir string) {
	h.T.Helper()
	dir = h.Dir + ".image"
	if err := os.CopyFS(dir, os.DirFS(h.Dir)); err != nil {
		h.T.Fatal(err)
	}
	return dir
}

// back returns a host that does not run the disk that it had.
func back(h *process.Host, image string) {
	h.T.Helper()
	err := os.RemoveAll(h.Dir)
	if err == nil {
		err = os.Rename(image, h.Dir)
	}
	if err == nil {
		err = os.Chmod(filepath.Join(h.Dir, "identity.key"), 0o600) // CopyFS keeps no mode
	}
	if err != nil {
		h.T.Fatal(err)
	}
}
