package lives

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// deploy is one change of the store, and how it went.
type deploy struct {
	change stock
	way    string // the command
	prefix string // of an import or a rollout
	steps  string // of a rollout
	waits  bool   // the command returns when the applications have the change

	before       stock // the values
	began, ended time.Duration
	interrupted  bool              // by the exit code of one of its commands
	cancelled    bool              // the operator has pressed Ctrl-C during its last command
	result       result            // of its last command
	stepped      []string          // the hosts that the commands of a rollout have listed in their steps
	stored       bool              // the store has the change afterwards
	files        map[*app]fileTree // at the moment at which that command returned
	runs         []appRun          // until then
}

func (d *deploy) isRollout() bool { return d.way == "rollout" }

// beginsWithOne reports whether a deploy is a rollout whose first step is one host by number.
func (d *deploy) beginsWithOne() bool { return strings.HasPrefix(d.steps, "1,") }

// after returns the values with the change.
func (d *deploy) after() stock { return d.before.with(d.change) }

// names reports whether the last line of a rollout names a host, on which it has then not seen its change.
func (d *deploy) names(n *node) bool {
	return d.isRollout() && d.stored && strings.Contains(lastLine(d.result), n.name)
}

// leavesOut reports whether a host was in no step of a rollout that was interrupted before it could name such hosts.
func (d *deploy) leavesOut(n *node) bool {
	return d.cancelled && strings.Contains(lastLine(d.result), "any host outside the steps") && !slices.Contains(d.stepped, n.name)
}

// reachesBySteps reports whether a host gets a deploy by the steps of a rollout, and not as an ordinary write.
func (d *deploy) reachesBySteps(n *node) bool {
	return d.isRollout() && n.mayRead(d.prefix) && !d.names(n) && !d.leavesOut(n)
}

// perform types the commands of a deploy, and has their outcome judged.
func (h *history) perform(d *deploy) {
	for _, w := range d.change {
		if w != nil {
			w.deploy = d
		}
	}
	if (d.way == "import" || d.isRollout()) && slices.ContainsFunc(d.change.paths(), h.needsMode) {
		d.way, d.steps = "batch", "" // it can name the mode of a single path
	}
	h.deploys = append(h.deploys, d)
	h.seen.add("deploy", d.way)
	args := h.arguments(d)
	h.book.note("deploy %v", d.change)
	d.before, d.began = h.stock, h.book.now()
	limit := forever
	if d.waits && h.luck.percent(12) {
		limit = time.Duration(2+h.luck.IntN(30)) * tick
	}
	h.attend(d, limit, args...)
	if d.interrupted && d.isRollout() {
		h.pass(oneOf(h.luck, time.Second, 15*time.Second), nil)
		verb := oneOf(h.luck, "continue", "continue", "stop")
		h.seen.add("event", "rollout "+verb)
		d.waits = verb == "continue"
		h.attend(d, forever, "rollout", verb, d.prefix)
	}
	h.requireTruth(d)
	if d.stored {
		h.stock = h.stock.with(d.change)
	}
}

// attend runs a command of a deploy while the troubles take their course, and interrupts it after a time.
func (h *history) attend(d *deploy, limit time.Duration, args ...string) {
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	h.book.note("%s$ syncagent %s", h.driver.name, strings.Join(args, " "))
	done, apps := make(chan struct{}), h.apps()
	go func() {
		defer close(done)
		d.result = h.driver.tryUntil(ctx, append(args, h.driver.socket())...)
		d.ended, d.files, d.runs = h.book.now(), filesOf(apps), h.book.all()
		d.cancelled = ctx.Err() != nil
		h.book.note("%sexit code %d", d.result.stderr, d.result.code)
	}()
	h.pass(min(limit, 20*time.Minute), done)
	interrupt()
	<-done
	d.stepped = append(d.stepped, strings.Fields(stepsOf(d.result))...)
	if d.result.code == cli.ExitInterrupted {
		d.interrupted = true
		h.seen.add("event", "a command is interrupted")
		if limit == forever {
			h.breach("progress", "the command does not end")
		}
	}
}

func filesOf(apps []*app) map[*app]fileTree {
	all := map[*app]fileTree{}
	for _, a := range apps {
		all[a] = a.files()
	}
	return all
}

// arguments returns the command of a deploy.
func (h *history) arguments(d *deploy) (args []string) {
	timeout := "2m"
	if slices.ContainsFunc(h.agenda, func(t *trouble) bool { return !t.kind.isMild() }) || len(h.stock.with(d.change).bad()) > 0 {
		timeout = "30s" // it may fail, and waiting costs CPU time
	}
	first := d.change.paths()[0]
	switch d.way {
	case "put --ttl":
		const ttl = 20 * time.Second
		d.change[first].expires = h.book.now() + ttl
		args = []string{"put", first, d.change[first].value(), "--ttl", ttl.String()}
	case "put":
		args = []string{"put", first, d.change[first].value()}
	case "rm":
		args = []string{"rm", first}
	case "batch":
		args = []string{"batch", h.batchFile(d.change)}
	case "import":
		args = slices.Concat([]string{"import"}, h.release(d), []string{d.prefix, "-y"})
	case "rollout":
		return slices.Concat([]string{"rollout", "start", d.prefix, "--steps", d.steps, "--hold", "2s", "--step-timeout", timeout, "--from"}, h.release(d))
	}
	if args[0] == "put" && h.needsMode(first) {
		args = append(args, "--mode", "default")
	}
	if d.waits {
		args = append(args, "--wait", "all", "--for", "triggered", "--timeout", timeout)
	}
	return args
}

// needsMode reports whether the operator was told that the next put of a path has to name its mode.
func (h *history) needsMode(p string) bool { return h.stock[p] == nil && slices.Contains(h.erased, p) }

func (h *history) batchFile(change stock) string {
	var lines []string
	for _, p := range change.paths() {
		op := map[string]string{"op": "delete", "path": p}
		if change[p] != nil {
			op["op"], op["value"] = "put", change[p].value()
		}
		if change[p] != nil && h.needsMode(p) {
			op["mode"] = "default"
		}
		line, err := json.Marshal(op)
		must(h.t, err)
		lines = append(lines, string(line))
	}
	return h.newFile("batch", strings.Join(lines, "\n"))
}

// release returns a directory with the files of a deploy. If it removes some, the directory has all others, and --delete follows it.
func (h *history) release(d *deploy) (args []string) {
	dir, files := filepath.Join(h.dir, fmt.Sprint("release", len(h.deploys))), d.change
	args = []string{dir}
	if slices.Contains(slices.Collect(maps.Values(d.change)), nil) {
		for p, w := range h.stock {
			if w.expires > 0 && isBelow(p, d.prefix) {
				d.change[p] = nil
			}
		}
		files, args = h.stock.with(d.change), append(args, "--delete")
	}
	must(h.t, os.Mkdir(dir, 0o755))
	for _, p := range those(files.paths(), func(p string) bool { return isBelow(p, d.prefix) }) {
		file := filepath.Join(dir, strings.TrimPrefix(p, d.prefix))
		must(h.t, os.MkdirAll(filepath.Dir(file), 0o755))
		must(h.t, os.WriteFile(file, []byte(files[p].value()), 0o644))
	}
	return args
}
