package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/internal/sys/ioerr"
)

// Exit codes are part of the released interface.
const (
	ExitOK           = 0
	ExitError        = 1
	ExitUsage        = 2 // all wrong input: flags, paths, config, values over a limit, tokens, policy texts, key file modes
	ExitNotFound     = 3
	ExitDenied       = 4
	ExitUnreachable  = 5
	ExitPrecondition = 6
	ExitReplicas     = 7  // stored, but not yet by as many agents as requested
	ExitPartly       = 8  // some of many failed
	ExitNotArrived   = 9  // the result depends on a value that has not arrived on this host
	ExitDiffers      = 10 // of plan: applying the file would change something
	ExitInterrupted  = 130
)

// exitCodes maps codes to exit codes; all others exit with ExitError. Some codes are only of this program.
var exitCodes = map[api.Code]int{
	api.CodeNotFound:     ExitNotFound,
	api.CodeDenied:       ExitDenied,
	api.CodeReadsLess:    ExitDenied,
	api.CodeNoPolicy:     ExitDenied,
	api.CodeUnreachable:  ExitUnreachable,
	api.CodeStopping:     ExitUnreachable,
	api.CodePrecondition: ExitPrecondition,
	api.CodeModeUnknown:  ExitPrecondition,
	"held":               ExitPrecondition,
	"taken_back":         ExitPrecondition,
	"would_lose":         ExitPrecondition,
	api.CodeReplicas:     ExitReplicas,
	"partly":             ExitPartly,
	api.CodeNotArrived:   ExitNotArrived,
	"not_applied":        ExitDiffers,
	"interrupted":        ExitInterrupted,
	api.CodeBadPath:      ExitUsage,
	api.CodeBadRequest:   ExitUsage,
	api.CodeBadPolicy:    ExitUsage,
	api.CodeBadCursor:    ExitUsage,
	api.CodeTooLarge:     ExitUsage,
	api.CodeBadConfig:    ExitUsage,
	api.CodeBadKeyFile:   ExitUsage,
	api.CodeBadBackup:    ExitUsage,
	"usage":              ExitUsage,
	"bad_import":         ExitUsage,
	"bad_template":       ExitUsage,
	"bad_token":          ExitUsage,
	"bad_trigger":        ExitUsage,
}

// Usagef returns an error for a wrong command line, with the exit code ExitUsage.
func Usagef(format string, args ...any) *api.Error { return api.Errorf("usage", format, args...) }

// NeedsLinux returns the error for a command or flag that the client lacks.
func NeedsLinux(what string) *api.Error {
	return Usagef("%s needs the program for Linux; this one is only a client", what).WithHint("run it on a host, for example through ssh")
}

// ExitCode returns the exit code for an error that Classify returned.
func ExitCode(e *api.Error) int {
	if exit, ok := exitCodes[e.Code]; ok && !errors.Is(e, ErrPolicyInForce) {
		return exit
	}
	return ExitError
}

// HostProgressError lists the progress of each host. The error of --wait wraps it, and -o json prints it beside the error.
type HostProgressError []api.MessageJSON

func (HostProgressError) Error() string { return "some hosts are not done" }

// Classify returns err with the code, message and hint that the user sees. An error counts as an interruption only if the end of ctx
// caused it.
func Classify(ctx context.Context, err error) *api.Error {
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

// printError writes an error as text, wrapped as Fit does, followed with json by one line of JSON.
func printError(w io.Writer, e *api.Error, hosts HostProgressError, json bool, width int) {
	fmt.Fprintln(w, Fit("syncagent: error: "+e.Message, width))
	for line := range strings.Lines(e.Hint) {
		fmt.Fprintln(w, Fit("hint: "+strings.TrimRight(line, "\n"), width))
	}
	if json {
		out := map[string]any{"error": map[string]string{"code": string(e.Code), "message": e.Message, "hint": e.Hint}}
		if hosts != nil {
			out["hosts"] = hosts
		}
		PrintJSON(w, out)
	}
}

// ReadFailure returns the error for a file that could not be read. What names its role, such as "policy".
func ReadFailure(what, name string, err error) *api.Error {
	return api.Errorf("file", "read %s %s: %w", what, name, ioerr.Reason(err))
}

// CreateFailure is ReadFailure for a file or directory that could not be created.
func CreateFailure(what, name string, err error) *api.Error {
	return api.Errorf("file", "make %s %s: %w", what, name, ioerr.Reason(err))
}

// ErrPolicyInForce marks errors in the policy in force. They exit with ExitError instead of ExitUsage, because the command line is not
// at fault.
var ErrPolicyInForce = errors.New("the policy is in force")
