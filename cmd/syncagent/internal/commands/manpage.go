package commands

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/cmd/syncagent/internal/cli"
)

// manpageCommand returns the command `syncagent manpage`.
func manpageCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "manpage DIR",
		Short: "Write the manual pages to a directory",
		Long: `Write the manual pages syncagent.1, syncagent-put.1 and so on to an existing directory. The packages
install them. Their date is SOURCE_DATE_EPOCH if that is set, otherwise today.`,
		Example:     `  mkdir -p ~/.local/share/man/man1 && syncagent manpage ~/.local/share/man/man1`,
		Annotations: cli.Manual("install.md#packages"),
		RunE:        cli.Run(env, runManpage),
	}
}

// The pages are made here because cobra/doc reads the help as Markdown, which breaks its tables and examples, and mango writes one page that
// lacks what the commands explain.
func runManpage(_ context.Context, env *cli.Env, args []string) error {
	date := time.Now()
	if epoch := os.Getenv("SOURCE_DATE_EPOCH"); epoch != "" {
		s, err := strconv.ParseInt(epoch, 10, 64)
		if err != nil {
			return cli.Usagef("environment SOURCE_DATE_EPOCH: %q is no number of seconds", epoch)
		}
		date = time.Unix(s, 0).UTC()
	}
	for _, cmd := range cli.AllCommands(env.Program.Root()) {
		file := filepath.Join(args[0], pageName(cmd)+".1")
		if err := os.WriteFile(file, manpage(cmd, env.Program.BuildInfo().Version, date), 0o644); err != nil { //nolint:gosec // a manual is for everyone
			return err
		}
	}
	return nil
}

func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manpage returns the manual page of a command, in the macros of man(7).
func manpage(cmd *cobra.Command, version string, date time.Time) []byte {
	var b bytes.Buffer
	name := pageName(cmd)
	fmt.Fprintf(&b, ".TH %s 1 \"%s\" \"syncagent %s\" syncagent\n", strings.ToUpper(name), date.Format("Jan 2006"), roff(version))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n.SH SYNOPSIS\n.B %s\n", roff(name), roff(cmd.Short), roff(strings.Join(cli.UsageLines(cmd), "\n.br\n.B ")))
	fmt.Fprintf(&b, ".SH DESCRIPTION\n%s", roffText(cli.Description(cmd)))
	if !cmd.HasParent() {
		fmt.Fprintf(&b, ".PP\n%s", roffText(cli.Conventions))
	}
	if cmd.HasExample() {
		fmt.Fprintf(&b, ".SH EXAMPLES\n%s", roffText(cmd.Example))
	}
	roffFlags(&b, "OPTIONS", cmd.NonInheritedFlags())
	roffFlags(&b, "GLOBAL OPTIONS", cmd.InheritedFlags())
	var related []string
	if cmd.HasParent() {
		related = append(related, pageName(cmd.Parent()))
	}
	for _, sub := range cli.AllCommands(cmd)[1:] {
		related = append(related, pageName(sub))
	}
	fmt.Fprintf(&b, ".SH SEE ALSO\n%s\n.PP\n%s(1)\n", roff(cli.ManualDir+cli.ManualLink(cmd)), roff(strings.Join(related, "(1), ")))
	return b.Bytes()
}

func roffFlags(b *bytes.Buffer, title string, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(b, ".SH %s\n", title)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		short := ""
		if f.Shorthand != "" {
			short = "-" + f.Shorthand + ", "
		}
		value, usage := pflag.UnquoteUsage(f)
		fmt.Fprintf(b, ".TP\n\\fB%s\\fP \\fI%s\\fP\n%s\n", roff(short+"--"+f.Name), roff(value), roff(usage))
	})
}

// roffText formats paragraphs, and indented lines as examples.
func roffText(text string) string {
	var b strings.Builder
	example := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if indented := strings.HasPrefix(line, "  "); line != "" && indented != example {
			example = indented
			b.WriteString(map[bool]string{true: ".PP\n.EX\n", false: ".EE\n"}[example])
		}
		if line == "" && !example {
			b.WriteString(".PP\n")
		} else {
			b.WriteString(roff(line) + "\n")
		}
	}
	if example {
		b.WriteString(".EE\n")
	}
	return b.String()
}

// roff escapes a line of text.
func roff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(line)
	if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
		line = `\&` + line
	}
	return line
}
