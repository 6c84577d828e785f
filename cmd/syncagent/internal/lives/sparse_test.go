package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

// These tests have more hosts than an agent connects to, as a large fleet does. A host that is not connected is not off.

// idleTime is long enough for the end of all connections that were opened for questions.
const idleTime = 3 * time.Minute

// withFewLinks runs a test on a LAN with a bootstrap host and eleven others. Mirrors returns the mirrors of one of those.
func withFewLinks(t *testing.T, mirrors func(name string) string, test func(*sites)) {
	const others = 11
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, err := os.MkdirTemp("", "links") // the name of a test is too long for a socket
		must(t, err)
		s := &sites{fleet: &fleet{t: t, dir: dir, network: wire.New(1+others, time.Millisecond, 1)}}
		t.Cleanup(func() {
			s.stopAll()
			s.network.Close()
			time.Sleep(time.Minute) // a bubble must outlive its goroutines
			must(t, os.RemoveAll(dir))
		})
		s.hub = s.newHost("hub")
		s.hub.chains = 2 * others
		s.hub.run("init", "--fleet", filepath.Join(dir, "fleet"), "--peer", s.hub.hostPort())
		s.install(s.hub, "")
		s.until(func() string { return s.hub.try("put", "/app/file", "first").stderr })
		for i := range others {
			h := s.newHost(fmt.Sprintf("web%02d", i))
			h.chains = 2 * others
			s.shops = append(s.shops, h)
			s.install(h, mirrors(h.name))
		}
		s.awaitFile("first", s.shops...)
		time.Sleep(time.Minute)
		test(s)
	})
}

func checkedMirror(name string) string { return fmt.Sprintf(shopMirror, "", name) }

// strangers returns two hosts that have no connection to each other.
func (s *sites) strangers() (a, b *host) {
	s.t.Helper()
	type peer struct {
		Alias     string
		Connected bool
	}
	for _, a := range s.shops {
		for _, p := range decode[struct{ Peers []peer }](s.t, a.call("Agent.Status", "{}"))[0].Peers {
			i := slices.IndexFunc(s.shops, func(h *host) bool { return strings.HasPrefix(p.Alias, h.name) })
			if !p.Connected && i >= 0 && s.shops[i].running() {
				return a, s.shops[i]
			}
		}
	}
	s.t.Fatal("all hosts are connected to each other")
	return nil, nil
}

func TestCommandsCoverHostsThatAreNotConnected(t *testing.T) {
	for name, bootstrapRuns := range map[string]bool{"with the bootstrap host": true, "without it": false} {
		t.Run(name, func(t *testing.T) {
			withFewLinks(t, checkedMirror, func(s *sites) {
				running := len(s.hosts)
				if !bootstrapRuns {
					s.hub.stop()
					running--
					time.Sleep(time.Minute)
				}
				a, b := s.strangers()
				r := a.try("put", "/app/file", b.name+" refuses this", "--wait", "connected", "--for", "triggered")
				if r.code != cli.ExitReplicas || !strings.Contains(r.stderr, b.name) {
					t.Errorf("the wait has left out %s: %v", b.name, r)
				}
				a.run("put", "/app/file", "second", "--wait", "connected", "--for", "triggered")
				time.Sleep(idleTime)
				r = a.try("hosts")
				if ok := strings.Count(strings.Join(strings.Fields(r.stdout), " "), " ok "); ok != running {
					t.Errorf("%d hosts are ok, want %d:\n%s", ok, running, r.stdout)
				}
			})
		})
	}
}

func TestRetireAsksAHostThatIsNotConnected(t *testing.T) {
	withFewLinks(t, checkedMirror, func(s *sites) {
		retire := func(at, old *host) bool {
			r := at.run("acl", "retire", old.name, "--yes", "--admin-key", filepath.Join(s.dir, "fleet", "admin.key"))
			return strings.Contains(r.stderr, "are lost with it")
		}
		a, b := s.strangers()
		if retire(a, b) {
			t.Errorf("%s runs, and is taken for a host that is off", b.name)
		}
		off := s.shops[slices.IndexFunc(s.shops, func(h *host) bool { return h != a && h != b })]
		off.stop()
		time.Sleep(time.Second)
		if !retire(a, off) {
			t.Errorf("%s is off, and the command does not say what that means", off.name)
		}
	})
}

func TestConflictCopyComesFromAnAuthorThatIsNotConnected(t *testing.T) {
	both := func(string) string { return "mirrors: [{prefix: /app, dir: out, mode: both, conflict_copy: true}]\n" }
	withFewLinks(t, both, func(s *sites) {
		w := &writers{sites: s}
		w.ann, w.bob = s.strangers()
		text := strings.Repeat("a", 300<<10) // nobody fetches the chunks of a value that has lost
		w.ann.run("peers", "pause")
		w.do(w.ann, "put /app/file @"+w.publicFile("text", text))
		w.do(w.bob, "put /app/file b")
		w.do(w.ann, "peers resume")
		time.Sleep(time.Minute)
		if len(w.copies(w.bob)) != 1 {
			t.Errorf("the copies are %q\n%s", w.copies(w.bob), w.bob.run("status").stdout)
		}
	})
}

func TestG14_StoppedFirstHostDelaysNobodyAmongFewLinks(t *testing.T) {
	inSteps := func(name string) string { return fmt.Sprintf(shopMirror, inWaves, name) }
	withFewLinks(t, inSteps, func(s *sites) {
		s.hub.run("put", "/app/file", "second")
		hasIt := func(h *host) bool { return h.read("out/file") == "second" }
		for end := time.Now().Add(patience); !slices.ContainsFunc(s.shops, hasIt) && time.Now().Before(end); {
			time.Sleep(100 * time.Millisecond)
		}
		first := max(0, slices.IndexFunc(s.shops, hasIt))
		s.awaitFile("second", s.shops...)
		time.Sleep(idleTime)
		s.shops[first].stop()
		time.Sleep(time.Second)
		s.hub.run("put", "/app/file", "third")
		s.awaitFile("third", slices.Delete(s.shops, first, first+1)...) // within less than the five minutes for a host that vanishes
	})
}
