package server

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
)

// infoOf returns an error as callers get it.
func infoOf(err error) *apiv1.ErrorInfo {
	e := kv.ErrorOf(err)
	info := &apiv1.ErrorInfo{Code: string(e.Code), Message: e.Message, Hint: e.Hint}
	api.RepairText(info)
	return info
}

// toConnect returns the error that Connect sends, with an ErrorInfo as its detail.
func toConnect(err error) *connect.Error {
	if c, ok := errors.AsType[*connect.Error](err); ok {
		return c // Connect's own: malformed message, too large, unknown method
	}
	info := infoOf(err)
	c := connect.NewError(api.Code(info.Code).Connect(), errors.New(info.Message))
	if api.Code(info.Code) == api.CodePrecondition {
		c.Meta().Set(api.SignAgainHeader, strconv.FormatBool(errors.Is(err, crdtstore.ErrSignAgain)))
	}
	detail, derr := connect.NewErrorDetail(info)
	if derr == nil {
		c.AddDetail(detail)
	}
	return c
}

// statusError is an error of a raw request with a status that its code does not have.
type statusError struct {
	error
	status int
	allow  string // methods that are known here
}

func (e statusError) Unwrap() error { return e.error }

// checkMethod returns an error unless a raw request has one of the methods. Its status was 400 in all releases, and scripts may ask for it.
func checkMethod(r *http.Request, known ...string) error {
	if slices.Contains(known, r.Method) {
		return nil
	}
	list := strings.Join(known, ", ")
	return statusError{kv.BadRequest("method %s is not known here: want %s", r.Method, list), http.StatusBadRequest, list}
}

// writeHTTPError answers a raw request with an error as JSON.
func writeHTTPError(w http.ResponseWriter, err error) {
	info := infoOf(err)
	w.Header().Set("Content-Type", "application/json")
	status := api.Code(info.Code).HTTP()
	if own, ok := errors.AsType[statusError](err); ok {
		status = own.status
		if own.allow != "" {
			w.Header().Set("Allow", own.allow)
		}
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"error": api.MessageJSON{Message: info}}) // the caller may be gone
}
