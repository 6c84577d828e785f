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

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/configs"
)

var update = flag.Bool("update", false, "write docs/reference.md anew")

// TestReference checks that docs/reference.md matches the help of the program.
func TestReference(t *testing.T) {
	const file = "../../docs/reference.md"
	want := reference()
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

// reference is the help of every command, and the example configuration.
func reference() []byte {
	var b bytes.Buffer
	fmt.Fprint(&b, `# Reference

<!-- Made from the program by a test: edit its help texts and the settings in agent/config instead. -->

Every [command](#commands), as its help and manual page have it, and every [setting](#configuration). For programs there is the [API](api.md).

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
	for _, cmd := range cli.AllCommands(root) {
		cmd.InitDefaultHelpFlag()
		cmd.Flags().Lookup("help").Hidden = true
		if cmd != root {
			fmt.Fprintf(&b, "### %s\n\n", cmd.CommandPath())
		}
		text := cmd.Long
		if text == "" {
			text = cmd.Short + "."
		}
		if cmd.Name() != "put" { // four more commands repeat it
			text = strings.Replace(text, writer.WaitHelp, "\n\n--wait and --for work as in syncagent put.", 1)
		}
		fmt.Fprintf(&b, "```\n%s\n\nusage: %s\n", text, cmd.UseLine())
		if cmd.HasExample() {
			fmt.Fprintf(&b, "\nexamples:\n%s\n", strings.TrimRight(cmd.Example, "\n"))
		}
		if flags := cmd.LocalFlags(); flags.HasAvailableFlags() {
			fmt.Fprintf(&b, "\nflags:\n%s", flags.FlagUsages())
		}
		fmt.Fprint(&b, "```\n\n")
	}
	fmt.Fprintf(&b, "## Configuration\n\n`syncagent init` and `syncagent join` write this file to `/etc/syncagent/syncagent.yaml`.\n\n```yaml\n%s```\n", configs.Example)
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
