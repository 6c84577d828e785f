package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// A new edition of a template reads a value that the last good one does not, and that value is bad.
func TestRepairOfAValueThatOnlyTheRefusedTextReads(t *testing.T) {
	t.Parallel()
	for _, repair := range []string{"put /config/extra good", "rm /config/extra"} {
		t.Run(repair, func(t *testing.T) {
			withMixedFleet(t, alike("web", 2), "web", func(f *mixedFleet) {
				c := &cluster{fleet: f.fleet}
				f.depot.run("put", "/config/template", "first")
				for _, h := range f.members {
					file := filepath.Join(f.dir, h.name+".conf")
					c.configure(h, "templates", fmt.Sprintf("source: /config/template, from_store: true, destination: %s, "+
						"waves: [1, all], hold: 1s, rollback: true, on_change: '! grep -q bad %[1]s'", file))
				}
				f.depot.run("put", "/config/extra", "bad")
				time.Sleep(5 * time.Second)
				wait := []string{"--wait", "all", "--for", "triggered", "--timeout", "1m"}
				r := f.depot.try(append([]string{"put", "/config/template", `{{keyOrDefault "/config/extra" "good"}}`}, wait...)...)
				if r.code == cli.ExitOK {
					f.t.Fatal(r)
				}
				time.Sleep(5 * time.Second)
				f.depot.run(append(strings.Fields(repair), wait...)...)
				time.Sleep(10 * time.Second) // the wait for a removal is over at once, since no file has the value
				for name := range f.members {
					if text := c.read(filepath.Join(f.dir, name+".conf")); text != "good" {
						f.t.Errorf("%s has %q", name, text)
					}
				}
			})
		})
	}
}

// The balancer has the certificate in two mirrors, and the larger one refuses the site. The web server writes the repair, so it asks
// the balancer before that has seen it.
func TestG14_WaitForARepairSucceedsBesideOverlappingMirrors(t *testing.T) {
	lb := alike("lb", 1, keeper{part: "web"}, keeper{part: "web/cert"})
	web := alike("web", 1, keeper{part: "web", more: "exclude: ['cert/**'], "})
	withMixedFleet(t, slices.Concat(lb, web), "web web/cert", func(f *mixedFleet) {
		for round := range 3 {
			f.members["web1"].stop() // so that the balancer goes first
			dir := f.release("web", "")
			must(f.t, os.WriteFile(filepath.Join(dir, "web/other"), fmt.Append(nil, round), 0o644))
			f.depot.run("import", dir, "/config")
			f.loaded()
			f.members["web1"].start()
			time.Sleep(20 * time.Second)
			f.members["web1"].run("put", "/config/web/conf", fmt.Sprintln("good", round), "--wait", "all", "--for", "triggered", "--timeout", "1m")
		}
	})
}

// The mail host refuses the certificate of a write, and may not read its site. The web server hears of that only from the balancer,
// which has run the site, and holds the certificate back.
func TestG14_RepairEndsARefusalOfAHostThatMayNotReadTheChange(t *testing.T) {
	site, cert := keeper{part: "site"}, keeper{part: "cert"}
	members := []mixedHost{
		{name: "mail", keepers: []keeper{cert}, reads: "/config/cert"},
		{name: "lb", keepers: []keeper{site, cert}},
		{name: "web", keepers: []keeper{site}},
	}
	withMixedFleet(t, members, "site cert", func(f *mixedFleet) {
		lb, web := f.members["lb"], f.members["web"]
		webHasSite := func() bool {
			text, err := os.ReadFile(filepath.Join(web.dir, "out0/conf"))
			must(f.t, err)
			return string(text) == "good 2\n" // of the second release
		}
		web.stop()
		f.setUp(lb, mixedHost{keepers: []keeper{site}}) // so that it runs the site before it knows of the refusal
		f.depot.run("import", f.release("cert", ""), "/config")
		f.loaded()
		f.setUp(lb, members[1])
		time.Sleep(20 * time.Second)
		web.start()
		time.Sleep(time.Minute)
		if status := web.try("status").stdout; webHasSite() || !strings.Contains(status, "held back: lb stopped it: mail") {
			f.t.Errorf("the write is not stopped, or not by both names:\n%s", status)
		}
		f.depot.run("put", "/config/cert/conf", "good again\n")
		time.Sleep(time.Minute)
		if !webHasSite() {
			f.t.Errorf("the repair has not released the site:\n%s", web.try("status").stdout)
		}
	})
}

// Each host has run one part of a write while the other host was off. So neither has passed the whole write, and each waits for the other.
func TestHostsThatHaveRunDifferentPartsOfAWriteContinue(t *testing.T) {
	site, cert := keeper{part: "site"}, keeper{part: "cert"}
	members := []mixedHost{{name: "web1", keepers: []keeper{site, cert}}, {name: "web2", keepers: []keeper{cert, site}}}
	withMixedFleet(t, members, "site cert", func(f *mixedFleet) {
		for _, m := range members {
			f.setUp(f.members[m.name], mixedHost{keepers: m.keepers[:1]})
			f.members[m.name].stop()
		}
		f.depot.run("import", f.release("", ""), "/config")
		for _, m := range members {
			f.members[m.name].start()
		}
		time.Sleep(20 * time.Second)
		for _, m := range members {
			f.setUp(f.members[m.name], m)
		}
		time.Sleep(5*time.Minute + 30*time.Second)
		for name, h := range f.members {
			if text, _ := os.ReadFile(filepath.Join(h.dir, "out1/conf")); string(text) != "good 2\n" {
				f.t.Errorf("%s lacks the other part:\n%s", name, h.try("status").stdout)
			}
		}
	})
}

func TestRolloutEndsIfAValueThatItRemovesHasExpired(t *testing.T) {
	withMixedFleet(t, alike("web", 2, webConf), "web", func(f *mixedFleet) {
		f.depot.run("put", "/config/web/lease", "soon gone", "--ttl", "4s")
		r := f.depot.try(rollOut(f.release("", ""), "")...)
		if !strings.Contains(r.stderr, "the change was taken back") {
			f.t.Error(r)
		}
	})
}
