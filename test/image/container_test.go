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

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enter starts the program as a container of configs/Dockerfile does: nothing else is there, / is read-only but for the volumes, and
// all ports are free. $0 is the root. Then come the source, target and access of each volume, --, and the command that changes the root.
const enter = `set -e
ip link set lo up
mount --bind "$0" "$0"
while [ "$1" != -- ]; do
	mkdir -p "$0$2"
	mount --bind -o "$3" "$1" "$0$2"
	shift 3
done
shift
mount -o remount,bind,ro "$0"
exec "$@"`

// container is a host whose folder is /data, and which has nothing else but the program.
type container struct {
	*process.Host
	root string   // its file system
	env  []string // the variables of the image
}

// newContainer returns one that runs as this user.
func newContainer(t *testing.T, user int) container {
	t.Helper()
	needs(t, "unshare", "ip", "mount", "chroot", "sh")
	c := container{process.NewHost(t, filepath.Join(process.TempDir(t), "data")), t.TempDir(), instructions(t, "ENV")}
	c.install(t, process.Program, "/syncagent")
	for _, library := range sharedLibraries(process.Program) {
		c.install(t, library, library)
	}
	must(t, os.Chown(c.Dir, user, user))
	c.Program = "/syncagent"
	c.as(user)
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

// setting is what a runtime adds to the image.
type setting struct {
	user     int
	groups   []int // beside the one with the user's number
	env      []string
	mounts   []mount
	dropsAll bool     // root has no capabilities
	keeps    []string // but these
}

type mount struct {
	from, to string
	readOnly bool
}

// as has the next commands run as this user, with the container's folder as /data.
func (c container) as(user int) {
	c.with(setting{user: user, mounts: []mount{{c.Dir, "/data", false}}})
}

// with has the next commands run in this setting.
func (c container) with(s setting) {
	c.Enter = slices.Concat([]string{"env", "-i", "PATH=" + os.Getenv("PATH"), "HOME=/"}, c.env, s.env)
	c.Enter = append(c.Enter, "unshare", "--mount", "--net", "sh", "-c", enter, c.root)
	for _, m := range s.mounts {
		access := "rw"
		if m.readOnly {
			access = "ro"
		}
		c.Enter = append(c.Enter, m.from, m.to, access)
	}
	c.Enter = append(c.Enter, "--")
	if s.dropsAll {
		kept := append([]string{"sys_chroot", "setuid", "setgid"}, s.keeps...) // chroot needs the first three
		c.Enter = append(c.Enter, "setpriv", "--inh-caps=-all", "--bounding-set=-all,+"+strings.ToLower(strings.Join(kept, ",+")))
	}
	groups := strconv.Itoa(s.user)
	for _, g := range s.groups {
		groups += "," + strconv.Itoa(g)
	}
	c.Enter = append(c.Enter, "chroot", fmt.Sprintf("--userspec=%d:%[1]d", s.user), "--groups="+groups, c.root)
}

// instructions returns the words after all instructions of configs/Dockerfile with this name.
func instructions(t *testing.T, name string) (words []string) {
	t.Helper()
	for line := range strings.Lines(read(t, "../../configs/Dockerfile")) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			words = append(words, strings.Fields(rest)...)
		}
	}
	return words
}

// inNetwork runs a command of this machine in the network of the container's agent, and returns its output.
func (c container) inNetwork(command ...string) string {
	out, _ := exec.Command("nsenter", append([]string{"--net", "--target", strconv.Itoa(c.Agent.Process.Pid)}, command...)...).CombinedOutput()
	return string(out)
}

// get returns the HTTP status with which the container's agent answers.
func (c container) get(url string) string {
	return c.inNetwork("curl", "--silent", "--show-error", "--noproxy", "*", "--output", os.DevNull, "--write-out", "%{http_code}", "http://"+url)
}

// TestExposedPorts holds that an agent that init or join has set up listens on the ports of the image, at all addresses.
func TestExposedPorts(t *testing.T) {
	needs(t, "nsenter", "ss")
	t.Parallel()
	first, second := newContainer(t, 65532), newContainer(t, 65532)
	first.Must("init", "--dir", "/data", "--name", "web1")
	second.Must("join", strings.TrimSpace(read(t, filepath.Join(first.Dir, "network.token"))), "--dir", "/data", "--name", "web2")
	for _, c := range []container{first, second} {
		c.Start()
		for _, exposed := range instructions(t, "EXPOSE") {
			port, protocol, _ := strings.Cut(exposed, "/")
			sockets := c.inNetwork("ss", "--listening", "--numeric", "--"+protocol)
			if !strings.Contains(sockets, " 0.0.0.0:"+port+" ") && !strings.Contains(sockets, " *:"+port+" ") {
				t.Errorf("nothing listens on %s:\n%s", exposed, sockets)
			}
		}
	}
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
