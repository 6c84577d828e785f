package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

func helpOf(t *testing.T, cmd *cobra.Command) string {
	t.Helper()
	var out strings.Builder
	args := append([]string{"help"}, strings.Fields(cmd.CommandPath())[1:]...)
	if code := program().Run(t.Context(), args, strings.NewReader(""), &out, &out); code != cli.ExitOK {
		t.Fatalf("%s: exit code %d: %s", args, code, out.String())
	}
	return out.String()
}

// A reader sees the usage and the first example without scrolling, and scripts find each flag with its default on one line.
func TestHelpScreens(t *testing.T) {
	const usageBy, columns = 8, 104
	for _, cmd := range cli.AllCommands(program().Root()) {
		name, help := cmd.CommandPath(), helpOf(t, cmd)
		lines := strings.Split(strings.TrimSpace(help), "\n")
		if at := slices.Index(lines, "Usage:"); at < 2 || at >= usageBy || !strings.HasPrefix(lines[at+1], "  "+name+" ") {
			t.Errorf("%s: the usage is not within the first %d lines:\n%s", name, usageBy, help)
		}
		for _, usage := range cli.UsageLines(cmd) {
			if strings.Count(usage, "[") != strings.Count(usage, "]") {
				t.Errorf("%s: a bracket of the usage is not closed: %s", name, usage)
			}
		}
		if !slices.Contains(lines, "Examples:") {
			t.Errorf("%s has no example", name)
		}
		for line := range strings.SplitSeq(cmd.Long, "\n") {
			if len(line) > columns {
				t.Errorf("%s: more than %d columns: %s", name, columns, line)
			}
		}
		if strings.Contains(cmd.Long+cmd.Example, "  --") {
			t.Errorf("%s: a line begins with a flag, and scripts would take it for one of the list", name)
		}
		if last := lines[len(lines)-1]; last != "Manual: "+cli.ManualDir+cli.ManualLink(cmd) {
			t.Errorf("%s ends in %q", name, last)
		}
		for line := range strings.Lines(cli.FlagUsages(cmd.LocalFlags()) + cli.FlagUsages(cmd.InheritedFlags())) {
			same := func(l string) bool { return slices.Equal(strings.Fields(l), strings.Fields(line)) }
			if !slices.ContainsFunc(lines, same) {
				t.Errorf("%s lacks the line %q", name, line)
			}
		}
	}
}

func TestHelpGroupsManyFlags(t *testing.T) {
	const most = 10
	for _, cmd := range cli.AllCommands(program().Root())[1:] {
		for section := range strings.SplitSeq(helpOf(t, cmd), "\n\n") {
			if strings.HasPrefix(section, "Flags") && strings.Count(section, "\n") > most {
				t.Errorf("%s: more than %d flags need cli.GroupFlags:\n%s", cmd.CommandPath(), most, section)
			}
		}
	}
}

// The link of a command leads to a heading of the manual, and to its notes if it has any.
func TestHelpLinks(t *testing.T) {
	notes := referenceNotes(t)
	noAnchor := regexp.MustCompile(`[^a-z0-9 -]`)
	for _, cmd := range cli.AllCommands(program().Root()) {
		name, link := cmd.CommandPath(), cli.ManualLink(cmd)
		page, anchor, _ := strings.Cut(link, "#")
		text, err := os.ReadFile(filepath.Join("../../docs", page))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		found := anchor == ""
		for line := range strings.Lines(string(text)) {
			words := strings.TrimSpace(noAnchor.ReplaceAllString(strings.ToLower(line), ""))
			found = found || (line[0] == '#' && strings.ReplaceAll(words, " ", "-") == anchor)
		}
		if !found {
			t.Errorf("%s links to %s, which is no heading", name, link)
		}
		if toOwnSection := strings.HasPrefix(link, "reference.md#syncagent-"); toOwnSection != (notes[name] != "") {
			t.Errorf("%s needs either cli.Manual or a section in testdata/reference.txtar", name)
		}
		delete(notes, name)
	}
	for name := range notes {
		t.Errorf("testdata/reference.txtar: %s is no command", name)
	}
}

// examplesOf returns the paragraphs of a command's examples.
func examplesOf(cmd *cobra.Command) []string {
	if !cmd.HasExample() {
		return nil
	}
	return strings.Split(cmd.Example, "\n\n")
}

// TestEveryExampleIsTyped holds that a script has as many lines `example COMMAND` as the command has examples.
func TestEveryExampleIsTyped(t *testing.T) {
	scripts, err := filepath.Glob("testdata/script/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^example(?: -parse| -\w+ (?:'.*'|\S+))*((?: [a-z][a-z-]*)*)$`)
	typed := map[string]int{} // by the script that gets furthest, since each begins with the first example
	for _, script := range scripts {
		text, err := os.ReadFile(script)
		if err != nil {
			t.Fatal(err)
		}
		here := map[string]int{}
		for _, m := range line.FindAllSubmatch(text, -1) {
			name := "syncagent" + string(m[1])
			here[name]++
			typed[name] = max(typed[name], here[name])
		}
	}
	for _, cmd := range cli.AllCommands(program().Root()) {
		if have, want := typed[cmd.CommandPath()], len(examplesOf(cmd)); have != want {
			t.Errorf("%s has %d examples, and a script types %d", cmd.CommandPath(), want, have)
		}
	}
}

// typedKey finds among the values of a script how many examples of each command it has typed.
type typedKey struct{}

// systemPath matches the files of a host in an example. Paths of the store begin with other names.
var systemPath = regexp.MustCompile(`([ @])(/(etc|run|safe|srv|var)/)`)

// example [OPTION...] COMMAND types the next example of a command's help into bash. The files of the host are below $WORK.
//
//	-exit CODE        it must exit with this code instead of 0
//	-with OLD=NEW     replace a placeholder, or a part that needs systemd or another program
//	-until CONDITION  it runs until it is stopped: stop it once this shell command succeeds. Its output is in the file printed
//	-parse            it cannot run without systemd, so only parse its flags
func example(ts *testscript.TestScript, neg bool, args []string) {
	options := flag.NewFlagSet("example", flag.ContinueOnError)
	options.SetOutput(io.Discard)
	code := options.Int("exit", 0, "")
	with := options.String("with", "", "")
	until := options.String("until", "", "")
	parse := options.Bool("parse", false, "")
	ts.Check(options.Parse(args))
	cmd, rest, err := program().Root().Find(options.Args())
	if neg || err != nil || len(rest) > 0 {
		ts.Fatalf("usage: example [OPTION...] COMMAND")
	}
	typed, name := ts.Value(typedKey{}).(map[string]int), cmd.CommandPath()
	if typed[name] == len(examplesOf(cmd)) {
		ts.Fatalf("%s has no more examples", name)
	}
	text := systemPath.ReplaceAllString(examplesOf(cmd)[typed[name]], "${1}$$WORK${2}")
	typed[name]++
	if *with != "" {
		old, replacement, _ := strings.Cut(*with, "=")
		if !strings.Contains(text, old) {
			ts.Fatalf("no %q in %s", old, text)
		}
		text = strings.ReplaceAll(text, old, replacement)
	}
	ts.Logf("%s", text)
	switch {
	case *parse:
		text = "syncagent() { command syncagent \"$@\" --help; }\n" + text
	case *until != "":
		text = fmt.Sprintf(stopWhen, text, *until, int(patience.Seconds()))
	}
	exits(ts, false, []string{strconv.Itoa(*code), "bash", "-e", "-o", "pipefail", "-c", text})
}

// stopWhen starts an example in the background, and ends it when a condition holds, or fails after some seconds.
const stopWhen = `syncagent() { command syncagent "$@" >printed 2>&1 & pid=$!; }
rm -f printed
%s
trap 'kill $pid; wait; cat printed' EXIT
until %s; do
	kill -0 $pid
	[ $SECONDS -lt %d ]
	sleep 0.02
done`
