package lives

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/test/wire"
)

// appFiles are the names that deploys write below /app.
var appFiles = []string{"a", "b", "c", "d"}

// appConfig has a mirror and a template of /app, which refuse the word "bad". Their applications append what they load to one log, in
// the form of values.line. A check that fails leaves no trace, because it is repeated anyway. The argument is the directory of the host.
const appConfig = `
mirrors:
  - prefix: /app
    dir: out
    check: '! grep -qs bad "$SYNCAGENT_STAGED"/* && echo >>%[1]s/checked'
    on_change: 'echo "$(cat %[1]s/out/*)" >>%[1]s/loaded'
    rollback: true
    waves: [1, all]
    hold: 2s
templates:
  - source: %[1]s/template
    destination: %[1]s/rendered/text
    check: '! grep -rq bad "$SYNCAGENT_STAGED" && echo >>%[1]s/checked'
    on_change: 'echo "$(cat %[1]s/rendered/text)" >>%[1]s/loaded'
    waves: [1, all]
    hold: 2s
`

// line returns the values in the order of their names.
func (v values) line() (text string) {
	for _, name := range appFiles {
		text += v[name]
	}
	return text
}

func (v values) good() bool { return !strings.Contains(v.line(), "bad") }

// author is a job or a person with a key.
type author struct{ name, file, key string }

// company is three hosts that run an application, and those who deploy it. The depot has the admin key, and is always on.
type company struct {
	*fleet
	authors []author // all that ever were
	deploys []values // the state after each
	before  string   // a time just before the last one
}

func newCompany(t *testing.T) *company {
	dir, err := os.MkdirTemp("", "rights") // the name of a test is too long for a socket
	must(t, err)
	c := &company{fleet: &fleet{t: t, dir: dir, network: wire.New(3, time.Millisecond, 1)}}
	t.Cleanup(func() {
		c.stopAll()
		c.network.Close()
		time.Sleep(time.Minute) // a bubble must outlive its goroutines
		must(t, os.RemoveAll(dir))
	})
	c.depot = c.newHost("depot")
	c.depot.run("init", "--name", "depot", "--listen", wire.TCPAddress(c.depot.place))
	c.depot.start()
	c.depot.identify()
	c.edit(`@hosts +/ +rw`, "@hosts / read\ndepot / write\nweb1 /app write\nweb2 /app write\ngroup @team\n@team /app rw")
	c.deploy(c.depot, values{"a": "a0.", "b": "b0.", "c": "c0."})
	c.depot.stop()
	c.startApp(c.depot)
	c.install(c.newHost("web1"))
	c.install(c.newHost("web2"))
	c.settle()
	return c
}

// install gives an empty machine a key, admits it, and starts it.
func (c *company) install(h *host, flags ...string) {
	h.run("join", c.depot.run("token").stdout, "--name", h.name, "--listen", wire.TCPAddress(h.place), "--peer", c.depot.address())
	h.identify()
	c.acl(append([]string{"admit", "identity " + h.name + " " + h.key}, flags...)...)
	c.startApp(h)
}

func (c *company) startApp(h *host) {
	h.chains = 1000
	c.newFile(h.name+"/template", `{{ range ls "/app" }}{{ .Value }}{{ end }}`)
	must(c.t, os.Mkdir(filepath.Join(h.dir, "rendered"), 0o700))
	c.newFile(h.name+"/syncagent.yaml", h.read("syncagent.yaml")+fmt.Sprintf(appConfig, h.dir))
	h.start()
}

// read returns a file of the host; a missing one is empty.
func (h *host) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(h.dir, name))
	return string(text)
}

// mirrored returns the files of the mirror as a line.
func (h *host) mirrored() (text string) {
	for _, name := range appFiles {
		text += h.read("out/" + name)
	}
	return text
}

func (c *company) acl(args ...string) {
	c.t.Helper()
	c.t.Log(c.depot.run(append([]string{"acl"}, args...)...))
}

func (c *company) policy() string { return c.depot.run("acl", "show").stdout + "\n" }

// edit applies the policy in force with a pattern replaced.
func (c *company) edit(pattern, with string, flags ...string) {
	c.t.Helper()
	text := regexp.MustCompile("(?m)"+pattern).ReplaceAllString(c.policy(), with)
	c.acl(append([]string{"apply", c.newFile("policy", text)}, flags...)...)
}

func (c *company) newAuthor(name string) author {
	a := author{name: name, file: filepath.Join(c.dir, fmt.Sprint("key", len(c.authors)))}
	a.key = decode[identity](c.t, c.depot.run("id", "new", name, "--out", a.file, "-o", "json"))[0].Key
	c.authors = append(c.authors, a)
	return a
}

// hire admits a new author by a line of the policy, in which NAME stands for its name.
func (c *company) hire(kind, line string) author {
	a := c.newAuthor(fmt.Sprint(kind, len(c.authors)))
	c.edit(`^serial.*`, "$0\nidentity "+a.name+" "+a.key+"\n"+strings.ReplaceAll(line, "NAME", a.name))
	return a
}

func (c *company) last() values { return c.deploys[len(c.deploys)-1] }

// deploy imports a state on a host.
func (c *company) deploy(at *host, state values, flags ...string) {
	dir := fmt.Sprint("deploy", len(c.deploys))
	must(c.t, os.Mkdir(filepath.Join(c.dir, dir), 0o700))
	for name, text := range state {
		c.newFile(dir+"/"+name, text)
	}
	c.change(at, state, append([]string{"import", filepath.Join(c.dir, dir), "/app", "--delete"}, flags...)...)
}

// change runs a command that leads to a state.
func (c *company) change(at *host, state values, args ...string) {
	c.before = time.Now().UTC().Format(time.RFC3339)
	time.Sleep(2 * time.Second)
	c.t.Log(state.line(), at.run(args...))
	c.deploys = append(c.deploys, maps.Clone(state))
}

func (c *company) on() []*host {
	return slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return !h.running() })
}

func (c *company) wasDeployed(line string) bool {
	return slices.ContainsFunc(c.deploys, func(v values) bool { return v.good() && v.line() == line })
}

// settle waits until all hosts that are on run the last deploy, or an earlier one if that is bad. No application may ever have loaded
// anything but a good deploy.
func (c *company) settle() {
	c.t.Helper()
	c.agree(c.on()...)
	c.until(func() string {
		for _, h := range c.on() {
			for _, got := range []string{h.mirrored(), h.read("rendered/text")} {
				if !c.wasDeployed(got) || (c.last().good() && got != c.last().line()) {
					return fmt.Sprintf("%s has %q after the deploy %q\n%s", h.name, got, c.last().line(), h.try("status").stdout)
				}
			}
		}
		return ""
	})
	time.Sleep(40 * time.Second) // for all waves, and so that the history keeps this state
	for _, h := range c.hosts {
		for line := range strings.Lines(h.read("loaded")) {
			if !c.wasDeployed(strings.TrimSpace(line)) {
				c.t.Fatalf("%s has loaded %q, which is no good deploy", h.name, line)
			}
		}
	}
}

// traces describes the files of each host, and the commands that it has run, by its key.
func (c *company) traces() map[string]string {
	all := map[string]string{}
	for _, h := range c.hosts {
		all[h.key] = fmt.Sprintf("%s: %d checks, loaded %q", h.name, len(h.read("checked")), h.read("loaded"))
		files, err := filepath.Glob(filepath.Join(h.dir, "out", "?"))
		must(c.t, err)
		for _, file := range append(files, filepath.Join(h.dir, "rendered", "text")) {
			info, err := os.Stat(file)
			must(c.t, err)
			all[h.key] += fmt.Sprint("\n", info.Name(), " ", info.Mode(), info.Size(), info.ModTime())
		}
	}
	return all
}

// unnoticed fails if an event changes a file or runs a command on a host that it does not rebuild.
func (c *company) unnoticed(event func()) {
	c.t.Helper()
	before := c.traces()
	event()
	c.settle()
	for key, now := range c.traces() {
		if was, same := before[key]; same && was != now {
			c.t.Fatalf("before the event, %s\nafter it, %s", was, now)
		}
	}
}

// wantStored fails unless get shows a state on the depot.
func (c *company) wantStored(want values, flags ...string) {
	c.t.Helper()
	for _, name := range appFiles {
		r := c.depot.try(append([]string{"get", "/app/" + name}, flags...)...)
		if r.stdout != want[name] || (r.code != cli.ExitOK && r.code != cli.ExitNotFound) {
			c.t.Fatalf("got %q, want %q: %v\n%s", r.stdout, want[name], r, c.policy())
		}
	}
}
