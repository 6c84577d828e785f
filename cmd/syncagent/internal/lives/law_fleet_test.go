package lives

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/agent/api"
	"syncagent/test/wire"
)

// situation is the state of the subject, the host on which the rows run.
type situation struct {
	name      string
	reads     string // of the values of each trial: all, pub or none. It may always write
	knowsAll  bool   // it has all rights, values and history
	awaits    bool   // it has the blocks of the second writes below sec, and no host that it reaches has the values
	cutOff    bool
	roundTrip time.Duration // if set, the subject and the depot are shops with such lines, and web is their hub
	compacted bool          // the first values have left the history, and their author has compacted
	late      bool          // it joins after they have left the history
	isNew     bool          // it has an invitation and a first policy, and has not finished its first sync
}

// rejoins reports whether the subject starts with an empty store right before each row.
func (s situation) rejoins() bool { return s.isNew && !s.cutOff }

var situations = []situation{
	{name: "sees everything", reads: "all", knowsAll: true},
	{name: "may only write", reads: "none"},
	{name: "may read a part", reads: "pub"},
	{name: "awaits values", reads: "all", awaits: true},
	{name: "is cut off", reads: "all", knowsAll: true, cutOff: true},
	{name: "is behind a relay", reads: "all", knowsAll: true, roundTrip: 40 * time.Millisecond},
	{name: "has compacted", reads: "all", compacted: true},
	{name: "joined late", reads: "all", late: true},
	{name: "has just joined", reads: "all", isNew: true},
	{name: "is new and has reached nobody", reads: "all", isNew: true, cutOff: true},
}

// values are those of a trial, by their paths below its prefix. An empty one is absent.
type values map[string]string

func (v values) with(changes values) values {
	out := values{}
	maps.Copy(out, v)
	maps.Copy(out, changes)
	return out
}

// The values of each trial are written in two rounds. No value is a part of another.
var (
	firstRound  = values{"pub/a": "pub-a-first", "pub/gone": "pub-gone-first", "sec/b": "sec-b-first", "sec/gone": "sec-gone-first"}
	secondRound = values{"pub/a": "pub-a-second", "pub/gone": "", "pub/new": "pub-new-second", "sec/b": "sec-b-second", "sec/gone": "", "sec/new": "sec-new-second"}
)

const signedValue = "sec-signed-second"

// seeded returns the values of a trial before it runs.
func (tr *trial) seeded() values {
	switch {
	case tr.client:
		return secondRound.with(values{"sec/signed": signedValue})
	case strings.Contains(tr.line+tr.request, "$P") || tr.effect != nil || tr.before != nil:
		return secondRound
	case tr == tr.trials[0]: // whatever -law.only selects, a situation needs values to await or to compact
		return secondRound
	}
	return nil
}

// fleet is three hosts: the depot, which writes the values; web, which may read only those below pub; and the subject.
type fleet struct {
	situation
	t       *testing.T
	dir     string
	network *wire.Network

	depot, web, subject *host
	hosts               []*host
	trials              []*trial
	then                string               // a time between the rounds
	versions            [2]map[string]string // of the paths after each round
}

func (f *fleet) adminKey() string { return filepath.Join(f.dir, "depot", "admin.key") }
func (f *fleet) backup() string   { return filepath.Join(f.dir, "backup") }

// mayRead is what the operator meant with the rules of applyPolicy.
func (f *fleet) mayRead(h *host, path string) bool {
	public := strings.HasPrefix(path, "pub/")
	if h == f.subject {
		return f.reads == "all" || f.reads == "pub" && public
	}
	return h == f.depot || public
}

func newFleet(t *testing.T, s situation, withSystemd bool) *fleet {
	dir, err := os.MkdirTemp("", "law") // the name of a test is too long for a socket
	must(t, err)
	f := &fleet{situation: s, t: t, dir: dir, network: wire.New(3, max(time.Millisecond, s.roundTrip/2), 1)}
	t.Cleanup(func() {
		f.stopAll()
		f.network.Close()
		time.Sleep(time.Minute) // a bubble must outlive its goroutines
		must(t, os.RemoveAll(dir))
	})
	f.trials = trialsOf(f, withSystemd)
	if len(f.trials) == 0 {
		t.Skip("no row is selected")
	}
	f.depot = f.newHost("depot")
	f.depot.run("init", "--name", "depot", "--listen", wire.TCPAddress(f.depot.place))
	f.depot.start()
	f.depot.identify()
	f.applyPolicy()
	f.web = f.admit("web")
	if !s.late && !s.isNew {
		f.subject = f.admit("subject")
	}

	f.write(firstRound, "")
	f.agree(f.hosts...)
	f.versions[0] = f.currentVersions()
	time.Sleep(time.Minute) // so that the history keeps both rounds
	f.then = time.Now().UTC().Format(time.RFC3339)
	time.Sleep(2 * time.Second)
	f.writeSecondRound()
	f.versions[1] = f.currentVersions()
	f.depot.run("backup", f.backup())
	f.arrange()
	if withSystemd {
		f.installSystemd()
	}
	return f
}

func (f *fleet) newHost(name string) *host {
	h := &host{machine: &machine{t: f.t, network: f.network, place: len(f.hosts), dir: filepath.Join(f.dir, name)}, name: name}
	h.chains = chains + len(f.trials) // each empty store begins one
	f.hosts = append(f.hosts, h)
	return h
}

// admit installs a host, and admits it to the group of its name.
func (f *fleet) admit(name string) *host {
	h := f.newHost(name)
	h.run("join", f.depot.run("token").stdout, "--name", name, "--listen", wire.TCPAddress(h.place), "--peer", f.depot.address())
	h.identify()
	f.depot.run("acl", "admit", "identity "+name+" "+h.key, "--group", "@"+name)
	h.start()
	f.agree(f.hosts...)
	return h
}

// inviteSubject starts the subject with what a shared file gives a host: a permanent invitation, and a policy that has it.
func (f *fleet) inviteSubject() {
	invitation := f.newFile("invitation", f.depot.run("acl", "invite", "@subject", "--permanent").stdout)
	f.agree(f.hosts...)
	h := f.newHost("subject")
	f.subject = h
	if f.cutOff {
		f.isolate(h)
	}
	h.run("join", "@"+invitation, "--name", h.name, "--listen", wire.TCPAddress(h.place), "--peer", f.depot.address())
	c, err := h.load()
	must(f.t, err)
	policy := decode[struct{ Signed []byte }](f.t, f.depot.call("Policy.Show", "{}"))[0].Signed
	must(f.t, os.WriteFile(c.PolicyFile(), policy, 0o600))
	h.start()
	h.key = decode[identity](f.t, h.look("id"))[0].Key
}

// rejoin empties the subject's store, and starts it. The next command is the first that it serves.
func (f *fleet) rejoin() {
	f.agree(f.hosts...)
	f.subject.stop()
	must(f.t, os.RemoveAll(filepath.Join(f.subject.dir, "data")))
	f.subject.launch()
}

// applyPolicy gives the hosts their rights. No other host than the subject may read /private.
func (f *fleet) applyPolicy() {
	rules := []string{
		"identity depot " + f.depot.key, "group @web", "group @subject", "group @clients", "depot peer", "@web peer", "@subject peer",
		"depot /t rw", "depot /syncagent rw", "@subject / write",
	}
	if f.reads == "all" {
		rules = append(rules, "@subject / read")
	}
	for _, tr := range f.trials {
		if tr.seeded() == nil {
			continue
		}
		rules = append(rules, "@web "+tr.prefix()+"/pub read")
		if f.reads == "pub" {
			rules = append(rules, "@subject "+tr.prefix()+"/pub read")
		}
		if tr.client {
			must(f.t, os.MkdirAll(tr.file(""), 0o700))
			key := decode[identity](f.t, tr.must(f.depot, "id new $CLIENT --out $KEY -o json"))[0].Key
			rules = append(rules, "identity "+tr.name+" "+key, tr.name+" "+tr.prefix()+" rw")
		}
	}
	f.depot.run("acl", "apply", f.newFile("policy", strings.Join(rules, "\n")+"\n"))
}

func (f *fleet) newFile(name, content string) string {
	file := filepath.Join(f.dir, name)
	must(f.t, os.WriteFile(file, []byte(content), 0o600))
	return file
}

// publicFile is newFile for a file that replaces a public value.
func (f *fleet) publicFile(name, content string) string {
	file := f.newFile(name, content)
	must(f.t, os.Chmod(file, 0o644))
	return file
}

// write writes the paths of a round that begin with some text, for all trials.
func (f *fleet) write(round values, begins string) {
	var lines []string
	for _, tr := range f.trials {
		for path, value := range round {
			if tr.seeded() == nil || !strings.HasPrefix(path, begins) {
				continue
			}
			op := map[string]string{"op": "put", "path": tr.prefix() + "/" + path, "value": value, "mode": "0600"}
			if value == "" {
				op = map[string]string{"op": "delete", "path": op["path"]}
			}
			line, err := json.Marshal(op)
			must(f.t, err)
			lines = append(lines, string(line))
		}
	}
	for batch := range slices.Chunk(lines, 1000) {
		f.depot.run("batch", f.newFile("batch", strings.Join(batch, "\n")))
	}
}

func (f *fleet) writeSecondRound() {
	f.write(secondRound, "pub/")
	f.agree(f.hosts...)
	if f.awaits {
		f.isolate(f.subject)
	}
	f.write(secondRound, "sec/")
	for _, tr := range f.trials {
		if tr.client {
			tr.must(f.depot, "put $P/sec/signed "+signedValue+" --key $KEY")
		}
	}
}

func (f *fleet) currentVersions() map[string]string {
	versions := map[string]string{}
	for _, e := range decode[api.EntryJSON](f.t, f.depot.look("ls", "/t")) {
		versions[e.Path] = e.Version
	}
	return versions
}

// arrange puts the subject into its situation.
func (f *fleet) arrange() {
	if f.awaits {
		f.agree(f.depot, f.web)
		f.isolate(f.depot)
		f.until(func() string {
			if s := f.subject.status(); s.Digest != f.web.status().Digest || s.Missing == 0 {
				return "the subject does not await the values"
			}
			return ""
		})
		return
	}
	f.agree(f.hosts...)
	if f.compacted || f.late {
		f.stopAll()
		time.Sleep(10 * day)
		for _, h := range f.hosts {
			h.start()
		}
		f.agree(f.hosts...)
	}
	switch {
	case f.compacted:
		blocks := f.subject.status().Digest
		f.depot.run("compact")
		f.agree(f.hosts...)
		f.subject.run("compact")
		if f.subject.status().Digest == blocks {
			f.t.Fatal("the compaction has changed no block")
		}
	case f.roundTrip > 0:
		f.stopAll()
		f.network.SetStar(f.web.place)
		for _, h := range f.hosts {
			h.start()
		}
		f.agree(f.hosts...)
	case f.late:
		f.subject = f.admit("subject")
	case f.isNew:
		f.inviteSubject()
	case f.cutOff:
		f.isolate(f.subject)
		f.until(func() string {
			if len(f.subject.connected()) > 0 {
				return "the subject is still connected"
			}
			return ""
		})
	}
}

// isolate cuts one host off from the others, and ends all earlier cuts.
func (f *fleet) isolate(h *host) {
	links := map[wire.Link]bool{}
	for _, other := range f.hosts {
		if other != h {
			links[wire.Link{From: h.place, To: other.place}], links[wire.Link{From: other.place, To: h.place}] = true, true
		}
	}
	f.network.Set(links, 0)
}

// connected returns the names of the hosts with which a host has a connection.
func (h *host) connected() (names []string) {
	type peer struct {
		Name      string
		Connected bool
	}
	for _, p := range decode[struct{ Peers []peer }](h.t, h.call("Agent.Peers", "{}"))[0].Peers {
		if p.Connected {
			names = append(names, p.Name)
		}
	}
	return names
}

func (f *fleet) stopAll() {
	for _, h := range f.hosts {
		h.stop()
	}
}

// until waits until there is no more objection.
func (f *fleet) until(objection func() string) {
	f.t.Helper()
	began := time.Now()
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		left := objection()
		if left == "" {
			return
		}
		if time.Since(began) > patience {
			f.t.Fatalf("after %v: %s", patience, left)
		}
		time.Sleep(pause)
	}
}

// agree waits until hosts are connected, and have the same policy and blocks, and all values that they may read.
func (f *fleet) agree(hosts ...*host) {
	f.t.Helper()
	f.until(func() string {
		first := hosts[0].status()
		for _, h := range hosts {
			s, peers := h.status(), len(hosts)-1
			if f.network.IsShop(h.place) {
				peers = 1
			}
			if s.Policy != first.Policy || s.Digest != first.Digest || s.Missing > 0 || len(h.connected()) < peers {
				return fmt.Sprintf("%s, connected to %v, has not caught up: %+v, want %+v", h.name, h.connected(), s, first)
			}
		}
		return ""
	})
}

func (f *fleet) meetAgain() {
	f.network.Set(nil, 0)
	f.agree(f.hosts...)
}

// observe returns the values that each host shows, by trial.
func (f *fleet) observe() map[*host]map[string]values {
	shown := map[*host]map[string]values{}
	for _, h := range f.hosts {
		shown[h] = map[string]values{}
		for path, value := range h.tree() {
			name, below, _ := strings.Cut(strings.TrimPrefix(path, "/t/"), "/")
			shown[h][name] = shown[h][name].with(values{below: value})
		}
	}
	return shown
}
