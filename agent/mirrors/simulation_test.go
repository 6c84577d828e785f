package mirrors

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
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
	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
)

// The simulation runs unequal hosts in virtual time: real mirrors, templates, journals, commands, gates, services and views of
// rollouts, on one real store. It leaves out replication, HTTP and inotify. The model knows only what the user wrote, and requires:
//
//	a. Every state that a command sees is one that the store had, apart from what expires, is revoked, or is rolled out.
//	b. A bad file reaches one host at most whose commands can refuse it; templates and mirrors have a first host each.
//	c. When the store is good and quiet, all hosts reach it without a confirmation, and their last run saw it.
//	d. What expired or was revoked leaves every disk. A foreign file is never published, and never lost.
//	e. The files after each event are the same with restarts at any point, and with agent and service exchanged.
//
// A seed fixes hosts and events, but not the order of goroutines:
//
//	go test ./agent/mirrors -run TestG14_SimulatedHosts -hosts.seed=N -hosts.seeds=1 -hosts.log -v

var (
	simSeed  = flag.Uint64("hosts.seed", 1, "first seed of the simulation of hosts")
	simSeeds = flag.Uint64("hosts.seeds", 1, "number of seeds")
	simLog   = flag.Bool("hosts.log", false, "print the logs of the simulated hosts")
)

const (
	simEvents = 9
	simPoll   = 10 * time.Second // in place of inotify
	simSettle = 40 * time.Second // after each event
)

func TestG14_SimulatedHosts(t *testing.T) {
	t.Parallel()
	for seed := *simSeed; seed < *simSeed+*simSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plain := simulate(t, seed, variant{})
			for _, v := range []variant{{restarts: true}, {exchanged: true}} {
				for n, files := range simulate(t, seed, v) {
					if !t.Failed() && files != plain[n] {
						t.Errorf("e: with %+v\n%s\nwithout\n%s", v, files, plain[n])
					}
				}
			}
		})
	}
}

// variant is a disturbance that must change no outcome.
type variant struct{ restarts, exchanged bool }

// world is the hosts, their store, and the model.
type world struct {
	t     *testing.T
	log   *slog.Logger
	dice  *rand.Rand
	hosts []*simHost // the last one joins later
	store *crdtstore.Store
	thief *crdtstore.Store // another author

	count   int               // makes values distinct
	values  map[string]string // name -> value, as the user wrote them
	had     map[string]bool   // the states of the store, see core
	void    []string          // values that must be on no disk
	logo    string            // that a rollout has brought to all hosts; empty: none is under way
	serial  int               // of the policy
	revoked bool
	reached map[string][]string // bad file and kind of host -> hosts
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// simulate runs the events of a seed, and returns the files of all hosts after each.
func simulate(t *testing.T, seed uint64, v variant) (trace []string) {
	bubble.Test(t, func(t *testing.T) {
		w, disturb := newWorld(t, seed, v), rand.New(rand.NewPCG(seed, 2))
		events := []func() string{w.goodChange, w.badSite, w.badSite, w.badPair, w.halfRepair, w.toggleExtra, w.expiry, w.theft, w.rollOut, w.loseFile, w.join, w.reboot, w.build, w.repairWhileOff}
		for n := range simEvents + 1 {
			event := events[w.dice.IntN(len(events))]
			if n == simEvents {
				event = w.repair
			}
			name := event()
			if v.restarts {
				name += w.restart(disturb)
			}
			time.Sleep(simSettle)
			synctest.Wait()
			t.Logf("%+v: %s", v, name)
			w.check(n == simEvents)
			files := ""
			for _, h := range w.started() {
				files += fmt.Sprintf("after event %d %s has %s\n", n, h.name, h.state())
			}
			trace = append(trace, files)
			if t.Failed() {
				t.Fatalf("the store has %v\n%s", w.values, strings.ReplaceAll(fmt.Sprint(w.started()), "] h", "]\nh"))
			}
		}
	})
	return trace
}

func simKey(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// newWorld draws the hosts of a seed, and starts all but the last.
func newWorld(t *testing.T, seed uint64, v variant) *world {
	dice := rand.New(rand.NewPCG(seed, 1))
	var kinds []hostKind
	for n := range 4 + dice.IntN(2) {
		one := func(in int) bool { return dice.IntN(in) == 0 }
		kind := hostKind{template: one(4), both: one(5), swap: one(3), check: one(2), rollback: one(2), probe: one(3), service: one(2) != v.exchanged}
		kind.both = kind.both && !kind.template
		if n == 0 {
			kind = []hostKind{kind, {idle: true}, {push: true}, {push: true}, {blind: true}}[dice.IntN(5)]
			kind.service = one(2) != v.exchanged
		}
		kinds = append(kinds, kind)
	}
	w := worldOf(t, seed, kinds)
	w.dice = dice
	w.bootAllButLast()
	return w
}

// worldOf returns hosts that have not started yet, and a good store.
func worldOf(t *testing.T, seed uint64, kinds []hostKind) *world {
	time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must not lie in the future
	w := &world{t: t, log: quiet(), values: map[string]string{}, had: map[string]bool{}, reached: map[string][]string{}}
	if *simLog {
		w.log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	top := t.TempDir()
	for n, kind := range kinds {
		name := fmt.Sprint("h", n)
		w.hosts = append(w.hosts, &simHost{hostKind: kind, w: w, name: name, key: record.KeyOf(simKey(fmt.Sprint(name, seed))), top: filepath.Join(top, name)})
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

func (w *world) bootAllButLast() {
	for _, h := range w.hosts[:len(w.hosts)-1] {
		w.boot(h)
	}
	time.Sleep(simSettle)
}

func (w *world) openStore(top, name string) *crdtstore.Store {
	s, err := crdtstore.Open(crdtstore.Options{
		Dir: filepath.Join(top, name), Network: record.NetworkID{1}, Key: simKey(name), Admins: []record.PublicKey{record.KeyOf(simKey("operator"))},
		Log: quiet(),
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
	member := func(name string, key record.PublicKey) {
		text += fmt.Sprintf("identity %s %s\n%[1]s peer\n%[1]s / rw\n", name, key)
	}
	member("operator", record.KeyOf(simKey("operator")))
	if !w.revoked {
		member("thief", record.KeyOf(simKey("thief")))
	}
	for _, h := range w.hosts {
		member(h.name, h.key)
	}
	signed := acl.Sign([]byte(text), record.NetworkID{1}, simKey("operator"))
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
		h.stop()
	}
	for _, h := range hosts {
		h.start()
	}
	return fmt.Sprintf(", restart of %d from %s after %s", len(hosts), hosts[0].name, after)
}

func (w *world) next(word string) string { w.count++; return fmt.Sprint(word, w.count) }

func putOp(name, value string) crdtstore.Op {
	return crdtstore.Op{Path: "/app/" + name, Value: []byte(name + "=" + value)}
}

// write makes one write; an empty value is a delete.
func (w *world) write(values map[string]string) string {
	var ops []crdtstore.Op
	for _, name := range slices.Sorted(maps.Keys(values)) {
		op := putOp(name, values[name])
		w.values[name] = values[name]
		if values[name] == "" {
			op = crdtstore.Op{Path: op.Path, Delete: true}
			delete(w.values, name)
		}
		ops = append(ops, op)
	}
	write(w.t, w.store, ops...)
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
		return name == "token" || name == "stolen" || name == "logo"
	}))
}

func (w *world) goodChange() string {
	pair := w.next("")
	return w.write(map[string]string{"site": w.next("good"), "crt": pair, "key": pair})
}

func (w *world) badSite() string { return w.write(map[string]string{"site": w.next("bad")}) }

func (w *world) badPair() string {
	return w.write(map[string]string{"crt": w.next(""), "key": w.next("wrong")})
}

func (w *world) halfRepair() string { return w.write(map[string]string{"key": w.values["crt"]}) }

func (w *world) toggleExtra() string {
	if w.values["extra"] != "" {
		return w.write(map[string]string{"extra": ""})
	}
	return w.write(map[string]string{"extra": w.next("")})
}

// repairWhileOff repairs a pair by a write that only adds to the stopped change, while the hosts that have tried that are off.
func (w *world) repairWhileOff() string {
	w.repair()
	time.Sleep(simSettle)
	crt := w.next("")
	w.write(map[string]string{"crt": crt})
	time.Sleep(simSettle)
	off := slices.DeleteFunc(w.started(), func(h *simHost) bool {
		saw := slices.Concat(h.saw("ran"), h.saw("checked"))
		return !h.judges() || !slices.ContainsFunc(saw, func(state string) bool { return slices.Contains(strings.Fields(state), "crt="+crt) })
	})
	name := "a key is added without"
	for _, h := range off {
		h.switchOff()
		name += " " + h.name
	}
	w.halfRepair()
	time.Sleep(simSettle)
	w.check(true)
	for _, h := range off {
		h.start()
	}
	return name
}

// build has the publisher edit its file, which may be bad.
func (w *world) build() string {
	return w.publish(w.next([]string{"good", "bad"}[w.dice.IntN(2)]))
}

func (w *world) publish(value string) string {
	if !w.hosts[0].push {
		return w.write(map[string]string{"built": value})
	}
	w.must(os.WriteFile(filepath.Join(w.hosts[0].out(), "built"), []byte("built="+value), 0o644))
	w.values["built"] = value
	w.had[core(w.state())] = true
	return "the publisher builds " + value
}

// repair makes the store good, and touches only what is bad.
func (w *world) repair() string {
	if strings.HasPrefix(w.values["built"], "bad") {
		w.publish(w.next("good"))
		time.Sleep(simSettle)
	}
	values := map[string]string{"key": w.values["crt"]}
	if strings.HasPrefix(w.values["site"], "bad") {
		values["site"] = w.next("good")
	}
	if w.logo != "" {
		w.rollOut()
		time.Sleep(simSettle)
	}
	return w.write(values)
}

// expiry puts a token that expires after the next write, which may be bad.
func (w *world) expiry() string {
	op := putOp("token", w.next("secret"))
	op.Expires = time.Now().Add(simSettle + simSettle/2)
	write(w.t, w.store, op)
	time.Sleep(simSettle)
	w.void = append(w.void, string(op.Value))
	return "a token that expires, then " + w.maybeBad()
}

// theft has another author put a file, who is revoked after the next write.
func (w *world) theft() string {
	if w.revoked {
		return w.expiry()
	}
	ctx, op := w.t.Context(), putOp("stolen", w.next("secret"))
	write(w.t, w.thief, op)
	thief, operator := record.KeyOf(simKey("thief")), record.KeyOf(simKey("operator"))
	w.must(w.thief.Missing(ctx, w.store.Vector(thief), operator, func(p record.Parcel) error {
		_, err := w.store.Ingest(ctx, thief, []record.Parcel{p})
		return err
	}))
	time.Sleep(simSettle)
	name := w.maybeBad()
	time.Sleep(simSettle)
	w.revoked, w.void = true, append(w.void, string(op.Value))
	w.setPolicy()
	return "a stolen key, " + name + ", then the revocation"
}

func (w *world) maybeBad() string {
	if w.dice.IntN(3) == 0 {
		return w.toggleExtra()
	}
	return w.badSite()
}

// rollOut brings a new logo to all hosts, or ends that rollout in one of both ways.
func (w *world) rollOut() string {
	toJSON := func(path string, v any) crdtstore.Op {
		text, err := json.Marshal(v)
		w.must(err)
		return crdtstore.Op{Path: path, Value: text}
	}
	staged := rollout.FilePath("/app", "logo")
	if w.logo != "" {
		name, ops := "the rollout is taken back", []crdtstore.Op{
			{Path: rollout.PlanPath("/app"), Delete: true}, {Path: rollout.ReachedPath("/app"), Delete: true}, {Path: staged, Delete: true},
		}
		if w.dice.IntN(2) == 0 {
			name, ops, w.values["logo"] = "the rollout is done", append(ops, putOp("logo", w.logo)), w.logo
		}
		w.logo = ""
		write(w.t, w.store, ops...)
		return name
	}
	snap, err := w.store.Snapshot()
	w.must(err)
	defer snap.Close()
	shown, _, err := snap.Shown("/app/logo")
	w.must(err)
	var reached rollout.Reached
	for _, h := range w.hosts {
		reached.Hosts = append(reached.Hosts, h.key.String())
	}
	w.logo = w.next("")
	write(w.t, w.store, crdtstore.Op{Path: staged, Value: putOp("logo", w.logo).Value},
		toJSON(rollout.PlanPath("/app"), rollout.Plan{Changes: []rollout.Replacement{{Path: "logo", Replaces: shown.String()}}}),
		toJSON(rollout.ReachedPath("/app"), reached), toJSON(rollout.DriverPath("/app"), rollout.Driver{State: rollout.Running}))
	return "a rollout begins"
}

// loseFile removes a file on one host.
func (w *world) loseFile() string {
	hosts := w.started()
	h := hosts[w.dice.IntN(len(hosts))]
	if h.both || h.push { // that would be an edit
		return "nothing"
	}
	file := filepath.Join(h.out(), "site")
	if h.template {
		file = filepath.Join(h.out(), "all")
	}
	file, err := filepath.EvalSymlinks(file)
	if err != nil {
		return "nothing"
	}
	before := h.state()
	w.must(os.Remove(file))
	time.Sleep(2 * simPoll)
	if h.state() != before {
		w.t.Errorf("%s had %q before it lost a file", h.name, before)
	}
	return h.name + " loses a file"
}

// reboot restarts all hosts. Some have their directory in memory.
func (w *world) reboot() string {
	name := "a reboot, which wipes"
	for _, h := range w.started() {
		h.stop()
		if w.dice.IntN(3) > 0 && !h.both && !h.push {
			w.must(os.RemoveAll(h.out()))
			h.wiped, name = true, name+" "+h.name
		}
	}
	for _, h := range w.started() {
		h.start()
	}
	return name
}

// join starts the last host, if another one of its kind can tell it what to run.
func (w *world) join() string {
	h := w.hosts[len(w.hosts)-1]
	if h.stop != nil || !slices.ContainsFunc(w.started(), func(o *simHost) bool { return o.judges() && o.template == h.template }) {
		return w.loseFile()
	}
	w.boot(h)
	time.Sleep(simSettle)
	if seen := fmt.Sprint(h.saw("checked"), h.saw("ran")); strings.Contains(seen, "bad") || strings.Contains(seen, "wrong") || h.state() == "" {
		w.t.Errorf("b: the new host saw %s", seen)
	}
	return h.name + " joins"
}

// check holds the properties a to d. Good says that the store is good.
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
		for _, value := range w.void {
			if slices.Contains(strings.Fields(state), value) {
				t.Errorf("d: %s still has %s", h.name, value)
			}
		}
		if _, err := os.Stat(filepath.Join(h.out(), ".foreign")); err != nil && !h.wiped {
			t.Errorf("d: %v", err)
		}
	}
	for file, hosts := range w.reached {
		if len(hosts) > 1 {
			t.Errorf("b: %s reached %v", file, hosts)
		}
	}
	snap, err := w.store.Snapshot()
	w.must(err)
	defer snap.Close()
	var shown []string
	w.must(snap.List("/app", true, func(i crdtstore.Item) error { shown = append(shown, string(i.Value)); return nil }))
	if sorted(shown) != w.state() {
		t.Errorf("d: the store shows %q", shown)
	}
}
