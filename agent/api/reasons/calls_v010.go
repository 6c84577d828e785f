package reasons

import (
	"context"
	"sync/atomic"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
)

// This file converts the calls of the API, whose other end may be a command, a service or an agent of 0.10.0.

const (
	// fieldsHeader marks the answers of an agent that sends reasons as fields. Their texts are then never taken apart.
	fieldsHeader = "Syncagent-Reasons"
	// reportsV010 is the revision of the reports of a service of 0.10.0, and of the answers of its agent.
	reportsV010 = 9
)

// ServerV010 returns the interceptor for the handlers of an agent.
func ServerV010() connect.Interceptor {
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
			if report, is := request.Any().(*apiv1.ReportMirrorRequest); is {
				FromV010(report, report.GetRevision() <= reportsV010)
			}
			answer, err := next(ctx, request)
			if err != nil {
				return nil, err
			}
			if hasReasons(answer.Any()) {
				ToV010(answer.Any())
				answer.Header().Set(fieldsHeader, "fields")
			}
			return answer, nil
		}
	})
}

// hasReasons reports whether an answer is of a type that can have reasons.
func hasReasons(answer any) bool {
	switch answer.(type) {
	case *apiv1.StatusResponse, *apiv1.WaitResponse, *apiv1.RolloutResponse, *apiv1.HostsResponse, *apiv1.ReportMirrorResponse:
		return true
	}
	return false
}

// ClientV010 returns the interceptor for the calls of one client.
func ClientV010() connect.Interceptor {
	var oldAgent atomic.Bool // by its last answer to a report
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
			report, isReport := request.Any().(*apiv1.ReportMirrorRequest)
			if isReport {
				ToV010(report)
				if oldAgent.Load() {
					dropFields(report)
				}
			}
			answer, err := next(ctx, request)
			if isReport && connect.CodeOf(err) == connect.CodeInvalidArgument && dropFields(report) {
				answer, err = next(ctx, request)
			}
			if err != nil {
				return nil, err
			}
			if m, is := answer.Any().(*apiv1.ReportMirrorResponse); is && m.GetRevision() > 0 {
				oldAgent.Store(m.GetRevision() <= reportsV010)
			}
			FromV010(answer.Any(), answer.Header().Get(fieldsHeader) == "")
			return answer, nil
		}
	})
}

// dropFields takes the fields out of a report for which an agent of 0.10.0 refuses all of it, and reports whether it had any.
func dropFields(r *apiv1.ReportMirrorRequest) (dropped bool) {
	for _, p := range placesIn(r) {
		dropped = dropped || *p.reason != nil
		*p.reason = nil
	}
	if r.GetMirror().GetProbing() {
		r.Mirror.Probing, dropped = false, true
	}
	if r.GetMirror().GetFileMode() != 0 {
		r.Mirror.FileMode, dropped = 0, true
	}
	r.Revision = min(r.GetRevision(), reportsV010)
	return dropped
}
