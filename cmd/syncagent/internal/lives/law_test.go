package lives

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
	"syncagent/internal/test/testkit"
)

// This file tests the law of exit code 0. On any host, a command or a call of the API has the effect that it would have with full rights,
// full history and every value whose block has reached the host, or it fails and has destroyed nothing. Being cut off refuses nothing,
// and a wait that is not confirmed leaves its write in force. Commands that read may show less, as the rights say.
//
// law_table_test.go says what each command promises, law_fleet_test.go puts a host into each situation, and law_checks_test.go has what
// an observer can check. The observer knows only what the operator did, and looks at all hosts.

// row is what exit code 0 of one command line promises. A call of the API that returns no error counts as exit code 0.
type row struct {
	of      string // the command, such as "acl revoke", or the call, such as "KV.Put"
	promise string

	line    string // the command line, with the variables of trial.variables
	request string // or the request of the call, in JSON

	effect   values // that all readers must show in the end; every other value stays as it was
	atOnce   check  // what else is true when the command returns; may be nil
	inEnd    check  // and when all hosts have met again; may be nil
	always   check  // what is true whatever the exit code; may be nil
	before   step   // what the operator does on the host first; may be nil
	after    step   // and afterwards, for the sake of later rows; may be nil
	prepared values // what before has written
	client   bool   // $CLIENT has the key $KEY, may read and write $P, and has written sec/signed
	remote   bool   // it needs an answer of other hosts, so it may fail where these are out of reach
	endless  bool   // it runs until it is interrupted
	refused  bool   // it fails even with all rights and values
	systemd  bool   // it manages units, as root

	runner func(*trial) result // runs the line in a way of its own; may be nil
}

type (
	check func(*trial, result) error
	step  func(*trial)
)

// trial is a row on one host, with a prefix and a directory of its own.
type trial struct {
	*row
	*fleet
	name    string // also that of the prefix, and of the client
	runs    int
	results []result
	notes   map[string]string // variables that a step has set
	faults  []string
}

// lawEditor adds a comment to a policy or a services file, and replaces a value.
const lawEditor = `edit() {
	case $1 in
	*/policy.txt) echo "# edited" >>"$1" ;;
	*/services.yaml) [ -s "$1" ] || echo '"@web": {}' >"$1"; echo "# edited" >>"$1" ;;
	*) printf changed >"$1" ;;
	esac
}; edit`

func TestExitCodeZeroIsTrueOnEveryHost(t *testing.T) {
	testkit.Slow(t)
	t.Setenv("VISUAL", lawEditor)
	temp, err := os.MkdirTemp("", "") // for the texts of refused edits; the name of the test would be too long for the sockets there
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(temp)) })
	t.Setenv("TMPDIR", temp)
	for _, s := range situations {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			runRows(t, s, false)
		})
		t.Run(s.name+" with systemd", func(t *testing.T) { // one at a time, before the parallel ones
			if os.Geteuid() != 0 {
				t.Skip("these commands need root")
			}
			runRows(t, s, true)
		})
	}
}

// runRows runs the rows that need systemd in a situation, or the others.
func runRows(t *testing.T, s situation, withSystemd bool) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, s, withSystemd)
		for _, tr := range f.trials {
			for range tr.runs {
				tr.runOnce()
			}
		}
		f.meetAgain()
		shown := f.observe()
		for _, tr := range f.trials {
			tr.judge(shown)
			tr.report()
		}
	})
}

// trialsOf returns the trials of the table. A row with an effect has two, so that a second run cannot make up for the first.
func trialsOf(f *fleet, withSystemd bool) (all []*trial) {
	for i := range table {
		r := &table[i]
		if r.systemd != withSystemd || !strings.Contains(r.of, *only) {
			continue
		}
		asksOwnStore := strings.Contains(r.line+r.request, "$P") && !r.remote && !r.client
		if f.rejoins() && !asksOwnStore { // each start takes time, and the other new host runs these rows
			continue
		}
		if f.roundTrip > 0 {
			r = r.withUsualTimeouts()
		}
		for runs := 1; runs <= 2; runs++ {
			needed := runs == 2 || r.effect != nil
			if f.rejoins() {
				needed = runs == 1
			}
			if needed {
				all = append(all, &trial{row: r, fleet: f, name: fmt.Sprintf("r%03d-%d", i, runs), runs: runs, notes: map[string]string{}})
			}
		}
	}
	return all
}

// withUsualTimeouts returns the row for a star. A value that the hub may not read takes seconds there.
func (r row) withUsualTimeouts() *row {
	r.line = strings.NewReplacer("--timeout 2s", "--timeout 10s", "--timeout 3s", "--timeout 10s").Replace(r.line)
	r.request = strings.ReplaceAll(r.request, `"timeout":"1s"`, `"timeout":"10s"`)
	return &r
}

func (tr *trial) prefix() string { return "/t/" + tr.name }

func (tr *trial) file(name string) string { return filepath.Join(tr.dir, tr.name, name) }

// expand replaces the variables of a row.
func (tr *trial) expand(text string) string {
	return os.Expand(text, func(name string) string {
		value, known := tr.variables()[name]
		if !known {
			tr.t.Fatalf("%s: no variable $%s", tr.of, name)
		}
		return value
	})
}

func (tr *trial) variables() map[string]string {
	all := map[string]string{
		"P": tr.prefix(), "D": tr.file(""), "CLIENT": tr.name, "KEY": tr.file("client.key"), "ADMIN": tr.adminKey(), "DEPOT": tr.depot.key,
		"THEN": tr.then, "BACKUP": tr.backup(), "OLD": tr.versions[0][tr.prefix()+"/sec/b"], "NEW": tr.versions[1][tr.prefix()+"/sec/b"],
		"SIGNED": tr.versions[1][tr.prefix()+"/sec/signed"],
	}
	if tr.subject != nil { // it may join late
		all["SUBJECT"] = tr.subject.key
	}
	maps.Copy(all, tr.notes)
	_, all["CHANGE"], _ = strings.Cut(all["VERSION"], "-")
	return all
}

// on runs a command line of the trial on a host.
func (tr *trial) on(h *host, line string) result { return h.try(tr.arguments(h, line)...) }

// interrupted is on for a command that the operator interrupts after a second. That is how such a command ends well.
func (tr *trial) interrupted(h *host, line string) result {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	defer time.AfterFunc(time.Second, interrupt).Stop()
	r := h.tryUntil(ctx, tr.arguments(h, line)...)
	if r.code == cli.ExitInterrupted {
		r.code = cli.ExitOK
	}
	return r
}

func (tr *trial) arguments(h *host, line string) []string {
	args := strings.Fields(line)
	for i := range args {
		args[i] = tr.expand(args[i])
	}
	return append(args, h.socket())
}

// must is on for a step that has to succeed.
func (tr *trial) must(h *host, line string) result {
	tr.t.Helper()
	r := tr.on(h, line)
	if r.code != cli.ExitOK {
		tr.t.Fatalf("%s: %v", tr.of, r)
	}
	return r
}

func (tr *trial) write(name, content string) {
	must(tr.t, os.MkdirAll(filepath.Dir(tr.file(name)), 0o700))
	must(tr.t, os.WriteFile(tr.file(name), []byte(tr.expand(content)), 0o600))
}

func (tr *trial) faultf(format string, args ...any) {
	tr.faults = append(tr.faults, fmt.Sprintf(format, args...))
}

func (tr *trial) verify(c check, r result) {
	if c == nil {
		return
	}
	if err := c(tr, r); err != nil {
		tr.faultf("%v", err)
	}
}

// runOnce runs the row on the subject, and checks what must be true at once.
func (tr *trial) runOnce() {
	first := len(tr.results) == 0
	must(tr.t, os.MkdirAll(tr.file(""), 0o700))
	if first && tr.before != nil {
		tr.before(tr)
	}
	if tr.rejoins() {
		tr.rejoin()
		defer tr.agree(tr.hosts...)
	}
	files := tr.files("")
	tr.subject.takeCalls()
	var r result
	switch {
	case tr.runner != nil:
		r = tr.runner(tr)
	case tr.line == "":
		r = tr.subject.call(tr.of, tr.expand(tr.request))
	case tr.endless:
		r = tr.interrupted(tr.subject, tr.line)
	default:
		r = tr.on(tr.subject, tr.line)
	}
	tr.results = append(tr.results, r)
	worked := r.code == cli.ExitOK
	called := tr.subject.takeCalls()
	if first && worked && isCall(tr.of) && !slices.Contains(called, tr.of) {
		tr.faultf("it calls only %v", called)
	}
	mustWork := first && !tr.refused && tr.knowsAll && (!tr.remote || !tr.cutOff)
	switch {
	case worked && tr.refused:
		tr.faultf("it succeeds, and should fail as it does with all rights and values")
	case worked:
		tr.verify(tr.atOnce, r)
	case mustWork:
		tr.faultf("it fails on a host that has all rights and values")
	default:
		tr.checkKept(files)
	}
	if first && !worked && tr.knowsAll && strings.Contains(tr.line, "--wait") && !tr.refused && r.code != cli.ExitReplicas {
		tr.faultf("it does not leave its write in force")
	}
	tr.verify(tr.always, r)
	if tr.after != nil {
		tr.after(tr)
	}
}

// checkKept requires that a command that failed has left the operator's files alone. A mirror's state is its own.
func (tr *trial) checkKept(before map[string]string) {
	after := tr.files("")
	for name, content := range before {
		if after[name] != content && !strings.HasPrefix(name, "state/") {
			tr.faultf("it fails, and has changed the file %s", name)
		}
	}
}

// judge compares what the hosts show in the end with what the exit codes have told the operator.
func (tr *trial) judge(shown map[*host]map[string]values) {
	ended := func(codes ...int) int {
		return slices.IndexFunc(tr.results, func(r result) bool { return slices.Contains(codes, r.code) })
	}
	before := tr.seeded().with(tr.prepared)
	asked := before.with(tr.effect)
	done, partly := ended(cli.ExitOK, cli.ExitReplicas), ended(cli.ExitPartly) >= 0
	want := before
	if done >= 0 {
		want = asked
		tr.verify(tr.inEnd, tr.results[done])
	}
	for _, h := range tr.hosts {
		got := shown[h][tr.name]
		for _, path := range slices.Sorted(maps.Keys(before.with(got).with(asked))) {
			inPart := done < 0 && partly && got[path] == asked[path]
			if tr.mayRead(h, path) && got[path] != want[path] && !inPart {
				tr.faultf("%s shows %s as %q, want %q", h.name, path, got[path], want[path])
			}
		}
		if len(tr.faults) > 0 {
			return // the other hosts would repeat it
		}
	}
}

func (tr *trial) report() {
	var codes []int
	for _, r := range tr.results {
		codes = append(codes, r.code)
	}
	if testing.Verbose() {
		tr.t.Logf("%s: %s%s: exit codes %v", tr.of, tr.line, tr.request, codes)
	}
	if len(tr.faults) > 0 {
		last := tr.results[len(tr.results)-1]
		tr.t.Errorf("%s: %s%s\npromises that %s, and ends with %v:\n%s\n%.300s\n%.600s", tr.of, tr.line, tr.request, tr.promise, codes,
			strings.Join(slices.Compact(tr.faults), "\n"), last.stdout, last.stderr)
	}
}

func TestEveryCommandAndCallHasARow(t *testing.T) {
	t.Parallel()
	all := slices.Collect(maps.Keys(calls))
	groups := []string{"acl", "cert", "config", "help", "registrations", "rollout"} // they only print help
	for left := (cli.Program{AddCommands: commands.Add}).Root().Commands(); len(left) > 0; left = left[1:] {
		left = append(left, left[0].Commands()...) // with the hidden ones
		if name := strings.TrimPrefix(left[0].CommandPath(), "syncagent "); !slices.Contains(groups, name) {
			all = append(all, name)
		}
	}
	for _, name := range all {
		if !slices.ContainsFunc(table, func(r row) bool { return r.of == name }) {
			t.Errorf("%s has no row: say in law_table_test.go what its success promises", name)
		}
	}
	for _, r := range table {
		checked := r.effect != nil || r.atOnce != nil || r.inEnd != nil || r.refused
		switch {
		case !slices.Contains(all, r.of):
			t.Errorf("%s has a row, and does not exist", r.of)
		case r.promise == "" || !checked:
			t.Errorf("%s %s: the row promises nothing", r.of, r.line)
		case !isCall(r.of) && !strings.HasPrefix(r.line+" ", r.of+" "):
			t.Errorf("%s: the row runs %s", r.of, r.line)
		}
	}
}
