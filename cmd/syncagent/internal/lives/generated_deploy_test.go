package lives

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/sync/trigger"
)

// deploy is one change of the store, and how it went.
type deploy struct {
	change stock
	way    string // the command
	prefix string // of an import or a rollout
	steps  string // of a rollout
	waits  bool   // the command returns when the applications have the change

	hold     time.Duration // of a rollout
	probe    *outsideProbe // of a rollout; nil: it has none
	patience time.Duration // after which the operator presses Ctrl-C; 0: never

	before       stock   // the values
	fromRest     bool    // the fleet was at rest when it began
	unwell       []*node // the hosts that were failing then, or lacked an earlier change
	began, ended time.Duration
	interrupted  bool              // by the exit code of one of its commands
	cancelled    bool              // the operator has pressed Ctrl-C during its last command
	result       result            // of its last command
	moves        []move            // that the commands of a rollout have printed
	stored       bool              // the store has the change afterwards
	files        map[*app]fileTree // at the moment at which that command returned
	runs         []appRun          // until then
}

func (d *deploy) isRollout() bool { return d.way == "rollout" }

// move is a step of a rollout, or a canary that it adds before one.
type move struct {
	step  string // as it was typed; empty for a canary
	hosts []string
}

var moveLine = regexp.MustCompile(`(?m)^syncagent: (?:step \d+ of \d+ \((.*)\)|before step \d+): (.*)$`)

func movesOf(r result) (moves []move) {
	for _, match := range moveLine.FindAllStringSubmatch(r.stderr, -1) {
		m := move{step: match[1]}
		if match[2] != "no more hosts" {
			m.hosts = strings.Split(match[2], ", ")
		}
		moves = append(moves, m)
	}
	return moves
}

// moveOf returns the index of the move that has reached a host; len(d.moves) if none has.
func (d *deploy) moveOf(n *node) int {
	i := slices.IndexFunc(d.moves, func(m move) bool { return slices.Contains(m.hosts, n.name) })
	if i < 0 {
		return len(d.moves)
	}
	return i
}

func (d *deploy) hasStepped(n *node) bool { return d.moveOf(n) < len(d.moves) }

// beginsWithOne reports whether a deploy is a rollout whose first step is one host, by number or by name.
func (d *deploy) beginsWithOne() bool {
	first, _, more := strings.Cut(d.steps, ",")
	return more && (first == "1" || (isName(first) && !strings.HasSuffix(first, "*")))
}

func isName(step string) bool { return step != "all" && step[0] >= 'a' }

// delay returns by how much the words of the deploy make commands slower.
func (d *deploy) delay() (sum time.Duration) {
	for _, w := range d.change {
		if w != nil {
			sum += w.delay
		}
	}
	return sum
}

// concerns reports whether a deploy changes a path that an application uses.
func (d *deploy) concerns(a *app) bool { return slices.ContainsFunc(d.change.paths(), a.uses) }

// hasDependentParts reports whether a word of the deploy needs another one.
func (d *deploy) hasDependentParts() bool {
	return slices.ContainsFunc(d.change.paths(), func(p string) bool { return d.change[p] != nil && d.change[p].needs != nil })
}

// after returns the values with the change.
func (d *deploy) after() stock { return d.before.with(d.change) }

// names reports whether the end of a rollout names a host, on which it has then not seen its change.
func (d *deploy) names(n *node) bool {
	return d.isRollout() && d.stored && strings.Contains(lastLine(d.result), n.name)
}

// reachesBySteps reports whether a host gets a deploy by the steps of a rollout, and not as an ordinary write.
func (d *deploy) reachesBySteps(n *node) bool { return d.isRollout() && (d.hasStepped(n) || !d.stored) }

// perform types the commands of a deploy, and has their outcome judged.
func (h *history) perform(d *deploy) {
	h.attend(d, cmp.Or(d.patience, forever), h.prepare(d)...)
	if d.interrupted && d.isRollout() {
		h.resume(d)
	}
	h.requireTruth(d)
	if d.stored {
		h.stock = h.stock.with(d.change)
	}
}

// prepare records that a deploy begins, and returns its command.
func (h *history) prepare(d *deploy) (args []string) {
	for _, w := range d.change {
		if w != nil {
			w.deploy = d
			h.machinery.with(func() { h.machinery.words[w.String()] = w })
		}
	}
	if (d.way == "import" || d.isRollout()) && slices.ContainsFunc(d.change.paths(), h.needsMode) {
		d.way, d.steps, d.probe = "batch", "", nil // it can name the mode of a single path
	}
	h.deploys = append(h.deploys, d)
	h.seen.add("deploy", d.way)
	args = h.arguments(d)
	h.book.note("deploy %v", d.change)
	d.before, d.began, d.fromRest = h.stock, h.book.now(), h.rests
	h.rests = false
	runs := h.book.all()
	d.unwell = those(h.members(), func(n *node) bool {
		return slices.ContainsFunc(n.apps, func(a *app) bool { return a.lacks(h.stock, runs) != "" })
	})
	return args
}

// resume continues or stops a rollout that was interrupted. The operator may be a colleague who does not know of its probe.
func (h *history) resume(d *deploy) {
	h.pass(oneOf(h.luck, time.Second, 8*time.Second), nil)
	verb := oneOf(h.luck, "continue", "continue", "stop")
	h.seen.add("event", "rollout "+verb)
	d.waits = verb == "continue"
	args := []string{"rollout", verb, d.prefix}
	if d.waits && d.probe != nil {
		if h.luck.percent(80) {
			h.seen.add("event", "rollout continue without its probe")
			h.attend(d, forever, args...)
			if !strings.Contains(d.result.stderr, "--probe") {
				return
			}
		}
		args = append(args, "--probe", "simulated probe")
	}
	h.attend(d, forever, args...)
}

// launch starts a command of a deploy on a host. The channel is closed when it has ended.
func (h *history) launch(ctx context.Context, n *node, d *deploy, args []string) <-chan struct{} {
	h.book.note("%s$ syncagent %s", n.name, strings.Join(args, " "))
	done, apps := make(chan struct{}), h.apps()
	if d.probe != nil {
		ctx = trigger.WithStandIn(ctx, d.probe.run)
	}
	go func() {
		defer close(done)
		d.result = n.tryUntil(ctx, append(args, n.socket())...)
		d.ended, d.files, d.runs = h.book.now(), filesOf(apps), h.book.all()
		d.cancelled = ctx.Err() != nil
		d.moves = append(d.moves, movesOf(d.result)...)
		h.book.note("%sexit code %d", d.result.stderr, d.result.code)
	}()
	return done
}

// attend runs a command of a deploy while the troubles take their course, and interrupts it after a time.
func (h *history) attend(d *deploy, limit time.Duration, args ...string) {
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	done := h.launch(ctx, h.driver, d, args)
	h.pass(min(limit, 30*time.Minute), done)
	interrupt()
	<-done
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
	timeout := (healthyRecovery + h.slowness()).String()
	mayFail := slices.ContainsFunc(h.agenda, func(t *trouble) bool { return !t.kind.isMild() }) || h.isHarmful(h.stock.with(d.change))
	if mayFail && (!h.rests || len(h.agenda) > 0) {
		timeout = (30*time.Second + d.delay()).String() // waiting costs CPU time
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
		args = []string{"rollout", "start", d.prefix, "--steps", d.steps, "--hold", d.hold.String(), "--step-timeout", timeout}
		if d.probe != nil {
			args = append(args, "--probe", "simulated probe")
		}
		return slices.Concat(args, []string{"--from"}, h.release(d), []string{"-y"})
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
	return h.newFile(fmt.Sprint("batch", len(h.deploys)), strings.Join(lines, "\n"))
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
