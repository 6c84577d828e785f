package mirrorset

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/sys/pause"
	"syncagent/internal/test/testkit"
)

// siteWithKey is a host whose site, below /app, needs a key from its mirror of /keys.
type siteWithKey struct {
	*simHost
	keyTakes time.Duration // the check of a new key
	failures atomic.Int64  // of the site's command
}

// needsKey has the site's mirror run a command, under the given setting, that fails for a bad site, and for a new one without its key.
func needsKey(h *simHost, setting string, keyTakes time.Duration) *siteWithKey {
	s := &siteWithKey{simHost: h, keyTakes: keyTakes}
	h.second, h.standIn = true, s.run
	h.adjustSecond = func(settings map[string]any) { settings["check"] = []string{"key"} }
	h.adjust = append(h.adjust, func(settings map[string]any) {
		switch setting {
		case "check": // it sees the live files, as a daemon does
			settings["check"] = []string{"site"}
		case "rollback":
			settings["on_change"], settings["rollback"] = []string{"site"}, true
		default:
			settings["on_change"] = []string{"site"}
		}
	})
	return s
}

func (s *siteWithKey) run(ctx context.Context, args, _ []string) ([]byte, error) {
	site, hasKey := s.state(), strings.Contains(s.keys(), "new")
	switch {
	case args[0] == "key" && !hasKey:
		pause.For(ctx, s.keyTakes)
	case args[0] == "site" && (strings.Contains(site, "bad") || (strings.Contains(site, "new") && !hasKey)):
		s.failures.Add(1)
		return nil, errors.New("wrong files")
	}
	return nil, nil
}

// firstFault follows the site as --wait does, and returns how long it takes to fail; zero if it does not within a minute.
func (s *siteWithKey) firstFault() time.Duration {
	snap, err := s.w.store.Snapshot()
	s.w.must(err)
	defer snap.Close()
	v, _, err := snap.Shown("/app/site")
	s.w.must(err)
	p := progress.PathVersion{Path: "/app/site", Version: v}
	for began := time.Now(); time.Since(began) < time.Minute; {
		time.Sleep(100 * time.Millisecond)
		s.running().Ask([]progress.PathVersion{p})
		if !s.running().Progress(p, v, true).Fault.IsZero() {
			return time.Since(began)
		}
	}
	return 0
}

// bootWithKeys starts two such hosts, and returns them by their turns.
func (w *world) bootWithKeys(setting string, keyTakes time.Duration) (first, second *siteWithKey) {
	w.hosts = w.hosts[:2]
	w.writeWith(nil, keyOp("for", "first"))
	first, second = needsKey(w.hosts[0], setting, keyTakes), needsKey(w.hosts[1], setting, keyTakes)
	w.boot(first.simHost)
	w.boot(second.simHost)
	time.Sleep(2 * simSettle)
	return first, second
}

// withEachCommand runs a test for each kind of command that can refuse a site, in mirrors and templates, in the agent and as services.
func withEachCommand(t *testing.T, test func(w *world, setting string)) {
	testkit.Slow(t)
	t.Parallel()
	for _, setting := range []string{"check", "rollback", "on_change"} {
		t.Run(setting, func(t *testing.T) {
			withHosts(t, func(w *world) { test(w, setting) },
				hostKind{}, hostKind{service: true}, hostKind{template: true}, hostKind{template: true, service: true})
		})
	}
}

func TestPartOfAWriteWaitsForItsPartInAnotherMirror(t *testing.T) {
	withEachCommand(t, func(w *world, setting string) {
		first, second := w.bootWithKeys(setting, 5*time.Second)
		w.writeWith(map[string]string{"site": "new"}, keyOp("for", "new"))
		if after := first.firstFault(); after > 0 {
			w.t.Errorf("the good write fails after %s: %s", after, first)
		}
		for _, h := range []*siteWithKey{first, second} {
			if h.keys() != "for=new" || h.state() != w.state() {
				w.t.Errorf("%s, and the key %q", h, h.keys())
			}
		}
	})
}

func TestG14_BadPartStopsAtOneHostOnceTheOtherPartIsInPlace(t *testing.T) {
	withEachCommand(t, func(w *world, setting string) {
		first, second := w.bootWithKeys(setting, 5*time.Second)
		w.writeWith(map[string]string{"site": "bad"}, keyOp("for", "new"))
		if after := first.firstFault(); after < 5*time.Second || after > 15*time.Second {
			w.t.Errorf("the bad write fails after %s, want soon after its key is in place: %s", after, first)
		}
		time.Sleep(simSettle)
		if second.failures.Load() > 0 || second.keys() != "for=first" {
			w.t.Errorf("the write has reached %s, with the key %q", second, second.keys())
		}
	})
}

func TestRefusalWaitsForAnotherPartOnlyUntilItsTimeout(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts[0].adjust = append(w.hosts[0].adjust, func(settings map[string]any) { settings["timeout"] = "5s" })
		first, _ := w.bootWithKeys("check", 25*time.Second)
		w.writeWith(map[string]string{"site": "bad"}, keyOp("for", "new"))
		if after := first.firstFault(); after < 5*time.Second || after > 10*time.Second {
			w.t.Errorf("the bad write fails after %s, want at the timeout", after)
		}
	}, hostKind{}, hostKind{service: true})
}

func TestMirrorsThatBothFailDoNotWaitForEachOther(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		first, _ := w.bootWithKeys("check", 0)
		first.stop()
		first.standIn = func(ctx context.Context, args, env []string) ([]byte, error) {
			if args[0] == "key" && strings.Contains(first.keys(), "bad") {
				return nil, errors.New("wrong key")
			}
			return first.run(ctx, args, env)
		}
		first.start()
		time.Sleep(simSettle)
		w.writeWith(map[string]string{"site": "bad"}, keyOp("for", "bad"))
		if after := first.firstFault(); after == 0 || after > 5*time.Second {
			w.t.Errorf("the bad write fails after %s", after)
		}
	}, hostKind{}, hostKind{service: true})
}

func TestDeleteWaitsForItsPartInAnotherMirror(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		w.hosts = w.hosts[:1]
		w.writeWith(nil, keyOp("for", "logo"), keyOp("other", "1"))
		needsKey(h, "rollback", 0)
		h.standIn = func(ctx context.Context, args, _ []string) ([]byte, error) {
			usesLogo, hasLogo := strings.Contains(h.keys(), "logo"), strings.Contains(h.state(), "logo")
			if args[0] == "key" {
				pause.For(ctx, 5*time.Second)
			} else if args[0] == "site" && usesLogo && !hasLogo {
				return nil, errors.New("no logo")
			}
			return nil, nil
		}
		w.boot(h)
		time.Sleep(simSettle)
		w.settleKeys(map[string]string{"logo": ""}, crdtstore.Op{Path: "/keys/for", Delete: true})
		if h.state() != w.state() {
			w.t.Errorf("after the delete %s", h)
		}
	}, hostKind{service: true}, hostKind{template: true, service: true})
}

// The only other host is busy with a slow command, so it has not looked at the bad write when the new one asks.
func TestG14_NewHostDoesNotGetAWriteThatNobodyHasNoticed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, write := range map[string]map[string]string{"put": {"site": "bad"}, "new file": {"extra": "bad"}, "delete": {"site": ""}} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.hosts = w.hosts[:2]
				var states []string // that the new host has loaded
				for _, h := range w.hosts {
					h.standIn = func(ctx context.Context, _, _ []string) ([]byte, error) {
						now := h.state()
						if h == w.hosts[1] {
							states = append(states, now)
						} else if strings.Contains(now, "slow") {
							pause.For(ctx, 20*time.Second)
						}
						if strings.Contains(now, "bad") || !strings.Contains(now, "site") {
							return nil, errors.New("wrong files")
						}
						return nil, nil
					}
				}
				w.boot(w.hosts[0])
				time.Sleep(simSettle)
				good := w.state()
				w.write(map[string]string{"logo": "slow"})
				time.Sleep(10 * time.Second)
				w.write(write)
				w.boot(w.hosts[1])
				time.Sleep(3 * simSettle)
				w.hosts[1].stop()
				if !slices.Equal(states, []string{good}) {
					w.t.Errorf("the new host has loaded %q, want %q", states, good)
				}
			}, hostKind{rollback: true}, hostKind{rollback: true, service: true}, hostKind{rollback: true, template: true, service: true})
		})
	}
}
