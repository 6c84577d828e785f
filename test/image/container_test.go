// Package image runs the container image of configs/Dockerfile, and the pods of configs/k8s, as a container runtime does. That needs
// root, for a file system of their own.
package image

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"syncagent/test/process"
)

func TestMain(m *testing.M) {
	if os.Geteuid() != 0 {
		fmt.Println("not root: no container was run")
		os.Exit(m.Run())
	}
	process.Main(m, "")
}

// needs skips a test where it cannot run.
func needs(t *testing.T, tools ...string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("it needs root, for a file system of its own")
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool + " is not installed")
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// enter starts the program as a container of configs/Dockerfile does: nothing else is there, / is read-only but for /data, and
// all ports are free. $0 is the root, $1 the directory for /data, $2 the user.
const enter = `set -e
ip link set lo up
mount --bind "$0" "$0"
mount --bind "$1" "$0/data"
mount -o remount,bind,ro "$0"
user=$2
shift 2
exec chroot --userspec="$user:$user" "$0" "$@"`

// container is a host whose folder is /data, and which has nothing else but the program.
type container struct {
	*process.Host
	root string // its file system
}

// newContainer returns one that runs as this user, with these variables.
func newContainer(t *testing.T, user int, variables ...string) container {
	t.Helper()
	needs(t, "unshare", "ip", "mount", "chroot", "sh")
	c := container{process.NewHost(t, filepath.Join(process.TempDir(t), "data")), t.TempDir()}
	c.install(t, process.Program, "/syncagent")
	for _, library := range sharedLibraries(process.Program) {
		c.install(t, library, library)
	}
	err := os.Mkdir(filepath.Join(c.root, "data"), 0o755)
	if err == nil {
		err = os.Chown(c.Dir, user, user)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.Program = "/syncagent"
	c.as(user, variables...)
	return c
}

// sharedLibraries returns the files that a program needs to start. The static program of the image, which .ci/run tests, needs none. With
// Go's plain settings it needs the C library.
func sharedLibraries(program string) []string {
	out, _ := exec.Command("ldd", program).Output() // it fails for a static program
	return slices.DeleteFunc(strings.Fields(string(out)), func(word string) bool { return !filepath.IsAbs(word) })
}

// install copies a file into the container.
func (c container) install(t *testing.T, file, to string) {
	t.Helper()
	to = filepath.Join(c.root, to)
	err := os.MkdirAll(filepath.Dir(to), 0o755)
	if err == nil {
		err = os.WriteFile(to, []byte(read(t, file)), 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// as has the next commands run as this user, with these variables.
func (c container) as(user int, variables ...string) {
	c.Enter = append([]string{"env", "-i", "PATH=" + os.Getenv("PATH"), "HOME=/", "SYNCAGENT_CONFIG=/data/syncagent.yaml"}, variables...)
	c.Enter = append(c.Enter, "unshare", "--mount", "--net", "sh", "-c", enter, c.root, c.Dir, strconv.Itoa(user))
}

// TestReadOnlyRoot runs an agent and commands of every kind in such a container.
func TestReadOnlyRoot(t *testing.T) {
	c := newContainer(t, 65532)
	c.Must("init", "--dir", "/data", "--name", "web1")
	c.Start()
	c.Must("status", "-q") // HEALTHCHECK
	c.Must("put", "/app/flag", "on")
	if got := c.Must("get", "/app/flag"); got != "on" {
		t.Errorf("got %q", got)
	}
	c.Must("mirror", "/app", "/data/files", "--once", "--state-dir", "/data/state")
	c.Must("backup", "/data/backup")
	c.Must("export", "/", "/data/out", "--backup", "/data/backup")
	if got := read(t, filepath.Join(c.Dir, "out/app/flag")); got != "on" {
		t.Errorf("exported %q", got)
	}
	if _, errs, code := c.Run("export", "/", "/out"); code == 0 || !strings.Contains(errs, "read-only file system") {
		t.Errorf("the root is not read-only: exit code %d\n%s", code, errs)
	}
	c.Stop()
}

// TestFilesOfAnotherUser holds that what root's agent left behind is no damaged store, and that the messages say what to do.
func TestFilesOfAnotherUser(t *testing.T) {
	c := newContainer(t, 65532)
	c.Must("init", "--dir", "/data", "--name", "web1")
	c.as(0)
	c.Start()
	c.Kill()
	c.as(65532)
	if _, errs, code := c.Run("agent"); code == 0 || !strings.Contains(errs, "chown -R 65532:65532 /data/data") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
	if out, err := exec.Command("chown", "-R", "65532:65532", c.Data()).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if _, errs, code := c.Run("agent"); code == 0 || !strings.Contains(errs, "remove /data/agent.sock") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
	if err := os.Remove(filepath.Join(c.Dir, "agent.sock")); err != nil {
		t.Fatal(err)
	}
	c.Start()
	if kept, err := filepath.Glob(filepath.Join(c.Data(), "store.damaged*")); err != nil || len(kept) > 0 {
		t.Errorf("the store was taken for damaged: %s %v", kept, err)
	}
}
