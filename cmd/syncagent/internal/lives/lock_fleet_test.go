package lives

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// cluster is three hosts that run an application together, and ci, which writes its files. Commands take no virtual time, so a member
// counts as down from its restart until its probe has passed wellFor times.
type cluster struct {
	*fleet
	form     lockForm
	members  []*host
	a, b, c  *host
	services map[*host]func() // stops the mirror of a host
}

const wellFor = 3

// lockForm is how the members keep their file.
type lockForm struct {
	service, rollback, template bool
	shared                      bool // all have the same file
	waves                       bool
	unlocked                    bool // it has no restart lock
	bare                        bool // it has no probe, so nothing is rolled back without rollback
	asks                        bool // its check is appAsks

	latency time.Duration // of the network, in each direction
}

// The application refuses a file with the word invalid in its check, fails to start with fails, and is unwell with sick. On a host with
// the file ill it never starts.
const (
	appCheck   = `! grep -qs invalid "$SYNCAGENT_STAGED"/*`
	appRestart = `cd %[1]s; echo restart %[2]s >>../log; cat files/conf >loaded; [ ! -e ill ] && ! grep -q fails loaded && rm -f down`
	appProbe   = `cd %[1]s; [ ! -e ill ] && ! grep -q -e sick -e fails loaded && echo well %[2]s >>../log`
	// appAsks fails while a member has the file down, which its next restart removes. A member that is down or ill itself passes, as with
	// the check of the manual, unless it has the file picky.
	appAsks = `cd %s; [ ! -e picky ] && [ -e down -o -e ill ] && exit; for m in a b c; do [ ! -e ../$m/down ] || { echo $m is down; exit 1; }; done`
)

// withCluster runs a test on a cluster whose members have loaded the file "first".
func withCluster(t *testing.T, form lockForm, test func(*cluster)) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{fleet: slowFleet(t, 5, max(form.latency, time.Millisecond)).withCI(), form: form, services: map[*host]func(){}}
		t.Cleanup(func() {
			for _, stop := range c.services {
				stop()
			}
		})
		rules := "identity ci " + c.depot.key + "\nci peer\nci / rw\n"
		for _, name := range []string{"a", "b", "c"} {
			rules += fmt.Sprintf("group @%s\n@%[1]s peer\n@%[1]s /app read\n@%[1]s /locks/db read\n@%[1]s /locks/db/{self} write\n", name)
		}
		c.depot.run("acl", "apply", c.newFile("policy", rules))
		c.a, c.b, c.c = c.admit("a"), c.admit("b"), c.admit("c")
		c.members = []*host{c.a, c.b, c.c}
		c.write("first")
		for _, h := range c.members {
			c.install(h)
		}
		c.awaitLoaded("first", c.members...)
		c.forget()
		test(c)
	})
}

// bothForms is withCluster for mirrors in the agent and for services.
func bothForms(t *testing.T, form lockForm, test func(*cluster)) {
	t.Parallel()
	t.Run("agent", func(t *testing.T) { withCluster(t, form, test) })
	service := form
	service.service = true
	t.Run("service", func(t *testing.T) { withCluster(t, service, test) })
}

func (c *cluster) prefix(name string) string {
	if c.form.shared {
		return "/app/all"
	}
	return "/app/" + name
}

// target is what `mirror confirm` calls the mirror of a host.
func (c *cluster) target(h *host) string {
	if c.form.template {
		return filepath.Join(h.dir, "files", "conf")
	}
	return filepath.Join(h.dir, "files")
}

// install gives a host its mirror.
func (c *cluster) install(h *host) {
	check := appCheck
	if c.form.asks {
		check = fmt.Sprintf(appAsks, h.dir)
	}
	settings := [][2]string{{"restart-lock", "/locks/db"}, {"check", check}, {"on-change", fmt.Sprintf(appRestart, h.dir, h.name)}}
	if c.form.unlocked {
		settings = settings[1:]
	}
	if !c.form.bare {
		settings = append(settings, [2]string{"probe", fmt.Sprintf(appProbe, h.dir, h.name)}, [2]string{"hold", "4s"})
	}
	if c.form.rollback {
		settings = append(settings, [2]string{"rollback", "true"})
	}
	args := []string{"mirror", c.prefix(h.name), c.target(h)}
	list, entry := "mirrors", fmt.Sprintf("prefix: %s, dir: %s", args[1], args[2])
	if c.form.template {
		must(c.t, os.MkdirAll(filepath.Dir(c.target(h)), 0o700))
		source := c.newFile("template-"+h.name, fmt.Sprintf(`{{key "%s/conf"}}`, c.prefix(h.name)))
		args = []string{"render", source, c.target(h), "--follow"}
		list, entry = "templates", fmt.Sprintf("source: %s, destination: %s", source, c.target(h))
	}
	for _, s := range settings {
		args = append(args, "--"+s[0]+"="+s[1])
		if s[1] != "true" {
			s[1] = "'" + s[1] + "'"
		}
		entry += ", " + strings.ReplaceAll(s[0], "-", "_") + ": " + s[1]
	}
	if c.form.waves {
		args, entry = append(args, "--waves=1,+1"), entry+", waves: [1, +1]"
	}
	if !c.form.service {
		c.configure(h, list, entry)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if r := h.tryUntil(ctx, append(args, "--state-dir", filepath.Join(h.dir, "..", "state-"+h.name))...); ctx.Err() == nil {
			c.t.Errorf("the service has ended: %v", r)
		}
	}()
	c.services[h] = func() { cancel(); <-ended }
}

// configure replaces the mirrors or the templates in the configuration of a host.
func (c *cluster) configure(h *host, list string, entries ...string) {
	lines := slices.DeleteFunc(strings.Split(c.read(h.config()), "\n"), func(line string) bool { return strings.HasPrefix(line, list+":") })
	for i := range entries {
		entries[i] = "{" + entries[i] + "}"
	}
	lines = append(lines, list+": ["+strings.Join(entries, ", ")+"]\n")
	must(c.t, os.WriteFile(h.config(), []byte(strings.Join(lines, "\n")), 0o600))
	h.run("reload")
}

func (c *cluster) switchOff(h *host) {
	if stop := c.services[h]; stop != nil {
		stop()
	}
	h.stop()
}

func (c *cluster) switchOn(h *host) {
	h.start()
	if c.form.service {
		c.install(h)
	}
}

// tree returns a directory that gives the file of each member a text.
func (c *cluster) tree(text string) string {
	top := filepath.Join(c.dir, "tree")
	for _, name := range []string{"a", "b", "c"} {
		dir := filepath.Join(top, filepath.Base(c.prefix(name)))
		must(c.t, os.MkdirAll(dir, 0o755))
		must(c.t, os.WriteFile(filepath.Join(dir, "conf"), []byte(text), 0o644))
	}
	return top
}

// write changes the files of all members in one write.
func (c *cluster) write(text string) { c.depot.run("import", c.tree(text), "/app") }

func (c *cluster) read(file string) string {
	text, _ := os.ReadFile(file) // a missing file is empty
	return string(text)
}

func (c *cluster) file(h *host) string   { return c.read(filepath.Join(h.dir, "files", "conf")) }
func (c *cluster) loaded(h *host) string { return c.read(filepath.Join(h.dir, "loaded")) }
func (c *cluster) forget()               { c.newFile("log", "") }

// crash ends the application of a host, whose agent keeps running.
func (c *cluster) crash(h *host) { c.newFile(h.name+"/down", "") }

func (c *cluster) setIll(h *host, ill bool) {
	if ill {
		c.newFile(h.name+"/ill", "")
	} else {
		must(c.t, os.Remove(filepath.Join(h.dir, "ill")))
	}
}

// restarts returns the hosts that have restarted, in their order.
func (c *cluster) restarts() (names []string) {
	for line := range strings.Lines(c.read(filepath.Join(c.dir, "log"))) {
		if name, is := strings.CutPrefix(strings.TrimSpace(line), "restart "); is {
			names = append(names, name)
		}
	}
	return names
}

// await fails unless something is true within five minutes.
func (c *cluster) await(what string, is func() bool) {
	c.t.Helper()
	for end := time.Now().Add(5 * time.Minute); !is(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			c.fail("not in time: " + what)
		}
	}
}

func (c *cluster) fail(why string) {
	c.t.Helper()
	for _, h := range c.members {
		if h.running() {
			c.t.Logf("%s has %q, and has loaded %q:\n%s", h.name, c.file(h), c.loaded(h), h.try("status").stdout)
		}
	}
	c.t.Fatalf("%s\nrestarts: %v", why, c.restarts())
}

// awaitLoaded waits until some hosts run a text and have given the lock back, and requires that no two were down together.
func (c *cluster) awaitLoaded(text string, hosts ...*host) {
	c.t.Helper()
	for _, h := range hosts {
		c.await(h.name+" loads "+text, func() bool { return c.loaded(h) == text })
	}
	if c.form.unlocked {
		time.Sleep(time.Minute) // for the last probe
		return
	}
	for _, h := range hosts {
		c.await(h.name+" is done", func() bool { return h.try("get", "/locks/db/"+h.name+"/lock").stdout == "idle" })
	}
	down, well := "", 0
	for line := range strings.Lines(c.read(filepath.Join(c.dir, "log"))) {
		switch what, name, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case what == "well" && name == down:
			well++
		case what == "well":
		case down != "" && name != down && well < wellFor && !c.form.bare:
			c.fail(name + " has restarted while " + down + " was down")
		default:
			down, well = name, 0
		}
	}
}

// wantRestarts lets a minute pass, and requires that just these hosts have restarted by then.
func (c *cluster) wantRestarts(names ...string) {
	c.t.Helper()
	time.Sleep(time.Minute)
	if !slices.Equal(slices.Compact(c.restarts()), names) {
		c.fail(fmt.Sprint("want the restarts ", names))
	}
}

// wantText requires that the output of a command has some texts.
func (c *cluster) wantText(r result, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if !c.says(r, text) {
			c.t.Errorf("%v%s\nlacks %q", r, r.stdout, text)
		}
	}
}

// says reports whether the output of a command has all of some texts, however its lines are broken.
func (c *cluster) says(r result, texts ...string) bool {
	output := strings.Join(strings.Fields(r.stdout+" "+r.stderr), " ")
	return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output, text) })
}

// editPolicy replaces a text in the policy, and accepts the loss of values.
func (c *cluster) editPolicy(edit func(string) string) {
	c.depot.run("acl", "apply", c.newFile("policy", edit(c.depot.run("acl", "show").stdout+"\n")), "--drop")
}
