package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

// The host ci imports a tree with one file in each part. Web1 and web2 mirror the part web, db1 mirrors db, and nobody mirrors notes.
// Db1 is slower than the others, and may be in trouble.
var (
	treeParts  = []string{"web", "db", "notes"}
	waitForms  = []string{"1", "2", "all", "connected", "db1", "web1,db1", "web1,ci"}
	waitStages = []string{"stored", "mirrored", "triggered", ""} // the last has no --for
)

// TestImportWait compares the exit code of `import --wait` with what the stores, files and applications of the hosts have.
// With -v it prints every cell.
func TestImportWait(t *testing.T) {
	testkit.Slow(t)
	for _, policy := range []string{"open", "narrow"} {
		for _, trouble := range []string{"healthy", "refuses", "paused", "off"} {
			t.Run(policy+"/"+trouble, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					d := newDelivery(t, policy == "narrow", trouble)
					d.row("at first")
					d.row("at first", "web")
					if trouble == "paused" {
						d.restart(d.db)
						d.row("restarted", "web")
					}
					d.row("then", "db")
					d.row("then", "web", "db")
					if trouble != "healthy" {
						d.row("behind")
						d.row("behind", "web")
					}
					if trouble == "paused" {
						d.restart(d.db)
						d.row("behind and restarted", "web")
					}
				})
			})
		}
	}
}

// delivery is the hosts of one table.
type delivery struct {
	*fleet
	db      *host
	narrow  bool // a host with a mirror may read only its part, and notes
	trouble string
	source  map[string]string // the content of each part
	edits   int
}

func partOf(h *host) string { return strings.TrimRight(h.name, "12") }

// emptyFleet returns a network with room for some hosts.
func emptyFleet(t *testing.T, places int) *fleet { return slowFleet(t, places, time.Millisecond) }

// slowFleet is emptyFleet with a latency in each direction.
func slowFleet(t *testing.T, places int, latency time.Duration) *fleet {
	dir, err := os.MkdirTemp("", "wait") // the name of a test is too long for a socket
	must(t, err)
	f := &fleet{t: t, dir: dir, network: wire.New(places, latency, 1)}
	t.Cleanup(func() {
		f.stopAll()
		f.network.Close()
		time.Sleep(time.Minute) // a bubble must outlive its goroutines
		must(t, os.RemoveAll(dir))
	})
	return f
}

// foundedFleet returns a network with room for some hosts, of which only ci is there.
func foundedFleet(t *testing.T, places int) *fleet { return emptyFleet(t, places).withCI() }

// withCI founds the network of an empty fleet.
func (f *fleet) withCI() *fleet {
	f.depot = f.newHost("ci")
	f.depot.run("init", "--name", "ci", "--listen", wire.TCPAddress(f.depot.place))
	f.depot.start()
	f.depot.identify()
	return f
}

func newDelivery(t *testing.T, narrow bool, trouble string) *delivery {
	f := foundedFleet(t, 4)
	d := &delivery{fleet: f, narrow: narrow, source: map[string]string{}}
	names := []string{"web1", "web2", "db1"}
	rules := "identity ci " + f.depot.key + "\nci peer\nci / rw\n"
	for _, name := range names {
		readable := "/conf"
		if narrow {
			readable += "/" + partOf(&host{name: name})
		}
		rules += fmt.Sprintf("group @%s\n@%[1]s peer\n@%[1]s %s read\n@%[1]s /conf/notes read\n", name, readable)
	}
	f.depot.run("acl", "apply", f.newFile("policy", rules))
	for _, name := range names {
		h := f.admit(name)
		d.configure(h, "\nmirrors: []", fmt.Sprintf("\nmirrors: [{prefix: /conf/%s, dir: %s/files, paused: false, "+
			"on_change: 'cd %[2]s; read word n <files/main; [ $word = good ] && echo $word $n >loaded'}]", partOf(h), h.dir))
	}
	d.db = f.hosts[3]
	d.configure(d.db, "paused: false", "paused: false, splay: 500ms")
	d.edit(treeParts)
	f.depot.run("import", filepath.Join(f.dir, "conf"), "/conf", "--wait", "all", "--for", "triggered")
	time.Sleep(time.Second)
	d.trouble = trouble
	switch trouble {
	case "paused":
		d.configure(d.db, "paused: false", "paused: true")
	case "off":
		d.db.stop()
	}
	time.Sleep(5 * time.Second)
	return d
}

func (d *delivery) configure(h *host, from, to string) {
	text, err := os.ReadFile(h.config())
	must(d.t, err)
	must(d.t, os.WriteFile(h.config(), []byte(strings.ReplaceAll(string(text), from, to)), 0o600))
	h.run("reload")
}

func (d *delivery) restart(h *host) {
	h.stop()
	h.start()
	d.agree(d.hosts...)
	time.Sleep(5 * time.Second)
}

func (d *delivery) edit(parts []string) {
	for _, part := range parts {
		word := "good"
		if part == "db" && d.trouble == "refuses" {
			word = "bad"
		}
		d.edits++
		d.source[part] = fmt.Sprintln(word, d.edits)
		must(d.t, os.MkdirAll(filepath.Join(d.dir, "conf", part), 0o700))
		d.newFile("conf/"+part+"/main", d.source[part])
	}
}

// row runs an import that changes some parts, for each form and stage.
func (d *delivery) row(when string, changed ...string) {
	for _, stage := range waitStages {
		for _, form := range waitForms {
			byNumber := form == "1" || form == "2"
			allowed := func() bool {
				if stage == "" && byNumber {
					return d.inspect("stored").allow(form, changed)
				}
				return d.inspect(stage).allow(form, changed)
			}
			d.edit(changed)
			command := []string{"import", filepath.Join(d.dir, "conf"), "/conf", "--wait", form, "--timeout", "3s"}
			if stage != "" {
				command = append(command, "--for", stage)
			}
			r := d.depot.try(command...)
			atReturn := allowed()
			time.Sleep(time.Second)
			want := cli.ExitReplicas
			if atReturn || allowed() {
				want = cli.ExitOK
			}
			cell := fmt.Sprintf("%s, %s, changed %v, --wait %s --for %s", d.t.Name(), when, changed, form, stage)
			d.t.Logf("%s: %d", cell, r.code)
			dbUnknown := d.trouble == "off" && byNumber && stage != "stored" && stage != "" && !slices.Equal(changed, []string{"web"})
			noReader := d.trouble == "off" && form == "connected" && d.narrow && slices.Equal(changed, []string{"db"})
			warns := dbUnknown || noReader
			if noReader && stage == "" {
				want = cli.ExitReplicas
			}
			switch {
			case r.code != want:
				d.t.Errorf("%s: want exit code %d\n%s", cell, want, r.stderr)
			case r.code != cli.ExitOK:
			case !atReturn:
				d.t.Errorf("%s: want it to return later", cell)
			case strings.Contains(r.stderr, "db1") != warns:
				d.t.Errorf("%s: want a warning about db1: %t\n%s", cell, warns, r.stderr)
			}
		}
	}
}

// holding is what a host has of a part that it may read.
type holding struct {
	host, part string
	answers    bool
	works      bool // the stage means work for it: it mirrors the part, or only has to store it
	has        bool // it has brought the part to the stage, or has stored one that it does not mirror
	confirms   bool // it has the part, and its mirror runs
}

type holdings []holding

// inspect looks at the stores, the files, and what the commands have loaded.
func (d *delivery) inspect(stage string) (all holdings) {
	for _, h := range d.hosts {
		var stored map[string]string
		if h.running() {
			stored = h.tree()
		}
		for _, part := range treeParts {
			if d.narrow && h != d.depot && part != partOf(h) && part != "notes" {
				continue
			}
			inFiles := stage != "stored" && part == partOf(h)
			content := stored["/conf/"+part+"/main"]
			if inFiles {
				file := map[string]string{"mirrored": "files/main", "triggered": "loaded", "": "loaded"}[stage]
				text, err := os.ReadFile(filepath.Join(h.dir, file))
				must(d.t, err)
				content = string(text)
			}
			one := holding{host: h.name, part: part, answers: h.running(), works: inFiles || stage == "stored" || stage == ""}
			one.has = one.answers && content == d.source[part]
			one.confirms = one.has && !(inFiles && h == d.db && d.trouble == "paused")
			all = append(all, one)
		}
	}
	return all
}

func (all holdings) where(fits func(holding) bool) holdings {
	return slices.DeleteFunc(slices.Clone(all), func(h holding) bool { return !fits(h) })
}

func (all holdings) of(parts ...string) holdings {
	return all.where(func(h holding) bool { return slices.Contains(parts, h.part) })
}

func (all holdings) on(hosts ...string) holdings {
	return all.where(func(h holding) bool { return slices.Contains(hosts, h.host) })
}

func (all holdings) answering() holdings { return all.where(func(h holding) bool { return h.answers }) }
func (all holdings) working() holdings   { return all.where(func(h holding) bool { return h.works }) }
func (all holdings) having() holdings    { return all.where(func(h holding) bool { return h.has }) }
func (all holdings) complete() bool      { return len(all.having()) == len(all) }

// confirmed reports whether there was work, and all is confirmed.
func (all holdings) confirmed() bool {
	return len(all.working()) > 0 && !slices.ContainsFunc(all, func(h holding) bool { return !h.confirms })
}

// allow reports whether the manual promises exit code 0.
func (all holdings) allow(form string, changed []string) bool {
	awaitedParts := changed
	if len(changed) == 0 {
		awaitedParts = treeParts
	}
	awaited := all.of(awaitedParts...)
	if n, err := strconv.Atoi(form); err == nil {
		finished := awaited.where(func(h holding) bool { return awaited.on(h.host).confirmed() })
		fewHosts := func(part string) bool { return len(finished.of(part)) < n }
		fewMirrors := func(part string) bool {
			mirrors := all.of(part).answering().working()
			return len(mirrors.having()) < min(n, len(mirrors))
		}
		return !slices.ContainsFunc(awaitedParts, fewHosts) && !slices.ContainsFunc(treeParts, fewMirrors)
	}
	switch form {
	case "all":
		return awaited.confirmed() && all.answering().complete()
	case "connected":
		return awaited.answering().confirmed() && all.answering().complete()
	}
	named := strings.Split(form, ",")
	idle := func(host string) bool { return len(all.on(host).working()) == 0 }
	return awaited.on(named...).confirmed() && all.on(named...).complete() && !slices.ContainsFunc(named, idle)
}
