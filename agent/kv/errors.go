package kv

import (
	"errors"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/crdtstore"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// storeErrors are the codes for errors of the parts behind the API.
var storeErrors = []struct {
	is   error
	code api.Code
}{
	{crdtstore.ErrNotFound, api.CodeNotFound},
	{crdtstore.ErrNoPolicy, api.CodeNoPolicy},
	{crdtstore.ErrDenied, api.CodeDenied},
	{crdtstore.ErrPrecondition, api.CodePrecondition},
	{crdtstore.ErrModeUnknown, api.CodeModeUnknown},
	{crdtstore.ErrTooLarge, api.CodeTooLarge},
	{crdtstore.ErrClock, api.CodeClock},
	{crdtstore.ErrFormat, api.CodeOldVersion},
	{crdtstore.ErrDiskFull, api.CodeDiskFull},
	{crdtstore.ErrCorrupt, api.CodeCorrupt},
	{crdtstore.ErrBadCursor, api.CodeBadCursor},
	{crdtstore.ErrPolicy, api.CodeBadPolicy},
	{crdtstore.ErrClosed, api.CodeStopping},
}

// ErrorOf is api.ErrorOf that also knows the errors of the parts behind the API.
func ErrorOf(err error) *api.Error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*record.PathError](err); ok {
		return &api.Error{Code: api.CodeBadPath, Message: e.Error(), Hint: api.CodeBadPath.Hint(), Err: err}
	}
	if unknown, ok := errors.AsType[*crdtstore.UnknownError](err); ok {
		return unknownError(unknown, err)
	}
	if errors.Is(err, filemode.ErrWouldClose) || errors.Is(err, filemode.ErrGainsKey) {
		return api.WouldExpose(err)
	}
	for _, e := range storeErrors {
		if errors.Is(err, e.is) {
			return &api.Error{Code: e.code, Message: err.Error(), Hint: e.code.Hint(), Err: err}
		}
	}
	return api.ErrorOf(err)
}

// CodeOf returns the code of what ErrorOf returns, empty for nil.
func CodeOf(err error) api.Code {
	if err == nil {
		return ""
	}
	return ErrorOf(err).Code
}

// BadRequest returns an error about wrong input.
func BadRequest(format string, args ...any) error {
	return api.Errorf(api.CodeBadRequest, format, args...)
}

// Respond wraps the result of a call for Connect.
func Respond[T any](message *T, err error) (*connect.Response[T], error) {
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(message), nil
}
