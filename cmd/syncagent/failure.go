package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/crdtstore/record"
)

// Exit codes are part of the released interface.
const (
	exitOK           = 0
	exitError        = 1
	exitUsage        = 2 // all wrong input: flags, paths, config, values over a limit, tokens, policy texts, key file modes
	exitNotFound     = 3
	exitDenied       = 4
	exitUnreachable  = 5
	exitPrecondition = 6
	exitReplicas     = 7 // stored, but not yet by as many agents as requested
	exitPartly       = 8 // some of many failed
	exitInterrupted  = 130
)

// exitCodes maps codes to exit codes; all others exit with exitError. Some codes are only of this program.
var exitCodes = map[api.Code]int{
	api.CodeNotFound:     exitNotFound,
	api.CodeDenied:       exitDenied,
	api.CodeNoPolicy:     exitDenied,
	api.CodeUnreachable:  exitUnreachable,
	api.CodeStopping:     exitUnreachable,
	api.CodePrecondition: exitPrecondition,
	"held":               exitPrecondition,
	"taken_back":         exitPrecondition,
	"would_lose":         exitPrecondition,
	api.CodeReplicas:     exitReplicas,
	"partly":             exitPartly,
	"interrupted":        exitInterrupted,
	api.CodeBadPath:      exitUsage,
	api.CodeBadRequest:   exitUsage,
	api.CodeBadPolicy:    exitUsage,
	api.CodeBadCursor:    exitUsage,
	api.CodeTooLarge:     exitUsage,
	api.CodeBadConfig:    exitUsage,
	api.CodeBadKeyFile:   exitUsage,
	api.CodeBadBackup:    exitUsage,
	"usage":              exitUsage,
	"bad_import":         exitUsage,
	"bad_template":       exitUsage,
	"bad_token":          exitUsage,
	"bad_trigger":        exitUsage,
}

func usagef(format string, args ...any) *api.Error { return api.Errorf("usage", format, args...) }

// exitCode returns that of an error.
func exitCode(e *api.Error) int {
	if exit, ok := exitCodes[e.Code]; ok && !errors.Is(e, errInForce) {
		return exit
	}
	return exitError
}

// hostProgressError is the progress of each host, for programs. The error of --wait wraps it.
type hostProgressError []message

func (hostProgressError) Error() string { return "some hosts are not done" }

// classify returns err as the user sees it. Only an error that the end of ctx caused counts as interrupted.
func classify(ctx context.Context, err error) *api.Error {
	e := &api.Error{Code: "failed", Message: err.Error(), Err: err}
	known, own := errors.AsType[*api.Error](err)
	_, isCall := errors.AsType[*connect.Error](err)
	switch {
	case isCall || !own && errors.Is(err, context.DeadlineExceeded):
		*e = *api.ErrorOf(err) // what is wrapped around it is Connect's
	case own:
		e.Code, e.Hint = known.Code, known.Hint
	}
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || e.Code == api.CodeCanceled) {
		return &api.Error{Code: "interrupted", Message: "interrupted", Err: err}
	}
	if e.Code != "failed" {
		return e
	}
	if bad, ok := errors.AsType[*record.PathError](err); ok {
		e.Code, e.Hint = api.CodeBadPath, api.CodeBadPath.Hint()
		if typesetFlag(bad.Path) {
			e.Hint = typesetHint
		} else if whole := strings.TrimRight(bad.Path, "/"); whole != bad.Path && record.CheckPath(whole) == nil {
			e.Hint = "a path has no / at its end: " + whole + ", or " + whole + "/NAME for one below it"
		}
	}
	return e
}

// printError writes an error as text, followed with json by one line of JSON.
func printError(w io.Writer, e *api.Error, hosts hostProgressError, json bool) {
	fmt.Fprintf(w, "syncagent: error: %s\n", e.Message)
	for line := range strings.Lines(e.Hint) {
		fmt.Fprintf(w, "hint: %s\n", strings.TrimRight(line, "\n"))
	}
	if json {
		out := map[string]any{"error": map[string]string{"code": string(e.Code), "message": e.Message, "hint": e.Hint}}
		if hosts != nil {
			out["hosts"] = hosts
		}
		printJSON(w, out)
	}
}

// fileFailure describes an error with a file that the user named, without Go's "open x:".
func fileFailure(what, name string, err error) *api.Error {
	return api.Errorf("file", "read %s %s: %w", what, name, convert.Reason(err))
}

// makeFailure is fileFailure for a file or directory that could not be created.
func makeFailure(what, name string, err error) *api.Error {
	return api.Errorf("file", "make %s %s: %w", what, name, convert.Reason(err))
}
