package lives

import (
	"encoding/base64"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
)

// patience is how long the network may take to become what the operator expects, in virtual time.
const patience = 3 * time.Minute

// status is what `status` prints.
type status struct {
	Policy  string `json:"policy_hash"`
	Serial  int    `json:"policy_serial"`
	Digest  string `json:"block_digest"`
	Blocks  int
	Missing int `json:"missing_entries"`
	Alarms  []alarm
}

type alarm struct{ Code, Message string }

func (s status) has(code string) bool {
	return slices.ContainsFunc(s.Alarms, func(a alarm) bool { return a.Code == code })
}

// waits reports whether the host has an alarm about a value that it cannot get.
func (s status) waits() bool { return s.has("entry-lost") || s.has("sync-stalled") }

// socket is the flag with which a command does not parse the configuration. That would take a third of the test.
func (h *host) socket() string { return "--socket=" + filepath.Join(h.dir, "agent.sock") }

// look runs a command that only reads, for its JSON.
func (h *host) look(args ...string) result { return h.try(append(args, "-o", "json", h.socket())...) }

func (h *host) status() status { return decode[status](h.t, h.look("status"))[0] }

// tree returns the values that a host shows.
func (h *host) tree() map[string]string {
	tree := map[string]string{}
	for _, e := range decode[api.EntryJSON](h.t, h.look("ls", "/", "--values")) {
		value, err := base64.StdEncoding.DecodeString(*e.Value)
		must(h.t, err)
		tree[e.Path] = string(value)
	}
	return tree
}

// await waits until there is no more objection.
func (l *life) await(objection func() string) {
	l.t.Helper()
	began := time.Now()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		time.Sleep(pause)
		left := objection()
		if left == "" {
			return
		}
		if time.Since(began) > patience {
			for _, h := range l.live() {
				l.t.Logf("%s: %+v", h.name, h.status())
			}
			l.t.Fatalf("after %v: %s", patience, left)
		}
	}
}

// quiet waits until the running members agree with each other and with the model.
func (l *life) quiet() {
	l.t.Helper()
	var shown map[string]string
	var waiting bool
	l.await(func() (objection string) {
		waiting, objection = l.unrest()
		if objection == "" {
			shown, objection = l.shown()
		}
		if objection == "" {
			objection = l.judge(shown)
		}
		return objection
	})
	l.accept(shown, waiting)
}

// unrest says which running member has not caught up, or has an alarm that the operator does not expect. It also reports whether
// a member waits for a value.
func (l *life) unrest() (waiting bool, objection string) {
	var first status
	for i, h := range l.live() {
		s := h.status()
		if i == 0 {
			first = s
		}
		if s.Policy != first.Policy || s.Digest != first.Digest || s.Missing > 0 && !s.waits() {
			return false, h.name + " has not caught up"
		}
		waiting = waiting || s.waits()
		warned := false
		for _, a := range s.Alarms {
			switch {
			case a.Code == "policy-twins" && l.forked:
				warned = true
			case l.lossAccepted && (a.Code == "entry-lost" || a.Code == "sync-stalled"): // it waits for members that are away
			default:
				return false, fmt.Sprintf("%s has the alarm %s: %s", h.name, a.Code, a.Message)
			}
		}
		if l.forked && !warned {
			return false, h.name + " has no alarm about the two policies"
		}
	}
	return waiting, ""
}

// shown returns what the readers show of each path, empty for no value, unless they differ or a host has what is not meant for it.
func (l *life) shown() (shown map[string]string, objection string) {
	shown = map[string]string{}
	for _, h := range l.live() {
		tree := h.tree()
		for _, path := range slices.Concat(slices.Collect(maps.Keys(l.values)), slices.Collect(maps.Keys(tree))) {
			other, seen := shown[path]
			switch {
			case !meantFor(h, path) && tree[path] != "":
				return nil, fmt.Sprintf("%s shows %s, which is not meant for it", h.name, path)
			case !meantFor(h, path):
			case seen && other != tree[path]:
				return nil, fmt.Sprintf("%s is %q on %s, and %q on another host", path, tree[path], h.name, other)
			default:
				shown[path] = tree[path]
			}
		}
	}
	return shown, ""
}

// checkMembers compares what one host says of the members and their rights with the model, and looks at the hosts that are out.
func (l *life) checkMembers() {
	l.t.Helper()
	asked := l.anyLive()
	listed := map[string]string{}
	for _, id := range decode[identity](l.t, asked.look("hosts", "--timeout", "1s")) {
		listed[id.Key] = id.Name
	}
	for _, h := range l.hosts {
		name, is := listed[h.key]
		delete(listed, h.key)
		if h.out && is && !l.undecided(h) || !h.out && name != h.name {
			l.t.Fatalf("%s lists %s as %q; out: %v", asked.name, h.name, name, h.out)
		}
	}
	if len(listed) > 0 {
		l.t.Fatalf("%s lists hosts that nobody let in: %v", asked.name, listed)
	}
	h, path := pick(l, l.hosts), pick(l, shared)
	if r := asked.try("acl", "can", h.key, "read", path, asked.socket()); (r.code == cli.ExitOK) != (h.member() && meantFor(h, path)) && !l.undecided(h) {
		l.t.Fatalf("of %s: %v", h.name, r)
	}
	for _, h := range l.where(func(h *host) bool { return h.out && h.running() }) {
		l.checkOut(h)
	}
}

// undecided reports whether members may differ on a host.
func (l *life) undecided(h *host) bool { return l.grace && h.overdue && !h.revoked }

// checkOut requires that a host which still runs got nothing after it was out. It also writes, which the next quiet phase must not show.
func (l *life) checkOut(h *host) {
	l.t.Helper()
	for path, value := range h.tree() {
		var n int
		if _, err := fmt.Sscanf(value, "write %d", &n); err == nil && n >= h.outAt {
			l.t.Fatalf("%s is out, and got %s: %s", h.name, path, value)
		}
	}
	h.try("put", pick(l, shared), "from outside", h.socket())
}

// checkReplaced requires that admin keys can do nothing any more.
func (l *life) checkReplaced(files []string, victim *host) {
	l.t.Helper()
	if r := l.anyLive().try("acl", "retire", victim.key, "--drop", "--admin-key", pick(l, files)); r.code == cli.ExitOK {
		l.t.Fatalf("a replaced admin key still works: %v", r)
	}
}
