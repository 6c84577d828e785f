package agent

import (
	"errors"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
)

// Programs of earlier releases name these types and compare these codes, so they stay defined in this package: by the rules of
// apidiff, an alias of a type in another package is a change. All other code has the types of package api; errors change their
// type where they leave this package.

// Code says what kind of error it is. Codes are stable: programs and exit codes depend on them.
type Code string

// The codes; package api says what they mean.
const (
	CodeInternal     = Code(api.CodeInternal)
	CodeNotFound     = Code(api.CodeNotFound)
	CodeDenied       = Code(api.CodeDenied)
	CodeNoPolicy     = Code(api.CodeNoPolicy)
	CodeBadPath      = Code(api.CodeBadPath)
	CodeBadRequest   = Code(api.CodeBadRequest)
	CodeBadPolicy    = Code(api.CodeBadPolicy)
	CodeBadCursor    = Code(api.CodeBadCursor)
	CodePrecondition = Code(api.CodePrecondition)
	CodeTooLarge     = Code(api.CodeTooLarge)
	CodeClock        = Code(api.CodeClock)
	CodeOldVersion   = Code(api.CodeOldVersion)
	CodeDiskFull     = Code(api.CodeDiskFull)
	CodeCorrupt      = Code(api.CodeCorrupt)
	CodeStopping     = Code(api.CodeStopping)
	CodeBusy         = Code(api.CodeBusy)
	CodeTimeout      = Code(api.CodeTimeout)
	CodeCanceled     = Code(api.CodeCanceled)
	CodeBadConfig    = Code(api.CodeBadConfig)

	CodeUnreachable = Code(api.CodeUnreachable)
	CodeBadKeyFile  = Code(api.CodeBadKeyFile)
	CodeNoKeyFile   = Code(api.CodeNoKeyFile)
	CodeInUse       = Code(api.CodeInUse)

	CodeBadBackup    = Code(api.CodeBadBackup)
	CodeWrongNetwork = Code(api.CodeWrongNetwork)
)

// Error is an error for people and programs.
type Error struct {
	Code    Code
	Message string // lower case, no full stop
	Hint    string // what to do about it, with a command or config key; may be empty
	Err     error  // what caused it, may be nil; Message says enough of it
}

func (e *Error) Error() string { return e.Message }

func (e *Error) Unwrap() error { return e.Err }

// As lets errors.As find e as an *api.Error.
func (e *Error) As(target any) bool {
	t, ok := target.(**api.Error)
	if ok {
		*t = &api.Error{Code: api.Code(e.Code), Message: e.Message, Hint: e.Hint, Err: e.Err}
	}
	return ok
}

// ErrorOf returns the *Error in err, else makes one of what a call of the API returned: the agent's own if it sent one.
// It returns nil for nil.
func ErrorOf(err error) *Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	return errorFrom(kv.ErrorOf(err))
}

func errorFrom(e *api.Error) *Error {
	return &Error{Code: Code(e.Code), Message: e.Message, Hint: e.Hint, Err: e.Err}
}

// released returns err such that errors.As finds an *Error where err holds an *api.Error.
func released(err error) error {
	e, ok := errors.AsType[*api.Error](err)
	if _, has := errors.AsType[*Error](err); !ok || has {
		return err
	}
	if error(e) == err { //nolint:errorlint // it is not wrapped
		return errorFrom(e)
	}
	return withError{err, errorFrom(e)}
}

// releasedWith is released for the results of a function.
func releasedWith[T any](v T, err error) (T, error) { return v, released(err) }

// withError is an error that holds an *Error beside what it wraps.
type withError struct {
	error
	held *Error
}

func (e withError) Unwrap() []error { return []error{e.error, e.held} }

// EntryJSON is an entry as programs get it from the command line and over plain HTTP. Its keys are a contract.
type EntryJSON api.EntryJSON

// NewEntryJSON makes it of an entry.
func NewEntryJSON(e *apiv1.Entry) EntryJSON { return EntryJSON(api.NewEntryJSON(e)) }

// EventJSON is an event of a watch in the same places.
type EventJSON api.EventJSON

// NewEventJSON makes it of an event.
func NewEventJSON(e *apiv1.Event) EventJSON { return EventJSON(api.NewEventJSON(e)) }

// EventName returns put, delete, synced, reset or policy.
func EventName(t apiv1.EventType) string { return api.EventName(t) }
