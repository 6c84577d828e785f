package valuecmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// writeJSON is what put, rm and batch print.
type writeJSON struct {
	Version string `json:"version"`
	HLC     string `json:"hlc"`
	Paths   int64  `json:"paths"`
}

// printWrite prints the version of a write as JSON, and otherwise only on a terminal, as short as history prints it.
func printWrite(env *cli.Env, w *apiv1.WriteResponse, done string) {
	switch {
	case env.JSON():
		cli.PrintJSON(env.Stdout, writeJSON{Version: w.GetVersion(), HLC: w.GetHlc(), Paths: w.GetPaths()})
	case env.Stdout.IsTerminal() && !env.Quiet:
		fmt.Fprintf(env.Stdout, "%s, version %s\n", done, cli.ShortVersion(w.GetVersion()))
	}
}

// explainMissing adds to a "not found" error of a path how many paths lie below it and the command that takes them, or why it is gone.
func explainMissing(ctx context.Context, env *cli.Env, path string, err error, command string) error {
	e := api.ErrorOf(err)
	if e == nil || e.Code != api.CodeNotFound {
		return err
	}
	if below, err := cli.Ask(ctx, env, env.Agent().KV.Count, &apiv1.CountRequest{Prefix: path}); err == nil && below.GetCount() > 0 {
		return e.WithHint("paths below it: %d (%s %s)", below.GetCount(), command, shell.Quote(path))
	}
	r, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: path, Limit: 2})
	if err != nil || !r.GetEntries()[0].GetDeleted() {
		return e
	}
	last := r.GetEntries()[0]
	if last.GetExpires() != nil {
		return e.WithHint("it expired at %s; %s wrote it at %s", last.GetExpires().AsTime().Format(time.RFC3339), api.AuthorOf(last), cli.TimeOf(last.GetHlc()))
	}
	if slices.ContainsFunc(r.GetEntries(), (*apiv1.Entry).GetErased) {
		return e.WithHint("%s deleted it at %s, and its last value was erased", api.AuthorOf(last), cli.TimeOf(last.GetHlc()))
	}
	if slices.ContainsFunc(r.GetEntries(), (*apiv1.Entry).GetRegistration) {
		return e.WithHint("it was a registration, which %s deleted at %s", api.AuthorOf(last), cli.TimeOf(last.GetHlc()))
	}
	hlc, err := record.ParseHLC(last.GetHlc())
	if err != nil {
		return e
	}
	before := cli.FormatAt(hlc.Time().Add(-time.Millisecond))
	return e.WithHint("%s deleted it at %s; `syncagent restore %s --at %s` brings it back", api.AuthorOf(last), cli.TimeOf(last.GetHlc()), shell.Quote(path), shell.Quote(before))
}

// valueText returns the value of an entry on one line. Words in parentheses stand for a value that the entry does not have.
func valueText(e *apiv1.Entry) string {
	switch {
	case e.GetDeleted(), e.GetDropped(), e.GetAwaited():
		return "(" + cli.ContentOf(e) + ")"
	case e.GetLarge():
		return "(large)"
	}
	text := string(e.GetValue())
	plain := text != "" && text[0] != '"' && text[0] != '(' && text == strings.TrimSpace(text) &&
		utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
	if plain {
		return text
	}
	return strconv.Quote(text)
}
