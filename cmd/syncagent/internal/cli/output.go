package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
)

// PrintJSON writes v as one line of JSON. The type of v must always encode.
func PrintJSON(w io.Writer, v any) {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // stdout keeps its errors, and those of stderr cannot be reported
}

// Show prints one result. With -o json it prints result as a line; otherwise it calls text.
func (env *Env) Show(result any, text func()) {
	if env.JSON() {
		PrintJSON(env.Stdout, result)
	} else {
		text()
	}
}

// Passed prints that a check found no errors, unless --quiet is set.
func (env *Env) Passed(format string, args ...any) {
	if !env.Quiet {
		fmt.Fprintf(env.Stdout, format+"\n", args...)
	}
}

// ShowEach prints a list of results. With -o json it prints a line for each; otherwise it calls text once.
func ShowEach[T any](env *Env, results []T, result func(T) any, text func()) {
	if !env.JSON() {
		text()
		return
	}
	for _, one := range results {
		PrintJSON(env.Stdout, result(one))
	}
}

// ShowTable is ShowEach with a table for people. Without results it prints nothing.
func ShowTable[T any](env *Env, results []T, result func(T) any, head []string, row func(T) []string) {
	ShowEach(env, results, result, func() {
		var rows [][]string
		for _, one := range results {
			rows = append(rows, row(one))
		}
		if len(rows) > 0 {
			Table(env.Stdout, head, rows)
		}
	})
}

// MessageJSON returns a message of the API as -o json prints it.
func MessageJSON[M proto.Message](m M) any { return api.MessageJSON{Message: m} }

// MessagesJSON returns a list of messages of the API as -o json prints it. It is never null.
func MessagesJSON[M proto.Message](list []M) []api.MessageJSON {
	out := make([]api.MessageJSON, len(list))
	for i, m := range list {
		out[i] = api.MessageJSON{Message: m}
	}
	return out
}

// JSON reports whether -o json is set.
func (env *Env) JSON() bool { return env.Format == "json" }

// wantsJSON is JSON for errors that occur before the flags are parsed.
func (env *Env) wantsJSON(args []string) bool {
	early := pflag.NewFlagSet("", pflag.ContinueOnError)
	early.ParseErrorsAllowlist.UnknownFlags = true
	format := early.StringP("output", "o", os.Getenv("SYNCAGENT_OUTPUT"), "")
	_ = early.Parse(args) // what came until an error is good enough
	return env.JSON() || *format == "json"
}

// Note prints a message that is neither result nor error. --quiet suppresses it.
func (env *Env) Note(format string, args ...any) {
	if !env.Quiet {
		fmt.Fprintf(env.Stderr, "syncagent: "+format+"\n", args...)
	}
}

// Warn prints a warning, also with --quiet.
func (env *Env) Warn(format string, args ...any) {
	fmt.Fprintf(env.Stderr, "syncagent: warning: "+format+"\n", args...)
}

// Hint prints how to resolve a warning.
func (env *Env) Hint(format string, args ...any) {
	fmt.Fprintf(env.Stderr, "hint: "+format+"\n", args...)
}
