package mirrorset

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/acl"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p"
)

// The simulation runs unequal hosts in virtual time: real mirrors, templates, journals, commands, gates, services and views of
// rollouts, on one real store. It leaves out replication, HTTP and inotify. The model knows only what the user wrote, and requires:
//
//	a. Every state that a command sees is one that the store had, apart from what expires, is revoked, or is rolled out.
//	b. A bad file reaches one host at most whose commands can refuse it; templates and mirrors have a first host each.
//	c. When the store is good and quiet, all hosts reach it without a confirmation, and their last run saw it.
//	d. What expired or was revoked leaves every disk. A foreign file is never published, and never lost.
//	e. Events that bring nothing new change nothing, see simulation_law_test.go. Nor does it matter what runs as a service.
//	f. A write that is stopped stays whole, and backends with a TTL pass it.
//
// A seed fixes hosts and events, but not the order of goroutines:
//
//	go test ./agent/mirrors/mirrorset -run TestG14_SimulatedHosts -hosts.seed=N -hosts.seeds=1 -hosts.log -v

var (
	simSeed  = flag.Uint64("hosts.seed", 1, "first seed of the simulation of hosts")
	simSeeds = flag.Uint64("hosts.seeds", 1, "number of seeds")
	simLaw   = flag.Bool("hosts.law", false, "run the scenarios that are written by hand with backends, and again with noise")
	simLarge = flag.Bool("hosts.large", false, "add so many members that never run that the hosts follow each other")
	simLog   = flag.Bool("hosts.log", false, "print the logs of the simulated hosts")
)

const (
	simEvents = 9
	simPoll   = 10 * time.Second // in place of inotify
	simSettle = 40 * time.Second // after each event
)

func TestG14_SimulatedHosts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := *simSeed; seed < *simSeed+*simSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plain := simulate(t, seed, variant{})
			for _, v := range []variant{{restarts: true, noise: true}, {exchanged: true}} {
				for n, outcomes := range simulate(t, seed, v) {
					if !t.Failed() {
						wantSame(t, fmt.Sprintf("with %+v after event %d", v, n), plain[n], outcomes)
					}
				}
			}
		})
	}
}

// variant is a disturbance that must change no outcome.
type variant struct{ restarts, noise, exchanged bool }

// world is the hosts, their store, and the model.
type world struct {
	t     *testing.T
	log   *slog.Logger
	dice  *rand.Rand
	hosts []*simHost       // the last one joins later
	dead  []p2p.PeerStatus // members that never run; see largeNetwork
	store *crdtstore.Store
	thief *crdtstore.Store // another author

	network record.NetworkID // that the hosts know; zero unless a test needs it, since sortByTurn has none

	count   int               // makes values distinct
	values  map[string]string // name -> value, as the user wrote them
	had     map[string]bool   // the states of the store, see core
	void    []string          // values that must be on no disk
	logo    string            // that a rollout has brought to all hosts; empty: none is under way
	serial  int               // of the policy
	revoked bool
	rights  string              // of all members; empty: rw
	reached map[string][]string // bad file and kind of host -> hosts

	byChance bool // random delays decide which host goes first, so two runs differ
	backends backends
	extra    []crdtstore.Op // see writeWith
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// simulate runs the events of a seed, and returns the outcomes after each.
func simulate(t *testing.T, seed uint64, v variant) (trace []map[string]hostOutcome) {
	synctest.Test(t, func(t *testing.T) {
		w, disturb := newWorld(t, seed, v), rand.New(rand.NewPCG(seed, 2))
		events := []func() string{
			w.goodChange, w.badSite, w.badSite, w.badPair, w.halfRepair, w.toggleExtra, w.expiry, w.theft, w.rollOut, w.loseFile, w.join, w.reboot, w.build,
			w.repairWhileOff, w.replaceBackend, w.largeChange, w.spanningChange,
		}
		for range simEvents {
			trace = append(trace, w.step(events[w.dice.IntN(len(events))], v, disturb, false))
		}
		trace = append(trace, w.step(w.repair, v, disturb, true))
	})
	return trace
}

// step runs one event, and checks what follows. Good says that it leaves the store good.
func (w *world) step(event func() string, v variant, disturb *rand.Rand, good bool) map[string]hostOutcome {
	name := event()
	settled := time.Now().Add(simSettle)
	if v.restarts {
		name += w.restart(disturb)
	}
	time.Sleep(time.Until(settled))
	synctest.Wait()
	w.t.Logf("%+v: %s", v, name)
	w.check(good)
	if w.t.Failed() {
		w.t.Fatalf("the store has %v\n%s", w.values, strings.ReplaceAll(fmt.Sprint(w.started()), "] h", "]\nh"))
	}
	return w.outcomes()
}

// newWorld draws the hosts of a seed, and starts all but the last.
func newWorld(t *testing.T, seed uint64, v variant) *world {
	dice := rand.New(rand.NewPCG(seed, 1))
	var kinds []hostKind
	for n := range 4 + dice.IntN(2) {
		one := func(in int) bool { return dice.IntN(in) == 0 }
		kind := hostKind{template: one(4), both: one(5), swap: one(3), check: one(2), rollback: one(2), probe: one(3), service: one(2) != v.exchanged}
		kind.both, kind.second = kind.both && !kind.template, one(3)
		if n == 0 {
			kind = []hostKind{kind, {idle: true}, {push: true}, {push: true}, {viewless: true, check: true}}[dice.IntN(5)]
			kind.service = one(2) != v.exchanged
		}
		kinds = append(kinds, kind)
	}
	w := worldOf(t, seed, kinds)
	for _, h := range w.hosts { // half of the bad sites cannot even be rendered
		h.edit = `{{ if key "/app/site" | regexMatch "bad[0-9]*[13579]$" }}{{ key "/nowhere" }}{{ end }}`
	}
	w.addBackends(seed, v)
	w.dice = dice
	w.bootAllButLast()
	return w
}

// worldOf returns hosts that have not started yet, and a good store.
func worldOf(t *testing.T, seed uint64, kinds []hostKind) *world {
	time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must not lie in the future
	w := &world{t: t, log: quiet(), values: map[string]string{}, had: map[string]bool{}, reached: map[string][]string{}}
	w.backends.values, w.backends.ttl = map[string]string{}, quietTTL
	if *simLog {
		w.log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	top := t.TempDir()
	for n, kind := range kinds {
		name := fmt.Sprint("h", n)
		private := mirrortest.Key(fmt.Sprint(name, seed))
		w.hosts = append(w.hosts, &simHost{hostKind: kind, w: w, name: name, private: private, key: record.KeyOf(private), top: filepath.Join(top, name)})
	}
	for n := 0; *simLarge && n < 66; n++ {
		name := fmt.Sprint("dead", n)
		w.dead = append(w.dead, p2p.PeerStatus{Peer: record.KeyOf(mirrortest.Key(name)), Name: name, Member: true})
	}
	w.store, w.thief = w.openStore(top, "operator"), w.openStore(top, "thief")
	w.must(w.thief.SetPolicy(t.Context(), w.setPolicy()))
	w.write(map[string]string{"site": "good", "crt": "0", "key": "0", "logo": "0"})
	t.Cleanup(func() {
		for _, h := range w.started() {
			h.stop()
		}
	})
	return w
}

// addBackends registers two backends, and starts the noise of a variant.
func (w *world) addBackends(seed uint64, v variant) {
	if v.noise {
		w.backends.ttl = noisyTTL
		w.makeNoise(rand.New(rand.NewPCG(*simSeed+seed, 3)))
	}
	w.register("backendA", "good")
	w.register("backendB", "good")
}

func (w *world) bootAllButLast() {
	for _, h := range w.hosts[:len(w.hosts)-1] {
		w.boot(h)
	}
	time.Sleep(simSettle)
}

func (w *world) openStore(top, name string) *crdtstore.Store {
	s, err := crdtstore.Open(crdtstore.Options{
		Dir: filepath.Join(top, name), Network: record.NetworkID{1}, Key: mirrortest.Key(name), Admins: []record.PublicKey{record.KeyOf(mirrortest.Key("operator"))},
		Log: quiet(), InUse: w.inUse,
	})
	w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	w.t.Cleanup(func() { cancel(); <-ended; _ = s.Close() })
	return s
}

// setPolicy puts the next policy in force, and returns it.
func (w *world) setPolicy() []byte {
	w.serial++
	text := fmt.Sprintf("syncagent-policy 1\nnetwork %s\nserial %d\n", record.NetworkID{1}, w.serial)
	member := func(name string, key record.PublicKey, prefix string) {
		text += fmt.Sprintf("identity %s %s\n%[1]s peer\n%[1]s %[3]s %[4]s\n", name, key, prefix, cmp.Or(w.rights, "rw"))
	}
	member("operator", record.KeyOf(mirrortest.Key("operator")), "/")
	if !w.revoked {
		member("thief", record.KeyOf(mirrortest.Key("thief")), "/")
	}
	for _, h := range w.hosts {
		member(h.name, h.key, cmp.Or(h.scope, "/"))
	}
	for _, p := range w.dead {
		member(p.Name, p.Peer, "/")
	}
	signed := acl.Sign([]byte(text), record.NetworkID{1}, mirrortest.Key("operator"))
	w.must(w.store.SetPolicy(w.t.Context(), signed))
	return signed
}

// boot starts a host for the first time, with a foreign file in its directory.
func (w *world) boot(h *simHost) {
	w.must(os.MkdirAll(h.out(), 0o755))
	w.must(os.WriteFile(filepath.Join(h.out(), ".foreign"), nil, 0o644))
	h.start()
}

func (w *world) started() []*simHost {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(h *simHost) bool { return h.stop == nil })
}

// restart restarts one host or all, at some moment of the event.
func (w *world) restart(dice *rand.Rand) string {
	after := time.Duration(dice.Int64N(int64(6 * time.Second)))
	time.Sleep(after)
	hosts := w.started()
	if dice.IntN(4) > 0 {
		hosts = hosts[dice.IntN(len(hosts)):][:1]
	}
	for _, h := range hosts {
		if strings.Contains(h.String(), "the probe runs") {
			h.interrupted++
		}
		h.stop()
	}
	for _, h := range hosts {
		h.start()
	}
	return fmt.Sprintf(", restart of %d from %s after %s", len(hosts), hosts[0].name, after)
}

func (w *world) next(word string) string { w.count++; return fmt.Sprint(word, w.count) }

// write makes one write; an empty value is a delete.
func (w *world) write(values map[string]string) string {
	var ops []crdtstore.Op
	for _, name := range slices.Sorted(maps.Keys(values)) {
		op := mirrortest.PutOp(name, values[name])
		w.values[name] = values[name]
		if values[name] == "" {
			op = crdtstore.Op{Path: op.Path, Delete: true}
			delete(w.values, name)
		}
		ops = append(ops, op)
	}
	mirrortest.Write(w.t, w.store, append(ops, w.extra...)...)
	w.extra = nil
	w.had[core(w.state())] = true
	return fmt.Sprint("write ", values)
}

// state returns the values as simHost.state returns files.
func (w *world) state() string {
	var words []string
	for name, value := range w.values {
		words = append(words, name+"="+value)
	}
	return sorted(words)
}

// core returns a state without the files that change on top of the last good state.
func core(state string) string {
	return sorted(slices.DeleteFunc(strings.Fields(state), func(word string) bool {
		name, _, _ := strings.Cut(word, "=")
		return name == "token" || name == "stolen" || name == "logo" || strings.HasPrefix(name, "backend")
	}))
}

// check holds the properties a to d, and f. Good says that the store is good.
func (w *world) check(good bool) {
	t := w.t
	for _, h := range w.started() {
		if h.push { // the store shows what it has published
			continue
		}
		state, ran := h.state(), h.saw("ran")
		for _, seen := range slices.Concat(ran, h.saw("checked")) {
			if !w.had[core(seen)] {
				t.Errorf("a: a command of %s saw %q", h.name, seen)
			}
		}
		for _, seen := range slices.Concat(h.sawSince("ran"), h.sawSince("checked")) {
			for word := range strings.FieldsSeq(seen) {
				key := fmt.Sprint(word, " template=", h.template)
				if h.judges() && strings.Contains(word, "=bad") && !slices.Contains(w.reached[key], h.name) {
					w.reached[key] = append(w.reached[key], h.name)
				}
			}
		}
		if !w.had[core(state)] {
			t.Errorf("a: %s has %q", h.name, state)
		}
		if good && (state != w.state() || !h.idle && (len(ran) == 0 || ran[len(ran)-1] != state)) {
			t.Errorf("c: %s has %q, and ran with %q", h.name, state, ran[max(len(ran)-1, 0):])
		}
		if logo := "logo=" + cmp.Or(w.logo, w.values["logo"]); !h.both && !slices.Contains(strings.Fields(state), logo) {
			t.Errorf("c: %s lacks %s", h.name, logo)
		}
		for name, address := range w.backends.values {
			if address == "good" && !slices.Contains(strings.Fields(state), name+"=good") {
				t.Errorf("f: %s lacks %s", h.name, name)
			}
		}
		for _, value := range w.void {
			if slices.Contains(strings.Fields(state), value) {
				t.Errorf("d: %s still has %s", h.name, value)
			}
		}
		if _, err := os.Stat(filepath.Join(h.out(), ".foreign")); err != nil && !h.wiped {
			t.Errorf("d: %v", err)
		}
	}
	w.wantWritesWhole()
	for file, hosts := range w.reached {
		if len(hosts) > 1 {
			t.Errorf("b: %s reached %v", file, hosts)
		}
	}
	snap, err := w.store.Snapshot()
	w.must(err)
	defer snap.Close()
	var shown []string
	w.must(snap.List("/app", true, func(i crdtstore.Item) error {
		if !strings.HasPrefix(i.Path, "/app/many/") {
			shown = append(shown, string(i.Value))
		}
		return nil
	}))
	if sorted(shown) != w.state() {
		t.Errorf("d: the store shows %q", shown)
	}
}
