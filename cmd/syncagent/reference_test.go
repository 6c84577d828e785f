package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/configs"
)

var update = flag.Bool("update", false, "write docs/reference.md anew")

// TestReference checks that docs/reference.md matches the help of the program.
func TestReference(t *testing.T) {
	const file = "../../docs/reference.md"
	want := reference(t)
	if *update {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("docs/reference.md is not up to date: make proto")
	}
}

// referenceNotes returns the rules and rare cases of commands, by the path of each.
func referenceNotes(t *testing.T) map[string]string {
	t.Helper()
	archive, err := txtar.ParseFile("testdata/reference.txtar")
	if err != nil {
		t.Fatal(err)
	}
	notes := map[string]string{}
	for _, f := range archive.Files {
		notes[f.Name] = string(f.Data)
	}
	return notes
}

// reference is the help of every command with its notes in place of its examples, and the example configuration.
func reference(t *testing.T) []byte {
	var b bytes.Buffer
	fmt.Fprint(&b, `# Reference

<!-- Made from the program by a test: edit its help texts, cmd/syncagent/testdata/reference.txtar and the settings in agent/config and sync/spec instead. -->

Every [command](#commands) with its flags and special rules, and every [setting](#configuration). The help of a command has examples. For programs there is the [API](api.md).

## Commands

`)
	root := program().Root()
	for _, group := range root.Groups() {
		var links []string
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID && cmd.IsAvailableCommand() {
				links = append(links, fmt.Sprintf("[%s](#syncagent-%[1]s)", cmd.Name()))
			}
		}
		fmt.Fprintf(&b, "- **%s** %s\n", group.Title, strings.Join(links, ", "))
	}
	b.WriteString("\n")
	fmt.Fprintf(&b, "%s\n\nThese flags work with every command:\n\n```\n%s```\n\n", cli.Conventions, cli.FlagUsages(root.PersistentFlags()))
	notes := referenceNotes(t)
	for _, cmd := range cli.AllCommands(root)[1:] {
		fmt.Fprintf(&b, "### %s\n\n```\n%s\n\n%s\n", cmd.CommandPath(), cli.Description(cmd), strings.Join(cli.UsageLines(cmd), "\n"))
		fmt.Fprintf(&b, "%s```\n\n", cli.FlagUsages(cmd.LocalFlags()))
		link := cli.ManualLink(cmd)
		page, _, _ := strings.Cut(link, "#")
		if note := notes[cmd.CommandPath()]; note != "" {
			fmt.Fprintln(&b, note)
		} else if page != "reference.md" {
			fmt.Fprintf(&b, "See [%s](%s).\n\n", page, link)
		}
	}
	fmt.Fprintf(&b, "## Configuration\n\n`syncagent init` and `syncagent join` write this file to `/etc/syncagent/syncagent.yaml`.\n"+
		"Save it as UTF-8, or as UTF-16 with a byte order mark. Lines may end in CRLF, and a comment may have any bytes.\n\n```yaml\n%s```\n", configs.Example)
	return b.Bytes()
}

// TestCodesAreDocumented holds that docs/api.md names every code that only commands have.
func TestCodesAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../docs/api.md")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(text), "<!-- A test holds this list to the program. -->")
	files, err := filepath.Glob("internal/*/*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	own := regexp.MustCompile(`(?:api\.Errorf\(|api\.Code\(|Code: )"([a-z_]+)"`)
	found := 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, code := range own.FindAllSubmatch(source, -1) {
			found++
			if !strings.Contains(list, "`"+string(code[1])+"`") {
				t.Errorf("%s: %s is missing in docs/api.md", file, code[1])
			}
		}
	}
	if found == 0 {
		t.Error("no code was found in the source")
	}
}
