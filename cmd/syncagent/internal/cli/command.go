package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/api"
	"syncagent/internal/text/usertext"
)

// RunFunc is the RunE of a cobra.Command.
type RunFunc = func(*cobra.Command, []string) error

// Run binds the function of a command without options to env.
func Run(env *Env, run func(context.Context, *Env, []string) error) RunFunc {
	return func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), env, args) }
}

// RunWith binds the function of a command to env, and to the options that its flags fill.
func RunWith[O any](env *Env, run func(context.Context, *Env, []string, O) error, options *O) RunFunc {
	return func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), env, args, *options) }
}

// deriveArguments derives from the usage line of each command how many arguments it takes and how they are completed.
func (env *Env) deriveArguments(root *cobra.Command) {
	for _, cmd := range AllCommands(root) {
		cmd.Flags().SortFlags = false
		if cmd.RunE == nil { // it only has others below it
			cmd.Args, cmd.RunE = OnlyCommands, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
		if cmd.Args == nil {
			required, limit := usageOf(cmd)
			cmd.Args = Args(limit, required...)
		}
		if cmd.ValidArgsFunction == nil {
			cmd.ValidArgsFunction = env.completeArgument
		}
	}
}

// OnlyCommands is the argument check of a command that only has subcommands. It refuses other words, and suggests a subcommand.
func OnlyCommands(cmd *cobra.Command, words []string) error {
	if f, _ := unknownCommand(cmd, words); f != nil {
		return f
	}
	return nil
}

// unknownCommand returns the error for a first word that is no command below cmd, and whether it is like one. No path is.
func unknownCommand(cmd *cobra.Command, words []string) (f *api.Error, like bool) {
	if len(words) == 0 {
		return nil, false
	}
	word := words[0]
	if word == "" {
		return Usagef("the word after `%s` is empty", cmd.CommandPath()).WithHint("remove it, or check that your shell variable is set"), false
	}
	f = Usagef("unknown command %q", strings.TrimSpace(cmd.CommandPath()+" "+word))
	if typesetFlag(word) {
		return f.WithHint(typesetHint), false
	}
	if hint := habitHint(cmd, word); hint != "" && !cmd.HasParent() {
		return f.WithHint("%s", hint), true
	}
	if cmd.Name() == "rollout" && strings.HasPrefix(word, "/") {
		return f.WithHint("`syncagent hosts PATH` shows which hosts have a path, and `syncagent rollout --help` lists the commands"), false
	}
	var names []string
	near, below := "", "" // below: a command of a command
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
		if slices.Contains(sub.SuggestFor, word) {
			near = sub.Name()
		}
		for _, s := range sub.Commands() {
			if s.Name() == word || slices.Contains(s.SuggestFor, word) {
				below = sub.Name() + " " + s.Name()
			}
		}
	}
	near = cmp.Or(near, below, usertext.Nearest(word, names))
	if near == "" {
		return f.WithHint("`%s --help` lists the commands", cmd.CommandPath()), false
	}
	return f.WithHint("did you mean `%s %s`?", cmd.CommandPath(), near), true
}

// typesetFlag reports whether a word is a flag whose - a word processor or web page has made a dash.
func typesetFlag(word string) bool {
	return strings.HasPrefix(word, "\u2013") || strings.HasPrefix(word, "\u2014")
}

const typesetHint = "a flag begins with an ordinary - or --"

// checkExclusive makes a usage error of what cobra says about flags that exclude each other.
func checkExclusive(cmd *cobra.Command) error {
	err := cmd.ValidateFlagGroups()
	if err == nil {
		return nil
	}
	text := err.Error() // "...; [at deleted] were all set"
	given := strings.Fields(text[strings.LastIndexByte(text, '[')+1 : strings.LastIndexByte(text, ']')])
	return Usagef("--%s exclude each other", strings.Join(given, " and --"))
}

// usageOf returns the arguments that the usage of a command requires, and how many it allows in all; a negative number means any.
func usageOf(cmd *cobra.Command) (required []string, limit int) {
	for i, word := range strings.Fields(cmd.Use)[1:] {
		if word == "|" || strings.HasPrefix(word, "--") { // another usage, or a flag
			break
		}
		if !strings.HasPrefix(word, "[") {
			required = append(required, argumentName(cmd, i))
		}
		limit++
		if strings.Contains(word, "...") {
			return required, -1
		}
	}
	return required, limit
}

// Args returns an argument check that requires the named arguments and allows up to limit in all; a negative limit means any number.
// Only commands whose usage line does not say this need it.
func Args(limit int, names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if f, like := unknownCommand(cmd, given); like {
			return f
		}
		hint := "usage: " + cmd.UseLine()
		switch {
		case len(given) < len(names):
			if takesValue(cmd) && len(given) > 0 {
				hint += "\n" + dashHint(cmd)
			}
			return Usagef("%s: missing %s", cmd.CommandPath(), strings.Join(names[len(given):], " ")).WithHint("%s", hint)
		case limit == 0 && len(given) > 0:
			return Usagef("%s takes no arguments", cmd.CommandPath()).WithHint("%s", hint)
		case limit >= 0 && len(given) > limit:
			return Usagef("%s: %d arguments, at most %d", cmd.CommandPath(), len(given), limit).WithHint("%s", hint)
		}
		return nil
	}
}

// flagFailure explains a flag that cannot be parsed. For commands that take a value it quotes nothing: what looks like a flag
// may be a key or a password.
func (env *Env) flagFailure(cmd *cobra.Command, err error) error {
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	if f, like := unknownCommand(cmd, cmd.Flags().Args()); like { // the flag is one of that command
		if isUnknown && cmd.HasParent() { // it may say more about what the user wants than the verb does
			f.Hint = cmp.Or(flagHabitHint(cmd, unknown, env.args), f.Hint)
		}
		return f
	}
	f := Usagef("%v", err).WithHint("`%s --help` lists the flags", cmd.CommandPath())
	if _, syntax := errors.AsType[*pflag.InvalidSyntaxError](err); syntax {
		f.Message = "bad flag syntax"
	}
	secret := takesValue(cmd)
	if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok && (!secret || bad.GetFlag().NoOptDefVal == "") {
		why := wanted(err).Error()
		if secret {
			why = "want " + cmp.Or(wantedFor[bad.GetFlag().Value.Type()], "another value")
		}
		f.Message = fmt.Sprintf("--%s: %s", bad.GetFlag().Name, why)
		return f
	}
	if bare, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		name, usage := pflag.UnquoteUsage(bare.GetFlag())
		return Usagef("--%s needs a value", bare.GetFlag().Name).WithHint("--%s %s: %s", bare.GetFlag().Name, cmp.Or(name, "VALUE"), usage)
	}
	if secret {
		f = Usagef("unknown flag").WithHint("%s", dashHint(cmd)) // also for a switch with a value: -q=...
	}
	if !isUnknown {
		return f
	}
	if hint := flagHabitHint(cmd, unknown, env.args); hint != "" {
		if secret { // the word may still be a value
			hint += "\n" + dashHint(cmd)
		}
		return f.WithHint("%s", hint)
	}
	if unknown.GetSpecifiedShortnames() != "" {
		return f
	}
	var names []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			names = append(names, flag.Name)
		}
	})
	if near := usertext.Nearest(unknown.GetSpecifiedName(), names); near != "" {
		return f.WithHint("did you mean --%s?", near)
	}
	return f
}

func takesValue(cmd *cobra.Command) bool { return strings.Contains(cmd.Use, " VALUE") }

func dashHint(cmd *cobra.Command) string {
	return fmt.Sprintf("put -- before a value that begins with -: %s PATH -- -VALUE\nor use standard input: %[1]s PATH -", cmd.CommandPath())
}

// argumentName returns what the usage of a command calls its argument number i, such as PREFIX.
func argumentName(cmd *cobra.Command, i int) string {
	names := strings.Fields(cmd.Use)[1:]
	if len(names) == 0 {
		return "argument"
	}
	name := strings.Trim(names[min(i, len(names)-1)], "[].")
	name, _, _ = strings.Cut(name, "|")
	return name
}

// AllCommands returns cmd and all available commands below it, parents first.
func AllCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			all = append(all, AllCommands(sub)...)
		}
	}
	return all
}
