package mirrorset

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/sys/pause"
	"syncagent/internal/test/testkit"
)

// shareApplication has both mirrors of each host roll back a change if the files of either have anything bad.
func (w *world) shareApplication() {
	for _, h := range w.hosts {
		h.second = true
		loads := []string{"/bin/sh", "-c", `cd "$1"; echo $(for f in out/* keys/*; do [ ! -f $f ] || { cat $f; echo; }; done) | tee live >>loaded`, "sh", h.top}
		share := func(settings map[string]any) {
			settings["on_change"], settings["rollback"], settings["hold"] = loads, true, "5s"
			settings["timeout"] = "5s" // the application is up at once
			settings["probe"] = []string{"/bin/sh", "-c", `! grep -qs bad "$1"`, "sh", filepath.Join(h.top, "live")}
		}
		h.adjust, h.adjustSecond = append(h.adjust, share), share
	}
	w.hosts = w.hosts[:3]
	for _, h := range w.hosts {
		w.boot(h)
	}
	w.settleKeys(nil, keyOp("for", "first"))
}

func keyOp(name, value string) crdtstore.Op {
	return crdtstore.Op{Path: "/keys/" + name, Value: []byte(name + "=" + value)}
}

func (w *world) settleKeys(values map[string]string, keys ...crdtstore.Op) {
	w.writeWith(values, keys...)
	time.Sleep(2 * simSettle)
}

// wantStoppedOnFirst requires that only the first host has loaded anything new, and that a restart has it load nothing again.
func (w *world) wantStoppedOnFirst() {
	w.t.Helper()
	before := len(w.hosts[0].saw("loaded"))
	w.restartAll()
	time.Sleep(2 * simSettle)
	if again := w.hosts[0].saw("loaded")[before:]; len(again) > 0 {
		w.t.Errorf("without a new write, the first host has loaded %q", again)
	}
	isNew := func(state string) bool { return strings.Contains(state, "bad") || strings.Contains(state, "new") }
	for _, h := range w.hosts[1:] {
		if slices.ContainsFunc(h.saw("loaded"), isNew) {
			w.t.Errorf("%s has loaded %q", h.name, h.saw("loaded"))
		}
	}
}

func TestG14_RepairOfOneMirrorRetriesTheOtherOfItsApplication(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, story := range map[string]func(w *world){
		"second typo": func(w *world) {
			w.settleKeys(map[string]string{"site": "new"}, keyOp("for", "bad"))
			w.settleKeys(nil, keyOp("for", "bad-again"))
			w.wantStoppedOnFirst()
			w.settleKeys(nil, keyOp("for", "new"))
		},
		"both are bad": func(w *world) {
			w.settleKeys(map[string]string{"site": "bad"}, keyOp("for", "bad"))
			w.settleKeys(nil, keyOp("for", "new"))
			w.wantStoppedOnFirst()
			w.settleKeys(map[string]string{"site": "new"})
		},
		"delete": func(w *world) {
			w.settleKeys(map[string]string{"site": "new", "extra": "bad"}, keyOp("for", "new"))
			w.settleKeys(map[string]string{"extra": ""})
		},
		"delete of a whole part": func(w *world) {
			w.settleKeys(map[string]string{"extra": "bad"}, keyOp("for", "new"))
			w.settleKeys(map[string]string{"extra": ""})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.shareApplication()
				story(w)
				for _, h := range w.hosts {
					if h.keys() != "for=new" || h.state() != w.state() {
						w.t.Errorf("after the repair %s, and the key %q", h, h.keys())
					}
				}
			}, hostKind{service: name != "delete"})
		})
	}
}

// needRepairedPart has one mirror refuse a bad file, and check slowly. The other one refuses its new file unless the first has its own.
// With mutual, the probe of the first needs the same of the other. Only the canary fails: later hosts take both parts in any order.
func (h *simHost) needRepairedPart(keyIsBad, mutual bool) {
	repaired := func(settings map[string]any) {
		settings["check"], settings["on_change"], settings["probe"] = []string{"slow"}, []string{"load"}, []string{"probe"}
		settings["rollback"], settings["hold"] = true, "10s"
	}
	dependent := func(settings map[string]any) { settings["on_change"], settings["rollback"] = []string{"depend"}, true }
	first, other := h.state, h.keys
	if keyIsBad {
		first, other = other, first
		repaired, dependent = dependent, repaired
	}
	h.second, h.adjust, h.adjustSecond = true, append(h.adjust, repaired), dependent
	h.standIn = func(ctx context.Context, args, _ []string) ([]byte, error) {
		firstIsNew, otherIsNew := strings.Contains(first(), "new"), strings.Contains(other(), "new")
		fails := false
		switch args[0] {
		case "slow":
			pause.For(ctx, 5*time.Second)
		case "load":
			fails = strings.Contains(first(), "bad")
		case "probe":
			fails = mutual && firstIsNew && !otherIsNew
		case "depend":
			pause.For(ctx, 2*time.Second) // both mirrors get their turn before one refuses
			fails = otherIsNew && !firstIsNew
		}
		if fails && h == h.w.hosts[0] {
			return nil, errors.New("wrong files")
		}
		return nil, nil
	}
}

func TestG14_OtherMirrorRetriesOnceTheRepairIsInPlace(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct{ keyIsBad, mutual bool }{
		"in the agent":                    {keyIsBad: true},
		"in a service":                    {},
		"in the agent, needing the other": {keyIsBad: true, mutual: true},
		"in a service, needing the other": {mutual: true},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.hosts = w.hosts[:2]
				for _, h := range w.hosts {
					h.needRepairedPart(c.keyIsBad, c.mutual)
					w.boot(h)
				}
				w.settleKeys(nil, keyOp("for", "first"))
				if c.keyIsBad {
					w.settleKeys(map[string]string{"site": "new"}, keyOp("for", "bad"))
					w.settleKeys(nil, keyOp("for", "new"))
				} else {
					w.settleKeys(map[string]string{"site": "bad"}, keyOp("for", "new"))
					w.settleKeys(map[string]string{"site": "new"})
				}
				for _, h := range w.hosts {
					if h.keys() != "for=new" || h.state() != w.state() {
						w.t.Errorf("after the repair %s, and the key %q", h, h.keys())
					}
				}
			}, hostKind{service: true})
		})
	}
}

// The canary passes a site that all hosts of the next step refuse. Each of them holds its key for the refusals of the others, and the
// repair of its site waits for that key.
func TestG14_HostsThatRefusedOnePartTogetherTakeTheOtherAfterTheRepair(t *testing.T) {
	const picky = `[ -e "$1/lenient" ] || ! grep -qs picky "${SYNCAGENT_STAGED:-$1/out}/site"`
	testkit.Slow(t)
	t.Parallel()
	for _, command := range []string{"check", "on_change"} {
		t.Run(command, func(t *testing.T) {
			withHosts(t, func(w *world) {
				for _, h := range w.hosts {
					h.adjust = append(h.adjust, func(settings map[string]any) {
						settings[command], settings["hold"] = []string{"/bin/sh", "-c", picky, "sh", h.top}, "5s"
					})
					w.boot(h)
				}
				w.must(os.WriteFile(filepath.Join(w.hosts[0].top, "lenient"), nil, 0o600))
				w.settleKeys(map[string]string{"site": "first"}, keyOp("for", "first"))
				w.settleKeys(map[string]string{"site": "picky"}, keyOp("for", "new"))
				w.settleKeys(map[string]string{"site": "new"})
				for _, h := range w.hosts {
					if h.keys() != "for=new" || h.state() != w.state() {
						w.t.Errorf("after the repair %s, and the key %q", h, h.keys())
					}
				}
			}, hostKind{rollback: true, second: true, service: command == "on_change"})
		})
	}
}
