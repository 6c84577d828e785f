package api

import (
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// UnknownField is the message of an agent that is older than its caller. The agent has then done nothing.
const UnknownField = "the request has a field that this agent does not know"

// FilesHeader is the header of requests by those who keep files of this host: with any value, the agent answers with what the files
// show. That differs from what it shows otherwise while a rollout has reached the host.
const FilesHeader = "Syncagent-Files"

// WholeHeader is the header of a caller that can choose among agents. With it, a list, count or watch fails with CodeReadsLess instead
// of leaving out what the caller may read and the agent may not. An answer with the header sends the caller on: the call has failed
// without storing anything, and another agent may serve it.
const WholeHeader = "Syncagent-Whole"

// SendOnHeader takes the place of WholeHeader in the answer to an unsigned write. Unlike a read, such a write is not repeated
// on a third agent if the connection to the second one breaks.
const SendOnHeader = "Syncagent-Send-On"

// The values of WholeHeader.
const (
	WholeRights = "rights" // fail if the agent has fewer rights below the prefix, or does not get the writes of other hosts
	WholeValues = "values" // fail only if such paths exist at present
	WholeUnfit  = "unfit"  // in an answer: the agent does not get the writes of other hosts
)

// RenewalsHeader has the agent show a renewed value under the first version that it saw. Any value turns it on, and so does FilesHeader.
const RenewalsHeader = "Syncagent-Renewals"

// KeepAliveHeader has a Watch send a message without events every 15 seconds, for proxies that do not count pings. Any value turns it on.
// Other callers may rely on an event in each message.
const KeepAliveHeader = "Syncagent-Keep-Alive"

// CompleteHeader says, with true or false, whether the write of a Put, Upload, Delete or Batch is complete: no other write belongs with it, so
// the default debounce does not delay commands. Without it only a small Batch is.
const CompleteHeader = "Syncagent-Complete"

// SignAgainHeader comes with an error of CodePrecondition. It says, with true or false, whether only the time of a relayed write is at
// fault, so that it may pass with a new signature.
const SignAgainHeader = "Syncagent-Sign-Again"

// Complete returns what the value of a CompleteHeader says, or unsaid if that is neither true nor false.
func Complete(header string, unsaid bool) bool {
	return header == "true" || header != "false" && unsaid
}

// Limits of one request.
const (
	MaxKnown  = 1000 // versions in a KnownRequest
	MaxListed = 1024 // paths in a ListRequest
)

// CheckMode refuses a put whose mode is none, or that asks for a mode and for the default.
func CheckMode(r *apiv1.PutRequest) error {
	if r.Mode != nil && (*r.Mode == 0 || *r.Mode > 0o777 || r.GetDefaultMode()) {
		return Errorf(CodeBadRequest, "mode of %s: want permission bits from 0001 to 0777 or default_mode, not %04o", r.GetPath(), *r.Mode)
	}
	return nil
}

// Expiry returns when the value of a put expires, the zero time for never.
func Expiry(r *apiv1.PutRequest, now time.Time) (time.Time, error) {
	var t time.Time
	switch e := r.GetExpiry().(type) {
	case *apiv1.PutRequest_Expires:
		if err := e.Expires.CheckValid(); err != nil {
			return t, Errorf(CodeBadRequest, "not a valid time")
		}
		t = e.Expires.AsTime()
	case *apiv1.PutRequest_Ttl:
		if err := e.Ttl.CheckValid(); err != nil {
			return t, Errorf(CodeBadRequest, "not a valid duration")
		}
		t = now.Add(e.Ttl.AsDuration())
	default:
		return t, nil
	}
	if r.GetReload() { // mirrors would take it for a renewal
		return t, Errorf(CodeBadRequest, "a value that expires cannot force a reload")
	}
	if !t.After(now) {
		return t, Errorf(CodeBadRequest, "expiry must lie in the future")
	}
	return t, nil
}

// PermitContext is what a client signs the hash of a permit with, in the form of package record.
const PermitContext = "syncagent upload v1\n"

// PermitHash returns what a client signs to show whose key it has, before it sends a large value for these paths. Hlc is
// the agent's time, from Clock.
func PermitHash(hlc uint64, paths ...string) [32]byte {
	return sha256.Sum256(append(binary.BigEndian.AppendUint64(nil, hlc), strings.Join(paths, "\n")...))
}

// NetworkHeader names the network that a request is meant for. An agent of another one refuses it with CodeWrongNetwork. The answer to
// such a request has the agent's network in the same header.
const NetworkHeader = "Syncagent-Network"

// RestPath is where an idle service sends its signs of life in place of reports: a POST to RestPath/ID, with the ID of its reports. The body
// has one byte for each sign. The service ends the body when it has news, and the agent ends its answer when it wants a report.
const RestPath = "/v1/rest"
