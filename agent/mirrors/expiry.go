package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/sync/template"
)

// askAgent is a template.KeepRule that leaves the decision to the agent of this host.
type askAgent func(context.Context, *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error)

// Kept returns nothing without an agent on this host, or without the right to ask it.
func (ask askAgent) Kept(ctx context.Context, listed []template.Listed) (kept []template.Kept, err error) {
	for some := range slices.Chunk(listed, api.MaxKnown) {
		question := &apiv1.MirrorPreparation{}
		for _, v := range some {
			asked := &apiv1.ListedValue{Path: v.Path, Version: v.Version.String()}
			if !v.Renewed.IsZero() {
				asked.RenewedMs = v.Renewed.UnixMilli()
			}
			question.Missing = append(question.Missing, asked)
		}
		answer, err := ask(ctx, &apiv1.ReportMirrorRequest{Prepare: question})
		if kv.CodeOf(err) == api.CodeDenied { // nothing is known of other hosts, so expired values go
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		for _, v := range answer.GetKept() {
			kept = append(kept, template.Kept{
				Path: v.GetPath(), Renewed: time.UnixMilli(v.GetRenewedMs()), Members: int(v.GetMembers()), Heard: int(v.GetHeard()),
			})
		}
	}
	return kept, nil
}

// describeUnsetExpiry returns the message of the alarm about renewed values for which nobody has said whether they may outlast their
// expiry; empty if there are none. Only the operator knows whether they are backends or grants, and must not learn of the question in a
// network partition.
func (one *Mirror) describeUnsetExpiry() string {
	if !one.expiryUnset {
		return ""
	}
	paths := one.Renewed()
	lostIn := "an outage of the agent. To keep them, set strict_expiry: false"
	if one.template != nil {
		paths = one.template.Unprotected()
		lostIn = "a network partition or an outage of the agent. To keep them, list them with safeLs or safeTree, or set strict_expiry: false"
	}
	if len(paths) == 0 {
		return ""
	}
	which := slices.Min(paths)
	if len(paths) > 1 {
		which += fmt.Sprintf(" and %d more", len(paths)-1)
	}
	return fmt.Sprintf("it has renewed values (%s), which would expire during %s. If they must expire, set strict_expiry: true", which, lostIn)
}

// describeKept returns the message of the alarm about values that stay after their expiry; empty if none do.
func describeKept(values []template.Kept) string {
	if len(values) == 0 {
		return ""
	}
	first, which := values[0], values[0].Path+" has expired, and stays"
	if len(values) > 1 {
		which = fmt.Sprintf("%s and %d more have expired, and stay", first.Path, len(values)-1)
	}
	if 2*first.Heard >= first.Members {
		return which + " in the file: a later version is on its way"
	}
	return fmt.Sprintf("%s in the file: since then this host has heard from only %d of the %d members that it was in touch with",
		which, first.Heard, first.Members)
}

// DescribeEmptyLists says which safe lists have no value, and what the text has for them. It is empty if there are none.
func DescribeEmptyLists(lists []template.EmptyList) string {
	const most = 5
	var parts []string
	for _, l := range lists[:min(len(lists), most)] {
		outcome := "is empty"
		if len(l.Kept) > 0 {
			outcome = "keeps its last items"
		}
		parts = append(parts, fmt.Sprintf("no value at %s, so that list %s", l.Prefix, outcome))
	}
	if len(lists) > most {
		parts = append(parts, fmt.Sprintf("and %d more", len(lists)-most))
	}
	return strings.Join(parts, "; ")
}
