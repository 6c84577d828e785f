package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// completionTime limits a completion: no suggestion is better than a slow one.
const completionTime = 2 * time.Second

// CompleteFlag has the shell complete the value of a flag. Cobra keeps such a flag and all that it refers to until the process ends,
// so the function is registered only if the command line is a request for completions.
func (env *Env) CompleteFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	if slices.Contains(env.args, cobra.ShellCompRequestCmd) || slices.Contains(env.args, cobra.ShellCompNoDescRequestCmd) {
		_ = cmd.RegisterFlagCompletionFunc(name, complete) // it fails only for a flag that is missing, or has one already
	}
}

// Completer returns a shell completion that offers the result of words. The context of words ends after completionTime.
func (env *Env) Completer(words func(ctx context.Context, given []string) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, given []string, _ string) ([]string, cobra.ShellCompDirective) {
		const none = cobra.ShellCompDirectiveNoFileComp
		if env.readEnvironment(cmd) != nil {
			return nil, none
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTime)
		defer cancel()
		// The shell shows the words as they are.
		safe := slices.DeleteFunc(words(ctx, given), func(word string) bool { return printable.Text(word) != word })
		return safe, none | cobra.ShellCompDirectiveKeepOrder
	}
}

// completeArgument completes an argument by what the usage of its command calls it.
func (env *Env) completeArgument(cmd *cobra.Command, given []string, typed string) ([]string, cobra.ShellCompDirective) {
	if _, limit := usageOf(cmd); limit >= 0 && len(given) >= limit {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	switch argumentName(cmd, len(given)) {
	case "PATH", "PREFIX", "TARGET":
		return env.completePath(cmd, given, typed)
	case "VERSION":
		return env.Completer(env.versionsOf)(cmd, given, typed)
	case "KEY", "WHO":
		return env.Completer(env.identities)(cmd, given, typed)
	case "PEER":
		return env.Completer(env.MemberNames)(cmd, given, typed)
	case "DIR":
		return nil, cobra.ShellCompDirectiveFilterDirs
	case "OPERATION":
		return []string{"read", "write", "rw"}, cobra.ShellCompDirectiveNoFileComp
	}
	return nil, cobra.ShellCompDirectiveDefault // names of files
}

// completePath completes a path from the agent, one segment at a time.
func (env *Env) completePath(cmd *cobra.Command, given []string, typed string) ([]string, cobra.ShellCompDirective) {
	more := false
	words, how := env.Completer(func(ctx context.Context, _ []string) (words []string) {
		words, more = env.nextSegments(ctx, typed)
		return words
	})(cmd, given, typed)
	if more {
		how |= cobra.ShellCompDirectiveNoSpace
	}
	return words, how
}

// nextSegments returns the completions of typed up to the next slash. More reports whether any of them has paths below it.
func (env *Env) nextSegments(ctx context.Context, typed string) (words []string, more bool) {
	typed = cmp.Or(typed, "/")
	prefix, err := record.CleanPrefix(typed[:strings.LastIndexByte(typed, '/')+1])
	if err != nil {
		return nil, false
	}
	r := &apiv1.ListRequest{Prefix: prefix, Names: true, Depth: 1, StartsWith: typed}
	_, err = env.Agent().Entries(ctx, r, func(e *apiv1.Entry) error {
		rest, ok := strings.CutPrefix(e.GetPath(), typed)
		if !ok {
			return nil
		}
		rest, _, deeper := strings.Cut(rest, "/")
		word := typed + rest
		if deeper {
			word, more = word+"/", true
		}
		if len(words) == 0 || words[len(words)-1] != word {
			words = append(words, word)
		}
		return nil
	})
	if err != nil { // the shell would take a part of the words for all, and might insert the only one
		return nil, false
	}
	return words, more
}

// versionsOf returns the versions of the first argument, each with what a shell shows beside it.
func (env *Env) versionsOf(ctx context.Context, given []string) (words []string) {
	if len(given) == 0 {
		return nil
	}
	r, err := Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: given[0], Limit: 50})
	if err != nil {
		return nil
	}
	for _, e := range r.GetEntries() {
		if !e.GetDropped() {
			words = append(words, ShortVersion(e.GetVersion())+"\t"+TimeOf(e.GetHlc())+" "+api.AuthorOf(e)+" "+ContentOf(e))
		}
	}
	return words
}

// identities returns the names in the policy, without those that are given already.
func (env *Env) identities(ctx context.Context, given []string) (words []string) {
	now, err := env.Policy(ctx)
	if err != nil || len(given) > 0 {
		return nil
	}
	for _, id := range now.All.Identities {
		words = append(words, id.Alias)
	}
	return words
}

// MemberNames returns the names of the hosts in the policy, for completing a first argument.
func (env *Env) MemberNames(ctx context.Context, given []string) (words []string) {
	now, err := env.Policy(ctx)
	if err != nil || len(given) > 0 {
		return nil
	}
	for _, host := range now.Members() {
		words = append(words, host.Alias)
	}
	return words
}
