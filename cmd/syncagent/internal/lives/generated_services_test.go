package lives

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// One host of a fleet can get its services from the services file. Its peers run the same services by hand.

// serviceEdit is how a services file differs from the settings of a program.
type serviceEdit string

const (
	noEdit        serviceEdit = "no edit"
	longerTimeout serviceEdit = "a longer timeout"
	newCommand    serviceEdit = "a new on_change"
	wrongCheck    serviceEdit = "a wrong check"
	wrongProbe    serviceEdit = "a wrong probe"
)

const (
	followerGroup = "@follower"
	wrongFlag     = " --wrong" // a command with it always fails
)

// application is a `services apply`.
type application struct {
	app      *app // whose service it edits
	edit     serviceEdit
	began    time.Duration
	restarts bool // it changes the on_change that is in force
}

func (a *app) isFromFile() bool { return a.service && a.node.follows }

// optIn lets a host follow the services file.
func (e *estate) optIn(n *node) {
	n.units = newUnits(n.ctx, n.host, e.book, func(ctx context.Context, args ...string) result { return e.runService(ctx, n, args) })
}

// servicesFile returns the file for a host, with an edit of one service. Each longer timeout differs from those before.
func (h *history) servicesFile(aim *app, edit serviceEdit) string {
	entries := map[bool][]string{}
	for _, a := range those(aim.node.apps, (*app).isFromFile) {
		s := a.settings("timeout")
		switch {
		case a != aim:
		case edit == longerTimeout:
			s["timeout"] = (a.timeout + time.Duration(len(h.applied))*time.Millisecond).String()
		case edit == newCommand:
			s["on_change"] += " --new"
		case edit == wrongCheck:
			s["check"] += wrongFlag
		case edit == wrongProbe:
			s["probe"] += wrongFlag
		}
		entries[a.isTemplate()] = append(entries[a.isTemplate()], a.entry(s))
	}
	text := fmt.Sprintf("%q:\n  mirrors: [%s]\n  templates: [%s]\n", followerGroup, strings.Join(entries[false], ", "), strings.Join(entries[true], ", "))
	return h.newFile("services", text)
}

// applyServices applies a services file, and requires that its exit code says whether the commands work.
func (h *history) applyServices(aim *app, edit serviceEdit) {
	file, began := h.servicesFile(aim, edit), h.book.now()
	wasNew := len(h.applied) > 0 && h.applied[len(h.applied)-1].edit == newCommand
	h.applied = append(h.applied, application{app: aim, edit: edit, began: began, restarts: edit == newCommand || wasNew})
	h.seen.add("event", "a services file with "+string(edit))
	h.book.note("a services file with %s for %s", edit, aim)
	r := h.nodes[0].try("services", "apply", file, "--overwrite", "--wait", "all", "--timeout", (healthyRecovery + h.slowness()).String())
	h.book.note("%v", r)
	h.begun = append(h.begun, &trouble{kind: servicesTrial, nodes: []*node{aim.node}, from: began, until: h.book.now()})
	h.requireRefusalsLast()
	want := cli.ExitOK
	if edit == wrongCheck || edit == wrongProbe {
		want = cli.ExitReplicas
	}
	hasRestarted := slices.ContainsFunc(h.book.since(began), func(r appRun) bool { return r.app == aim && r.command == restartCommand && r.passed() })
	switch {
	case r.code != want:
		h.breach("truth", "a services file with %s has exit code %d: %s", edit, r.code, errorLine.FindString(r.stderr))
	case edit == newCommand && !hasRestarted:
		h.breach("truth", "exit code 0, but %s has not run its new on_change", aim)
	}
}
