package image

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestImage builds configs/Dockerfile, and holds that the image is the container in which the other tests run the program. It
// caches layers, as podman does.
func TestImage(t *testing.T) {
	needs(t, "buildah")
	store, source := t.TempDir(), t.TempDir()
	buildah := func(args ...string) string {
		t.Helper()
		var said strings.Builder
		cmd := exec.Command("buildah", append([]string{"--storage-driver=vfs", "--root=" + store + "/root", "--runroot=" + store + "/run"}, args...)...)
		cmd.Stderr = &said
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, &said)
		}
		return strings.TrimSpace(string(out))
	}
	err := os.Mkdir(filepath.Join(source, "bin"), 0o755)
	if err == nil {
		err = os.WriteFile(filepath.Join(source, "bin/syncagent"), []byte("the program"), 0o755)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(source, "bin/syncagent-licenses.txt"), []byte("the licences"), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	buildah("build", "--layers", "--isolation=chroot", "--format=docker", "--file=../../configs/Dockerfile", "--tag=localhost/syncagent", source)
	root := buildah("mount", buildah("from", "--pull-never", "localhost/syncagent"))

	got := map[string]uint32{}
	err = filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil || file == root {
			return err
		}
		info, err := d.Info()
		got[strings.TrimPrefix(file, root)] = info.Sys().(*syscall.Stat_t).Uid //nolint:forcetypeassert // on Linux it is
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if owner, ok := got["/data"]; len(got) != 3 || !ok || owner != 65532 || read(t, filepath.Join(root, "syncagent")) != "the program" {
		t.Errorf("files and their owners: %v", got)
	}
	if got := read(t, filepath.Join(root, "syncagent-licenses.txt")); got != "the licences" {
		t.Errorf("its licences: %q", got)
	}
	const format = "{{.OCIv1.Config.User}} {{.OCIv1.Config.Entrypoint}} {{.OCIv1.Config.Cmd}} {{.OCIv1.Config.Env}}"
	if got := buildah("inspect", "--type=image", "--format="+format, "localhost/syncagent"); !strings.HasPrefix(got, "65532:65532 [/syncagent] [agent] [") ||
		!strings.Contains(got, "SYNCAGENT_CONFIG=/data/syncagent.yaml") {
		t.Errorf("it is run as %s", got)
	}
}
