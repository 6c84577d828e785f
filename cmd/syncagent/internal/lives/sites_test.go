package lives

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

// These tests run on each shape of network, and expect the same of all: a member behind a relay is a member like any other.

var (
	shopCount = flag.Int("shops", 3, "hosts beside the hub in the tests of sites, at least 3")
	outage    = flag.Duration("outage", 12*time.Minute, "how long the hub stays down, in virtual time; at least 12m")
)

// shape is the layout of a network.
type shape struct {
	name      string
	star      bool          // shops reach only the hub
	roundTrip time.Duration // of each line
}

var shapes = []shape{
	{"LAN", false, 2 * time.Millisecond},
	{"star", true, 40 * time.Millisecond},
	{"slow star", true, 2 * time.Second},
}

// shopMirror refuses a file that has the word "bad" or the name of the host, and leaves a trace of that.
const shopMirror = `mirrors:
  - {prefix: /app, dir: out, rollback: true, %s on_change: 'cd "$SYNCAGENT_DIR"; ! grep -s -e bad -e %s file >>../refused'}
`

const inWaves = "waves: [1, all], hold: 2s,"

// sites is a fleet from one file: a hub, and shops that mirror /app.
type sites struct {
	*fleet
	shape shape
	hub   *host
	shops []*host
}

func onEachShape(t *testing.T, mirrorSettings string, test func(*sites)) {
	onEachShapeWith(t, func(name string) string { return fmt.Sprintf(shopMirror, mirrorSettings, name) }, test)
}

// onEachShapeWith is onEachShape for any mirrors. Mirrors returns those of the shop with a name.
func onEachShapeWith(t *testing.T, mirrors func(name string) string, test func(*sites)) {
	testkit.Slow(t)
	for _, sh := range shapes {
		t.Run(sh.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { test(newSites(t, sh, mirrors)) })
		})
	}
}

func newSites(t *testing.T, sh shape, mirrors func(name string) string) *sites {
	dir, err := os.MkdirTemp("", "sites") // the name of a test is too long for a socket
	must(t, err)
	// The network has room for one more host than the hub and the shops.
	s := &sites{fleet: &fleet{t: t, dir: dir, network: wire.New(2+*shopCount, sh.roundTrip/2, 1)}, shape: sh}
	t.Cleanup(func() {
		s.stopAll()
		s.network.Close()
		time.Sleep(time.Minute) // a bubble must outlive its goroutines
		must(t, os.RemoveAll(dir))
	})
	s.hub = s.newHost("hub")
	if sh.star {
		s.network.SetStar(s.hub.place)
	}
	s.hub.run("init", "--fleet", filepath.Join(dir, "fleet"), "--peer", s.hub.hostPort())
	s.install(s.hub, "")
	s.until(func() string { return s.hub.try("put", "/app/file", "first").stderr })
	for i := range *shopCount {
		h := s.newHost(fmt.Sprint("shop", i))
		s.shops = append(s.shops, h)
		s.install(h, mirrors(h.name))
	}
	s.awaitFile("first", s.shops...)
	time.Sleep(time.Minute) // what the hosts have seen of each other at their start no longer counts
	return s
}

func (f *fleet) install(h *host, more string) {
	text, err := os.ReadFile(filepath.Join(f.dir, "fleet", "syncagent.yaml"))
	must(f.t, err)
	text = fmt.Appendf(text, "name: %s\ndata_dir: data\nlisten: [%s]\napi: {socket: agent.sock}\n%s", h.name, wire.TCPAddress(h.place), more)
	must(f.t, os.MkdirAll(h.dir, 0o700))
	must(f.t, os.WriteFile(h.config(), text, 0o600))
	h.run("config", "prepare")
	h.start()
}

func (s *sites) awaitFile(want string, hosts ...*host) {
	s.t.Helper()
	s.until(func() string {
		for _, h := range hosts {
			if got, _ := os.ReadFile(filepath.Join(h.dir, "out", "file")); string(got) != want {
				return fmt.Sprintf("%s has %q, want %q\n%s", h.name, got, want, h.try("status").stdout)
			}
		}
		return ""
	})
}

// wantRefusals checks how many shops have loaded a change that they refuse.
func (s *sites) wantRefusals(least, most int) {
	s.t.Helper()
	var names []string
	for _, h := range s.shops {
		if trace, _ := os.ReadFile(filepath.Join(h.dir, "refused")); len(trace) > 0 {
			names = append(names, h.name)
		}
	}
	if len(names) < least || len(names) > most {
		s.t.Fatalf("%v have loaded the bad change, want %d to %d hosts", names, least, most)
	}
}

// putBad returns when a bad change has just reached the shops, and none has had an answer about it.
func (s *sites) putBad() {
	s.hub.run("put", "/app/file", "bad")
	time.Sleep(s.shape.roundTrip * 3 / 4)
}

func TestG14_BadChangeReachesOneShop(t *testing.T) {
	onEachShape(t, inWaves, func(s *sites) {
		s.putBad()
		time.Sleep(3 * time.Minute)
		s.wantRefusals(1, 1)
		s.hub.run("put", "/app/file", "repaired")
		s.awaitFile("repaired", s.shops...)
	})
}

func TestG14_HubRestartsAfterABadWrite(t *testing.T) {
	onEachShape(t, inWaves, func(s *sites) {
		s.putBad()
		s.hub.stop()
		time.Sleep(2 * time.Second)
		s.hub.start()
		time.Sleep(2 * time.Minute)
		s.wantRefusals(1, 1)
	})
}

// On the LAN, all hosts are cut apart. In a star, the loss of the hub is enough for that.
func TestG14_HubStaysDownAfterABadWrite(t *testing.T) {
	onEachShape(t, inWaves, func(s *sites) {
		s.putBad()
		cut := map[wire.Link]bool{}
		for _, from := range s.hosts {
			for _, to := range s.hosts {
				cut[wire.Link{From: from.place, To: to.place}] = true
			}
		}
		s.network.Set(cut, 0)
		s.hub.stop()
		time.Sleep(4 * time.Minute)
		s.wantRefusals(0, 1) // the hub may be first in the order
		time.Sleep(*outage - 4*time.Minute)
		s.wantRefusals(1, 2)
		for _, h := range s.shops {
			h.run("put", "/app/file", "its own")
		}
		s.awaitFile("its own", s.shops...)
	})
}

func TestG14_ShopsThatAreOffDelayNobody(t *testing.T) {
	onEachShape(t, inWaves, func(s *sites) {
		for _, h := range s.shops[1:] {
			h.stop()
		}
		time.Sleep(20 * time.Second)
		began := time.Now()
		s.hub.run("put", "/app/file", "second")
		s.awaitFile("second", s.shops[0])
		if took := time.Since(began); took > 5*time.Second+10*s.shape.roundTrip {
			s.t.Errorf("the change took %s of virtual time", took)
		}
	})
}

func TestG13_RolloutStopsAtTheFirstShop(t *testing.T) {
	onEachShape(t, "", func(s *sites) {
		must(s.t, os.Mkdir(filepath.Join(s.dir, "in"), 0o755))
		from := filepath.Dir(s.publicFile("in/file", "shop0 and shop1 refuse this"))
		r := s.shops[2].try("rollout", "start", "/app", "--from", from, "--steps", "1,all", "--hold", "2s")
		if !strings.Contains(r.stderr, "taken back") {
			s.t.Error(r)
		}
		time.Sleep(30 * time.Second)
		s.wantRefusals(1, 1)
		s.awaitFile("first", s.shops...)
	})
}

func TestWaitConnectedCoversEveryShopThatAnswers(t *testing.T) {
	onEachShape(t, "", func(s *sites) {
		wait := []string{"--wait", "connected", "--for", "triggered", "--timeout", "1m"}
		must(s.t, os.Mkdir(filepath.Join(s.dir, "in"), 0o755))
		from := filepath.Dir(s.publicFile("in/file", "shop1 refuses this"))
		for range 2 { // the second import writes nothing
			if r := s.shops[0].try(append([]string{"import", from, "/app"}, wait...)...); r.code != cli.ExitReplicas {
				s.t.Error(r)
			}
		}
		s.shops[1].stop()
		time.Sleep(s.shape.roundTrip)
		began := time.Now()
		s.shops[0].run(append([]string{"put", "/app/file", "second"}, wait...)...)
		if took := time.Since(began); took > time.Second+20*s.shape.roundTrip {
			s.t.Errorf("with a host that is off, it took %s of virtual time", took)
		}
		if r := s.shops[0].try("hosts"); !regexp.MustCompile(`shop2\S*\s+ok`).MatchString(r.stdout) {
			s.t.Errorf("hosts does not list shop2 as ok:\n%s", r.stdout)
		}
	})
}

func TestG7_HubHoldsNoByteOfWhatItRelays(t *testing.T) {
	onEachShape(t, "", func(s *sites) {
		const secret = "Zq8vK2xWm4Tj7Lp9"
		admin := "--admin-key=" + filepath.Join(s.dir, "fleet", "admin.key")
		s.hub.run("acl", "admit", "shop0", "shop1", "--group", "@trusted", admin)
		policy := regexp.MustCompile(`(?m)^@hosts +/ +rw$`).ReplaceAllString(s.hub.run("acl", "show").stdout, "@hosts /app rw\n@trusted / rw")
		s.hub.run("acl", "apply", s.newFile("policy", policy+"\n"), "--yes", admin)
		time.Sleep(30 * time.Second)
		s.shops[0].run("put", "/secret", secret, "--wait", "all", "--timeout", "2m")
		for _, h := range s.hosts {
			h.stop()
			holds := false
			must(s.t, filepath.WalkDir(h.dir, func(path string, d fs.DirEntry, err error) error {
				if err != nil || !d.Type().IsRegular() {
					return err
				}
				content, err := os.ReadFile(path)
				holds = holds || bytes.Contains(content, []byte(secret))
				return err
			}))
			if mayRead := h == s.shops[0] || h == s.shops[1]; holds != mayRead {
				s.t.Errorf("the files of %s have the secret: %t", h.name, holds)
			}
		}
	})
}
