package mirrorset

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// These are the events that TestG14_SimulatedHosts draws. Each returns a description for the log.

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
	op := mirrortest.PutOp("token", w.next("secret"))
	op.Expires = time.Now().Add(simSettle + simSettle/2)
	mirrortest.Write(w.t, w.store, op)
	time.Sleep(simSettle)
	w.void = append(w.void, string(op.Value))
	return "a token that expires, then " + w.maybeBad()
}

// theft has another author put a file, who is revoked after the next write.
func (w *world) theft() string {
	if w.revoked {
		return w.expiry()
	}
	op := mirrortest.PutOp("stolen", w.next("secret"))
	w.putAsThief(op)
	time.Sleep(simSettle)
	name := w.maybeBad()
	time.Sleep(simSettle)
	w.revoked, w.void = true, append(w.void, string(op.Value))
	w.setPolicy()
	return "a stolen key, " + name + ", then the revocation"
}

func (w *world) putAsThief(op crdtstore.Op) {
	ctx := w.t.Context()
	mirrortest.Write(w.t, w.thief, op)
	thief, operator := record.KeyOf(mirrortest.Key("thief")), record.KeyOf(mirrortest.Key("operator"))
	w.must(w.thief.Missing(ctx, w.store.Vector(thief), operator, func(p record.Parcel) error {
		_, err := w.store.Ingest(ctx, thief, []record.Parcel{p})
		return err
	}))
}

func (w *world) maybeBad() string {
	if w.dice.IntN(3) == 0 {
		return w.toggleExtra()
	}
	return w.badSite()
}

// rollOut brings a new logo to all hosts, or ends that rollout in one of both ways.
func (w *world) rollOut() string {
	if w.logo != "" {
		return w.endRollout(w.dice.IntN(2) == 0)
	}
	return w.beginRollout(w.next(""))
}

func (w *world) beginRollout(logo string) string {
	toJSON := func(path string, v any) crdtstore.Op {
		text, err := json.Marshal(v)
		w.must(err)
		return crdtstore.Op{Path: path, Value: text}
	}
	staged := rollout.FilePath("/app", "logo")
	snap, err := w.store.Snapshot()
	w.must(err)
	defer snap.Close()
	shown, _, err := snap.Shown("/app/logo")
	w.must(err)
	var reached rollout.Reached
	for _, h := range w.hosts {
		reached.Hosts = append(reached.Hosts, h.key.String())
	}
	w.logo = logo
	mirrortest.Write(w.t, w.store, crdtstore.Op{Path: staged, Value: mirrortest.PutOp("logo", w.logo).Value},
		toJSON(rollout.PlanPath("/app"), rollout.Plan{Changes: []rollout.Replacement{{Path: "logo", Replaces: shown.String()}}}),
		toJSON(rollout.ReachedPath("/app"), reached), toJSON(rollout.DriverPath("/app"), rollout.Driver{State: rollout.Running}))
	return "a rollout begins"
}

// endRollout ends the rollout, in one write with other ops.
func (w *world) endRollout(done bool, others ...crdtstore.Op) string {
	name, ops := "the rollout is taken back", []crdtstore.Op{
		{Path: rollout.PlanPath("/app"), Delete: true}, {Path: rollout.ReachedPath("/app"), Delete: true}, {Path: rollout.FilePath("/app", "logo"), Delete: true},
	}
	if done {
		name, ops, w.values["logo"] = "the rollout is done", append(ops, mirrortest.PutOp("logo", w.logo)), w.logo
	}
	w.logo = ""
	mirrortest.Write(w.t, w.store, append(ops, others...)...)
	return name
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
