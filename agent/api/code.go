package api

import (
	"net/http"

	"connectrpc.com/connect"
)

// Code says what kind of error it is. Codes are stable: programs and exit codes depend on them.
type Code string

// The codes that an agent answers with.
const (
	CodeInternal     Code = "internal"
	CodeNotFound     Code = "not_found"
	CodeDenied       Code = "denied"       // the policy forbids it, whether or not the path exists
	CodeNoPolicy     Code = "no_policy"    // nothing is allowed before a policy arrived
	CodeBadPath      Code = "bad_path"     // also a bad prefix
	CodeBadRequest   Code = "bad_request"  // any other wrong input
	CodeBadPolicy    Code = "bad_policy"   // a policy text with errors, or without a signature that counts here
	CodeBadCursor    Code = "bad_cursor"   // not a cursor at all; an outdated one is no error
	CodePrecondition Code = "precondition" // the path has another version, or the policy's serial is too low
	CodeTooLarge     Code = "too_large"
	CodeClock        Code = "clock"
	CodeOldVersion   Code = "old_version"
	CodeDiskFull     Code = "disk_full"
	CodeCorrupt      Code = "corrupt"
	CodeStopping     Code = "stopping" // the agent is going down
	CodeBusy         Code = "busy"     // too many requests at once
	CodeTimeout      Code = "timeout"
	CodeCanceled     Code = "canceled"
	CodeBadConfig    Code = "bad_config"   // a reload found a fault
	CodeNotArrived   Code = "not_arrived"  // the answer depends on a value that this agent knows of, and does not have yet
	CodeModeUnknown  Code = "mode_unknown" // a put has to name a mode: its path may be private, or is public and would get a secret
	CodeReadsLess    Code = "reads_less"   // this agent may read less than the caller, who can ask another: see WholeHeader
)

// The codes of what fails on the host of the caller, or while an agent starts.
const (
	CodeUnreachable Code = "unreachable" // no agent at the address
	CodeBadKeyFile  Code = "bad_key_file"
	CodeNoKeyFile   Code = "no_key_file"
	CodeInUse       Code = "in_use"   // a port, socket or data directory has another owner
	CodeReplicas    Code = "replicas" // a write is made, but not known to be where it was waited for

	CodeBadBackup    Code = "bad_backup" // not a backup, or cut off, or changed
	CodeWrongNetwork Code = "wrong_network"
)

// answers is the one table between codes, Connect and HTTP. The hint is for errors that have none of their own.
var answers = map[Code]struct {
	connect connect.Code
	http    int
	hint    string
}{
	CodeInternal: {connect.CodeInternal, http.StatusInternalServerError, "the agent's log says more"},
	CodeNotFound: {connect.CodeNotFound, http.StatusNotFound, ""},
	CodeNoPolicy: {connect.CodePermissionDenied, http.StatusForbidden,
		"syncagent status on the host says what it waits for: an admin, or an answer of a member"},
	CodeDenied: {connect.CodePermissionDenied, http.StatusForbidden,
		"`syncagent acl can NAME read PATH`, or write, says which rules count; an admin changes them with `syncagent acl apply`"},
	CodePrecondition: {connect.CodeFailedPrecondition, http.StatusPreconditionFailed,
		"syncagent get -o json prints what is there now, and its version"},
	CodeNotArrived: {connect.CodeFailedPrecondition, http.StatusConflict,
		"repeat it when a host that has the value is connected, or run it there; `syncagent hosts` shows which hosts lack values\n" +
			"if that host is gone for good, `syncagent acl retire NAME --drop` ends the wait within a few minutes"},
	CodeModeUnknown: {connect.CodeFailedPrecondition, http.StatusConflict,
		"name the mode once, as in `syncagent put PATH @FILE --mode 0600`, or with --mode default for a public value; in HTTP that is X-Syncagent-Mode\n" +
			"unless the path was erased, it is also enough to repeat the write when a host that may read the path is connected, and this host has synced"},
	CodeReadsLess: {connect.CodePermissionDenied, http.StatusForbidden, "ask an agent that may read all of the prefix"},
	CodeTooLarge:  {connect.CodeInvalidArgument, http.StatusRequestEntityTooLarge, ""},
	CodeClock: {connect.CodeUnavailable, http.StatusServiceUnavailable,
		"compare the clocks of the agent's host and its peers (date -u), and fix the time service where it is wrong; " +
			"if all are right, run syncagent doctor --reset-clock there"},
	CodeOldVersion: {connect.CodeFailedPrecondition, http.StatusServiceUnavailable,
		"install the version of syncagent that the other hosts run"},
	CodeDiskFull: {connect.CodeResourceExhausted, http.StatusInsufficientStorage,
		"free space on the disk of data_dir, or lower store.min_free"},
	CodeCorrupt: {connect.CodeDataLoss, http.StatusInternalServerError,
		"the value is fetched again if another host has it; check the disk and syncagent status"},
	CodeBadCursor: {connect.CodeInvalidArgument, http.StatusBadRequest, "leave the cursor out to start from the present state"},
	CodeBadPolicy: {connect.CodeInvalidArgument, http.StatusBadRequest, "syncagent acl check lists what is wrong with a policy"},
	CodeStopping:  {connect.CodeUnavailable, http.StatusServiceUnavailable, ""},
	CodeTimeout: {connect.CodeDeadlineExceeded, http.StatusGatewayTimeout,
		"allow it more time (--timeout); syncagent status and syncagent doctor tell how the agent is"},
	CodeCanceled:   {connect.CodeCanceled, 499, ""},
	CodeBadPath:    {connect.CodeInvalidArgument, http.StatusBadRequest, "a path looks like /certs/web/tls.key"},
	CodeBadRequest: {connect.CodeInvalidArgument, http.StatusBadRequest, ""},
	CodeBusy:       {connect.CodeResourceExhausted, http.StatusServiceUnavailable, "try again, or raise limits.requests or limits.watches"},
}

// Connect returns the code of Connect and gRPC for c. Codes without one of their own are internal errors, here and in HTTP.
func (c Code) Connect() connect.Code {
	if a, ok := answers[c]; ok {
		return a.connect
	}
	return connect.CodeInternal
}

// HTTP returns the status for c.
func (c Code) HTTP() int {
	if a, ok := answers[c]; ok {
		return a.http
	}
	return http.StatusInternalServerError
}

// Hint returns what generally helps against errors of this code; it may be empty.
func (c Code) Hint() string { return answers[c].hint }
