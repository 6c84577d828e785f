package api

import (
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
)

// ModeTemplate is the mode of a mirror that renders a template.
const ModeTemplate = "template"

// ServicesPrefix is where `syncagent services apply` publishes the services of groups.
const ServicesPrefix = "/syncagent/services"

// The mirror that follows ServicesPrefix is FollowerName in the status and in alarms, or FollowerUnit if another mirror has that name.
const (
	FollowerName = "services"
	FollowerUnit = "syncagent-services"
)

// WithoutQuotes returns a status with names of paths, and without what can quote values or secrets: commands, what they printed,
// and why a template cannot be rendered.
func WithoutQuotes(r *apiv1.StatusResponse) *apiv1.StatusResponse {
	out := proto.CloneOf(r)
	for _, m := range out.Mirrors {
		m.LastOutput = ""
		if m.Mode != ModeTemplate {
			continue
		}
		m.LastError, m.Reason = "", nil
		for _, a := range out.Alarms {
			if a.Subject == m.Name {
				a.Message, a.Reason, a.Deadline = "", nil, nil
			}
		}
	}
	for i, t := range out.Triggers {
		out.Triggers[i] = &apiv1.Trigger{Path: t.Path, Runs: t.Runs, LastExit: t.LastExit, Pending: t.Pending, SplayMs: t.SplayMs}
	}
	return out
}
