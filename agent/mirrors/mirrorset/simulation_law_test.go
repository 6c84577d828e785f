package mirrorset

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/sys/pause"
	"syncagent/internal/test/testkit"
)

// The law: events that bring nothing new change nothing. A scenario runs twice. In the second run the backends renew a short TTL, the
// store is compacted, paths outside the prefix are written, foreign files are edited, and hosts restart, all at random moments. The files,
// the number of runs of each command and the verdicts must be the same.

const (
	quietTTL = 1000 * time.Hour
	noisyTTL = 30 * time.Second
)

// backends are the values with a TTL that stay until the scenario removes them.
type backends struct {
	mu     sync.Mutex
	values map[string]string // by name
	ttl    time.Duration
}

// register puts a backend, or without an address deletes it.
func (w *world) register(name, address string) {
	w.backends.mu.Lock()
	defer w.backends.mu.Unlock()
	op := mirrortest.PutOp(name, address)
	op.Expires, w.backends.values[name], w.values[name] = time.Now().Add(w.backends.ttl), address, address
	if address == "" {
		op = crdtstore.Op{Path: op.Path, Delete: true}
		delete(w.backends.values, name)
		delete(w.values, name)
	}
	mirrortest.Write(w.t, w.store, op)
}

// renew renews all backends, each by a write of its own.
func (w *world) renew(ctx context.Context) error {
	w.backends.mu.Lock()
	defer w.backends.mu.Unlock()
	for name, address := range w.backends.values {
		op := mirrortest.PutOp(name, address)
		op.Expires = time.Now().Add(w.backends.ttl)
		if _, err := w.store.Write(ctx, []crdtstore.Op{op}); err != nil {
			return err
		}
	}
	return nil
}

// makeNoise inserts events that bring nothing new, until the test ends.
func (w *world) makeNoise(dice *rand.Rand) {
	ctx, hosts := w.t.Context(), slices.Clone(w.hosts)
	others := []func() error{
		func() error {
			_, err := w.store.Write(ctx, []crdtstore.Op{{Path: "/elsewhere", Value: fmt.Append(nil, dice.Int())}})
			return err
		},
		func() error {
			if f, err := os.OpenFile(filepath.Join(hosts[dice.IntN(len(hosts))].out(), ".foreign"), os.O_WRONLY|os.O_APPEND, 0); err == nil {
				_, _ = f.WriteString("x")
				return f.Close()
			}
			return nil // the host has not started yet, or was wiped
		},
	}
	var noise sync.WaitGroup
	w.t.Cleanup(noise.Wait)
	noise.Go(func() {
		for n := 1; pause.For(ctx, time.Duration(dice.Int64N(int64(noisyTTL/4)))); n++ {
			err := w.renew(ctx)
			if err == nil {
				err = others[dice.IntN(len(others))]()
			}
			if err == nil && n%20 == 0 {
				_, _ = w.store.Compact(ctx) // it may keep its chains
			}
			if err != nil && ctx.Err() == nil {
				w.t.Error("noise:", err)
			}
		}
	})
}

// hostOutcome is what a scenario has led to on one host.
type hostOutcome struct {
	files, verdicts string
	runs            map[string][]string // what the commands saw, by log
	interrupted     int                 // restarts in the middle of a trial
}

// outcomes returns those of the hosts that run, by name.
func (w *world) outcomes() map[string]hostOutcome {
	all := map[string]hostOutcome{}
	for _, h := range w.started() {
		o := hostOutcome{files: h.state(), verdicts: h.verdicts(), runs: map[string][]string{}, interrupted: h.interrupted}
		for _, log := range []string{"ran", "ran-keys"} { // a command that fails is repeated as time passes
			o.runs[log] = slices.CompactFunc(h.saw(log), func(a, b string) bool { return a == b && fails(a) })
		}
		// The canary may or may not take the key of a site that it stops. wantWritesWhole requires that at most one host has it.
		o.runs["ran-keys"] = slices.DeleteFunc(o.runs["ran-keys"], func(key string) bool { return strings.Contains(key, "stopped") })
		if !strings.Contains(w.values["site"], "bad") {
			o.files += " " + h.keys()
		}
		o.runs["checked"] = slices.DeleteFunc(h.saw("checked"), fails)
		if h.ill() { // it tries its change again and again, after random delays
			o.runs = nil
		}
		all[h.name] = o
	}
	return all
}

// fails reports whether simCommand refuses a state.
func fails(state string) bool {
	values := map[string]string{}
	for word := range strings.FieldsSeq(state) {
		name, value, _ := strings.Cut(word, "=")
		values[name] = value
	}
	return strings.Contains(state, "bad") || values["crt"] != values["key"]
}

// verdicts returns what --wait would learn from the host about the values that the store shows.
func (h *simHost) verdicts() (text string) {
	time.Sleep(time.Nanosecond) // the question must be later than the last answers of services, or they are not asked again
	snap, err := h.w.store.Snapshot()
	h.w.must(err)
	defer snap.Close()
	for _, name := range slices.Sorted(maps.Keys(h.w.values)) {
		v, _, err := snap.Shown("/app/" + name)
		h.w.must(err)
		p, _ := h.follow(h.w.t.Context(), h.key, []progress.PathVersion{{Path: "/app/" + name, Version: v}}, progress.StageTriggered)
		text += fmt.Sprintf("%s:%d,%t ", name, p.Of[0].Stage, !p.Fault.IsZero())
	}
	return text
}

// wantSame holds the law for one point of a scenario.
func wantSame(t *testing.T, when string, quiet, noisy map[string]hostOutcome) {
	t.Helper()
	for name, want := range quiet {
		got := noisy[name]
		if got.files != want.files || got.verdicts != want.verdicts {
			t.Errorf("e: %s, %s has\n%s | %s\ninstead of\n%s | %s", when, name, got.files, got.verdicts, want.files, want.verdicts)
		}
		for log, runs := range want.runs {
			if more := len(got.runs[log]) - len(runs); more < 0 || more > got.interrupted {
				t.Errorf("e: %s, the log %s of %s has\n%s\ninstead of\n%s", when, log, name, strings.Join(got.runs[log], "\n"), strings.Join(runs, "\n"))
			}
		}
	}
}

// replaceBackend has one backend take the place of another.
func (w *world) replaceBackend() string {
	old, next := slices.Min(slices.Collect(maps.Keys(w.backends.values))), w.next("backend")
	w.register(next, "good")
	time.Sleep(simSettle)
	w.register(old, "")
	return next + " replaces " + old
}

// writeWith is write with further operations, of which the model knows nothing.
func (w *world) writeWith(values map[string]string, ops ...crdtstore.Op) string {
	w.extra = ops
	return w.write(values)
}

// largeChange writes more paths than a question between hosts can name. The site, which may be bad, is the oldest of them.
func (w *world) largeChange() string { return w.largeChangeOf([]string{"good", "bad"}[w.dice.IntN(2)]) }

func (w *world) largeChangeOf(site string) string {
	var ops []crdtstore.Op
	for n := range 260 {
		ops = append(ops, crdtstore.Op{Path: fmt.Sprint("/app/many/", n), Value: []byte(w.next(""))})
	}
	return "a large " + w.writeWith(map[string]string{"site": w.next(site)}, ops...)
}

// spanningChange makes one write for both mirrors of a host. The site may be bad.
func (w *world) spanningChange() string {
	return w.spanningChangeOf([]string{"good", "bad"}[w.dice.IntN(2)])
}

func (w *world) spanningChangeOf(site string) string {
	site = w.next(site)
	return "a spanning " + w.writeWith(map[string]string{"site": site}, crdtstore.Op{Path: "/keys/for", Value: []byte("for=" + strings.Replace(site, "bad", "stopped", 1))})
}

// keys returns the file of the second mirror.
func (h *simHost) keys() string {
	text, _ := os.ReadFile(filepath.Join(h.top, "keys", "for"))
	return string(text)
}

// wantWritesWhole requires that only the first host has the key of a site that is stopped.
func (w *world) wantWritesWhole() {
	w.t.Helper()
	key := "for=" + strings.Replace(w.values["site"], "bad", "stopped", 1)
	have := slices.DeleteFunc(w.started(), func(h *simHost) bool { return h.keys() != key })
	if strings.Contains(key, "stopped") && len(have) > 1 {
		w.t.Errorf("f: %d hosts have %s", len(have), key)
	}
}

// The seeds of TestG14_SimulatedHosts draw their events. This scenario has all that the law was made for.
func TestG14_EventsThatBringNothingNewChangeNothing(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, kinds := range map[string][]hostKind{
		"mirrors":   {{rollback: true, second: true}, {rollback: true, second: true, service: true}, {rollback: true, second: true, both: true}},
		"templates": {{template: true, check: true, probe: true, service: true}, {template: true, check: true, probe: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := func(v variant) (trace []map[string]hostOutcome) {
				synctest.Test(t, func(t *testing.T) {
					w, dice := worldOf(t, 0, kinds), rand.New(rand.NewPCG(*simSeed, 2))
					w.addBackends(0, v)
					for _, h := range w.hosts {
						w.boot(h)
					}
					time.Sleep(simSettle)
					for _, event := range []func() string{
						func() string { return w.spanningChangeOf("bad") }, w.replaceBackend, func() string { return w.largeChangeOf("good") },
					} {
						trace = append(trace, w.step(event, v, dice, false))
					}
					w.check(true)
				})
				return trace
			}
			quiet := run(variant{})
			for n, noisy := range run(variant{restarts: true, noise: true}) {
				wantSame(t, fmt.Sprint("after event ", n), quiet[n], noisy)
			}
		})
	}
}
