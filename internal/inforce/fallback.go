package inforce

import (
	"context"

	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

// This file works out what agents of earlier releases do not answer.

// showOnAnyRelease asks again without the questions if the agent is too old to know their fields.
func showOnAnyRelease(ctx context.Context, show Show, request *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
	r, refusal := show(ctx, request)
	if api.CodeOf(refusal) != api.CodeBadRequest || proto.Size(request) == 0 {
		return r, refusal
	}
	r, err := show(ctx, &apiv1.ShowRequest{})
	if r.GetDecisions() != nil { // it knows the fields, so the request was wrong
		return nil, refusal
	}
	return r, err
}

func (p *Policy) decideForOldAgent(request *apiv1.ShowRequest) (*apiv1.Decisions, error) {
	return Decide(acl.CompileFile(p.Network, p.All), request, alone)
}

// RightsChange is what another text would do to rights. See apiv1.PreviewResponse.
type RightsChange struct {
	Rights           []acl.RightChange
	ReadLosses       []acl.ReadLoss
	ReturningReaders []string
}

// CompareForOldAgent completes a preview, which has counted the live paths. It cannot see invited hosts.
func (p *Policy) CompareForOldAgent(next *acl.File, live map[string]acl.Live) RightsChange {
	before, after := acl.CompileFile(p.Network, p.File), acl.CompileFile(p.Network, next)
	return RightsChange{acl.Diff(before, after), acl.ReadLosses(before, after, live), ReturningReaders(before, after)}
}
