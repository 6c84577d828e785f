package mirrors

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/testkit"
)

// shareApplication has both mirrors of each host roll back a change if the files of either have anything bad.
func (w *world) shareApplication() {
	for _, h := range w.hosts {
		h.second = true
		loads := []string{"/bin/sh", "-c", `cd "$1"; echo $(for f in out/* keys/*; do [ ! -f $f ] || { cat $f; echo; }; done) | tee live >>loaded`, "sh", h.top}
		share := func(settings map[string]any) {
			settings["on_change"], settings["rollback"], settings["hold"] = loads, true, "5s"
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
