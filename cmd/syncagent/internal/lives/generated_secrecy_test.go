package lives

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
)

// lookAround asks hosts what is going on, as operators would while the change of a deploy is stopped: on ci, on a host with few rights,
// and on any other.
func (h *history) lookAround(d *deploy) {
	for _, n := range []*node{h.nodes[0], h.nodes[len(h.nodes)-1], oneOf(h.luck, h.members()...)} {
		if !n.running() {
			continue
		}
		for _, p := range those(h.stock.bad(), n.mayRead) {
			r := n.try("hosts", p, n.socket()) // this shows shared output
			h.requireDiscretion(n, r)
			h.requireCause(n, d, h.stock[p], r)
		}
		if n.role != "" {
			h.requireDiscretion(n, n.try("status", n.socket()))
			h.requireDiscretion(n, n.try("hosts", "-l", n.socket()))
		}
	}
}

// scope returns the prefix of all that the commands of an application may print.
func (a *app) scope() string {
	switch {
	case a.isTemplate():
		return "/"
	case a.prefix == certPath:
		return certsPrefix
	}
	return a.expand(a.prefix)
}

// requireCause requires that `hosts PATH` fails for a word that a host has refused, and shows the output of that command if it is shared.
func (h *history) requireCause(n *node, d *deploy, w *word, r result) {
	if !d.fromRest || w.deploy != d || len(h.troublesWithin(h.opened, h.book.now(), anyTrouble)) > 0 {
		return
	}
	runs := h.book.since(d.began)
	refusers := those(h.apps(), func(a *app) bool {
		hasRefused := func(r appRun) bool {
			return r.app == a && r.failed() && r.command != probeCommand && slices.Contains(r.words, w.String())
		}
		return slices.ContainsFunc(runs, hasRefused) && !slices.ContainsFunc(runs, func(r appRun) bool { return r.app == a && r.ended+reaction > h.book.now() })
	})
	if len(refusers) == 0 {
		return
	}
	h.seen.add("judged", "looks at a refused value")
	if r.code == cli.ExitOK {
		h.breach("truth", "%s has refused %v, but on %s: %v%s", refusers[0], w, n.name, r, r.stdout)
	}
	shares := !slices.ContainsFunc(refusers, func(a *app) bool { return !a.shareOutput || !a.node.mayRead(a.scope()) })
	switch {
	case !shares, !n.mayRead("/"), strings.Contains(r.stdout+r.stderr, "says so>"):
	case !slices.ContainsFunc(refusers, func(a *app) bool { return !h.mayAwaitOtherPart(a, d) }):
		h.excuse(awaitsOtherPart)
	default:
		h.breach("truth", "%s shares its output, but %s does not see it: %v%s", refusers[0], n.name, r, r.stdout)
	}
}

// mayAwaitOtherPart reports whether an application is within its timeout, and another one on its host has yet to get its part of a deploy.
func (h *history) mayAwaitOtherPart(a *app, d *deploy) bool {
	runs := h.book.since(d.began)
	lacksPart := func(other *app) bool {
		return other.isChangedBy(d) && !slices.ContainsFunc(runs, func(r appRun) bool { return r.app == other })
	}
	return h.book.now()-d.began < a.timeout && slices.ContainsFunc(a.node.apps, lacksPart)
}

// The law of secrecy: a value appears only on hosts that may read it. The output of a command appears only on its own host, and with
// share_output for those who may read all that the command can.
func (h *history) requireDiscretion(n *node, r result) {
	for _, w := range h.wordsIn([]byte(r.stdout + r.stderr)) {
		if !n.mayRead(w.path) {
			h.breach("secrecy", "%s may not read %s, but sees %v in %v%s", n.name, w.path, w, r, r.stdout)
		}
	}
	for _, a := range those(h.apps(), func(a *app) bool { return strings.Contains(r.stdout+r.stderr, a.signature()) }) {
		h.seen.add("judged", "outputs of commands that were shown")
		if a.node != n && (!a.shareOutput || !n.mayRead(a.scope())) {
			h.breach("secrecy", "%s sees the output of %s in %v%s", n.name, a, r, r.stdout)
		}
	}
}

// requireSecrecyAtTheEnd stops all hosts, so that their logs are complete, and searches their disks.
func (h *history) requireSecrecyAtTheEnd() {
	for _, n := range h.members() {
		n.halt()
	}
	for _, n := range h.members() {
		h.search(n, func(file string, w *word) {
			if !n.mayRead(w.path) || file == n.logFile.Name() {
				h.breach("secrecy", "%s has %v of %s", file, w, w.path)
			}
		})
	}
}

var setAsideLine = regexp.MustCompile(`: set-aside: .* may have an old version: (.*)`)

// requireErased requires that an erasure in a fleet at rest succeeds, and leaves no old version of its path in any file.
// After a local edit, it may name the saved copies instead.
func (h *history) requireErased(p string, r result) {
	var named []string
	for _, match := range setAsideLine.FindAllStringSubmatch(r.stderr, -1) {
		named = append(named, strings.Split(match[1], ", ")...)
	}
	switch {
	case r.code == cli.ExitReplicas && len(named) > 0 && len(h.troublesWithin(0, forever, localEdit.is)) > 0:
		h.excuse(savedEdit)
	case r.code != cli.ExitOK:
		h.breach("truth", "an erasure among healthy hosts has exit code %d", r.code)
	}
	for _, n := range h.members() {
		h.search(n, func(file string, w *word) {
			if w.path == p && w != h.stock[p] && !slices.Contains(named, file) {
				h.breach("secrecy", "after the erasure, %s has %v", file, w)
			}
		})
	}
}

// search calls found for each word in each file of a host.
func (h *history) search(n *node, found func(file string, w *word)) {
	var buffer bytes.Buffer
	must(h.t, filepath.WalkDir(n.dir, func(file string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil //nolint:nilerr // a running host may just have removed it
		}
		f, err := os.Open(file)
		if err != nil {
			return nil //nolint:nilerr // the same
		}
		defer f.Close() //nolint:errcheck // only read
		buffer.Reset()
		_, err = buffer.ReadFrom(f)
		for _, w := range h.wordsIn(buffer.Bytes()) {
			found(file, w)
		}
		return err
	}))
}

func (h *history) wordsIn(text []byte) (words []*word) {
	for _, rest := range bytes.Split(text, []byte(wordMark))[1:] {
		number, err := strconv.Atoi(string(rest[:min(3, len(rest))]))
		if err == nil && len(rest) > 3 && rest[3] == '_' { // an output may be cut within a word
			words = append(words, h.words[number])
		}
	}
	return words
}
