package mirror

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// readsEveryName is a check like promtool's for rules/*. It does not say why it fails.
const readsEveryName = `ls -A | xargs cat >/dev/null 2>&1`

// checkedBench returns a mirror with the file a, and a check that runs in its directory from now on.
func checkedBench(t *testing.T, check string) *bench {
	t.Helper()
	mount := `cd "$0" && mount -t tmpfs x . && cd "$0" && mkdir l u w && mount -t overlay -o lowerdir=l,upperdir=u,workdir=w x l`
	if out, err := exec.Command("unshare", "-rm", "sh", "-c", mount, t.TempDir()).CombinedOutput(); err != nil {
		t.Skipf("no overlays: %v: %s", err, out)
	}
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	b.opt.Check = shell("cd '" + b.dir + "' && " + check)
	return b
}

func TestCheckDoesNotTripOverTheStagingDirectory(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, readsEveryName+" && ! grep bad *")
	for _, change := range []op{put("/p/a", "2"), put("/p/new", "1"), del("/p/new")} {
		b.src.write(change)
		b.mustOnce()
	}
	b.src.write(put("/p/a", "bad line"))
	if err := b.once(); err == nil || !strings.Contains(err.Error(), "bad line") || strings.Contains(err.Error(), "check_in_place") {
		t.Error(err)
	}
	b.expect(map[string]string{"a": "2"})
}

func TestCheckDoesNotTripOverTheStagingDirectoryOfANeighbour(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, readsEveryName)
	b.write(fsys.MarkerOf("single"), "")
	b.write(fsys.SharedOS("single").NameOnDisk(layout.NextDir)+"/single", "is being checked")
	for _, change := range []op{put("/p/a", "2"), put("/p/new", "1")} {
		b.src.write(change)
		b.mustOnce()
	}
}

func TestCheckSeesARefusedChangeOnce(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "cat a >> ../runs && grep -q 1 a")
	b.src.write(put("/p/a", "2"))
	err := b.once()
	if runs, _ := os.ReadFile(b.path("../runs")); err == nil || string(runs) != "21" { // the live file passes, so the change is no repair
		t.Errorf("%q, %v", runs, err)
	}
}

func TestCheckThatWritesOrUsesTheVariableDoesNotTripEither(t *testing.T) {
	t.Parallel()
	for _, more := range []string{"cp a a.db", `test -f "$SYNCAGENT_STAGED/a"`} {
		b := checkedBench(t, readsEveryName+" && "+more)
		b.src.write(put("/p/a", "2"))
		b.mustOnce()
		b.expect(map[string]string{"a": "2"})
	}
}

func TestCheckThatHasToSeeTheStagingDirectoryGetsAdvice(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, `ls -A | xargs cat && test -f "$SYNCAGENT_STAGED/a"`)
	b.src.write(put("/p/a", "2"))
	m := b.mirror()
	withoutSandbox(m)
	if err := m.Once(t.Context()); err == nil || !strings.Contains(err.Error(), "check_in_place") {
		t.Error(err)
	}
	b.expect(map[string]string{"a": "1"})
	b.opt.CheckInPlace = true
	b.mustOnce()
}

// Apache reads all subdirectories, and cron ignores a file with two links.
func TestCommandFindsNoStagedFilesOrHardLinks(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("job", "stock")
	b.src.write(put("/p/unchanged", "1"))
	b.mustOnce()
	b.opt.Check = []string{"true"}
	b.opt.Trial = shell("cd '" + b.dir + "'; (find . -name '*-next' -o -type f -links +1; cat job) >> ../seen; ! grep -q bad job")
	b.src.write(put("/p/job", "bad"))
	err := b.once()
	if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != "badstock" {
		t.Errorf("the command saw %q: %v", seen, err)
	}
}

func TestTrialOfSettingsLinksNoFileThatStays(t *testing.T) {
	t.Parallel()
	for _, trial := range [][]string{nil, {"true"}} {
		b := newBench(t)
		b.opt.Trial = trial
		b.write("same", "1")
		b.write("other", "stock")
		b.src.write(put("/p/same", "1"), put("/p/other", "2"))
		b.tryOut(false)
		if links := b.stat("same").Nlink; links != 1 {
			t.Errorf("%d links", links)
		}
		_, err := StateDir(b.state).Restore()
		must(t, err)
		b.expect(map[string]string{"same": "1", "other": "stock"})
	}
}
