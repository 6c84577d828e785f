package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ManualDir is where the packages install the pages below docs/.
const ManualDir = "/usr/share/doc/syncagent/docs/"

// Conventions ends the help of the root command.
const Conventions = `Every flag can also be set by an environment variable: SYNCAGENT_SOCKET for the global flag
--socket, SYNCAGENT_PUT_MODE for --mode of put, and so on. Flags override the environment, and
the environment overrides the config file of a host, but not a client file. SYNCAGENT_ADMIN_KEY is
the default of every --admin-key.

Exit codes: 0 success, 1 error, 2 invalid usage, path, value, config or policy, 3 not found,
4 denied, 5 agent unreachable, 6 precondition failed, 7 stored, but not yet on as many hosts
as requested, 8 partial failure, 9 a value has not arrived on this host, 10 plan has found
differences, 130 interrupted.`

const (
	manualKey = "manual" // among the annotations of a command
	groupKey  = "group"  // among those of a flag
)

// Manual returns the annotations of a command whose help links to a page below docs/, such as "values.md#edit-a-value".
func Manual(link string) map[string]string { return map[string]string{manualKey: link} }

// ManualLink returns the link that ends the help of a command. Without Manual, that is its section of the reference.
func ManualLink(cmd *cobra.Command) string {
	return cmp.Or(cmd.Annotations[manualKey], "reference.md#"+strings.ReplaceAll(cmd.CommandPath(), " ", "-"))
}

// GroupFlags lists some flags of a command under "Flags for SUBJECT". It skips the names that the command lacks, so that similar
// commands can share their groups.
func GroupFlags(cmd *cobra.Command, subject string, names ...string) {
	for _, name := range names {
		_ = cmd.Flags().SetAnnotation(name, groupKey, []string{subject})
	}
}

// Description returns what a command does.
func Description(cmd *cobra.Command) string { return cmp.Or(cmd.Long, cmd.Short+".") }

// UsageLines returns one line for each form of a command.
func UsageLines(cmd *cobra.Command) (lines []string) {
	for form := range strings.SplitSeq(cmd.Use, " | ") {
		words := strings.Fields(form)
		if words[0] == cmd.Name() {
			words = words[1:]
		}
		lines = append(lines, strings.Join(slices.Concat([]string{cmd.CommandPath()}, words, []string{"[flags]"}), " "))
	}
	if cmd.HasAvailableSubCommands() {
		lines = append(lines, cmd.CommandPath()+" [command]")
	}
	return lines
}

// printHelp prints the help screen of a command. Scripts read "Usage:", "Aliases:" and the lines of the flags, so those are not wrapped.
// For the same reason, only a terminal gets a screen without the global flags.
func printHelp(w *Output, cmd *cobra.Command) {
	fmt.Fprintf(w, "%s\n\nUsage:\n  %s\n", Description(cmd), strings.Join(UsageLines(cmd), "\n  "))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases:\n  %s\n", cmd.NameAndAliases())
	}
	if cmd.HasExample() {
		fmt.Fprintf(w, "\nExamples:\n%s\n", cmd.Example)
	}
	printCommands(w, cmd, &cobra.Group{Title: "Commands:"})
	for _, group := range cmd.Groups() {
		printCommands(w, cmd, group)
	}
	printFlags(w, cmd)
	switch {
	case !cmd.HasParent():
		fmt.Fprintf(w, "\n%s\n\n", Conventions)
	case w.IsTerminal():
		fmt.Fprint(w, "\nGlobal flags, such as --output, --timeout and --server: syncagent help\n")
	default:
		fmt.Fprintf(w, "\nGlobal Flags:\n%s\n", FlagUsages(cmd.InheritedFlags()))
	}
	fmt.Fprintf(w, "Manual: %s%s\n", ManualDir, ManualLink(cmd))
}

// printCommands lists the subcommands of one group, if it has any.
func printCommands(w io.Writer, parent *cobra.Command, group *cobra.Group) {
	var lines string
	for _, cmd := range parent.Commands() {
		if cmd.GroupID == group.ID && !cmd.Hidden {
			lines += fmt.Sprintf("  %-*s %s\n", cmd.NamePadding(), cmd.Name(), cmd.Short)
		}
	}
	if lines != "" {
		fmt.Fprintf(w, "\n%s\n%s", group.Title, lines)
	}
}

// printFlags lists the flags without a group, and then each group, in the order in which the command declares them.
func printFlags(w io.Writer, cmd *cobra.Command) {
	const ungrouped = "Flags"
	titles := []string{ungrouped}
	groups := map[string][]*pflag.Flag{}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "help" && cmd.HasParent() {
			return
		}
		title := ungrouped
		if subject := f.Annotations[groupKey]; subject != nil {
			title = "Flags for " + subject[0]
		}
		if !slices.Contains(titles, title) {
			titles = append(titles, title)
		}
		groups[title] = append(groups[title], f)
	})
	for _, title := range titles {
		var set pflag.FlagSet // its zero value does not sort
		for _, f := range groups[title] {
			set.AddFlag(f)
		}
		if set.HasAvailableFlags() {
			fmt.Fprintf(w, "\n%s:\n%s", title, FlagUsages(&set))
		}
	}
}

// FlagUsages is pflag's list of some flags, without the "[=true|false]" that it adds to every switch.
func FlagUsages(flags *pflag.FlagSet) string {
	var shown pflag.FlagSet
	flags.VisitAll(func(f *pflag.Flag) {
		plain := *f
		if f.Value.Type() == "bool" {
			plain.Value = struct{ pflag.Value }{f.Value} // hides the method by which pflag knows a switch
		}
		shown.AddFlag(&plain)
	})
	return shown.FlagUsages()
}
