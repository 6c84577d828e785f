package mirrors

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
)

// A service is a mirror in a process of its own, which sends its agent a report: an apiv1.ReportMirrorRequest. An agent refuses a whole
// report if it has one unknown field. So each agent names the revision of reports that it understands, and forEarlierAgent removes all
// later fields. This file checks that it forgets none.

// fieldsByRevision lists the fields that each revision has added to the report, by message. Never add to a revision that is released.
var fieldsByRevision = [reportRevision + 1]map[string]string{
	0: {
		"ReportMirrorRequest": "id mirror triggers answers result include exclude uses ended waves hold_ms waiting",
		"Mirror":              "prefix dir mode state files pending last_error name last_output replaced notes rollouts waves_ms",
		"Trigger":             "path command runs last_exit pending last_output splay_ms",
		"MirrorAnswer":        "path version left_out file_version missing trial due fault fault_version trigger_fault",
		"MirrorResult":        "id held removals start_anew error changes",
		"ResetMirrorResponse": "dir prefix writes puts",
		"ErrorInfo":           "code message hint",
		"WaitingValue":        "path version had",

		// These are only in the result of the command list_holds, so an agent that gets them has asked for them.
		"MirrorHolds": "holds on_trial",
		"MirrorHold":  "kind count paths",
	},
	1: {"ReportMirrorRequest": "tests share_output refused behind behind_known grounds", "Mirror": "unchecked"},
	2: {"Mirror": "cause"},
	3: {"ReportMirrorRequest": "try_result"},
	4: {
		"ReportMirrorRequest": "revision state",
		"Mirror":              "waits verdict public_error probe_ms",
		"MirrorAnswer":        "verdict next fault_kind aside",
		"MirrorState":         "journal volume boot faults last unsettled template commands waiting_aside unrendered commands_ms changed_ms",
		"MirrorFault":         "code message",
		"Verdict":             "result why failure tests template in_turn change age_ms",
	},
	5: {"MirrorAnswer": "unmanaged"},
	6: {"Mirror": "probe_fails"},
	7: {"Mirror": "restart_lock lock_wait", "MirrorState": "lacks_lock lock_only", "MirrorHolds": "locked", "MirrorHold": "only_lock"},
	8: {"MirrorAnswer": "same_text"},
}

// needNoRevision has the fields that a service never sends to an agent that lacks them, with the reason.
var needNoRevision = map[string]string{
	"ReportMirrorRequest.prepare":    "it is a request of its own, and no part of a report",
	"ReportMirrorRequest.held_files": "it is a request of its own, and no part of a report",
	"MirrorResult.holds":             "it answers the command list_holds",
	"MirrorResult.copies":            "it answers the command copies",
	"MirrorResult.skipped_lock":      "it answers the command skip_lock",
	"MirrorResult.released":          "it counts expired values that the agent has kept in a template, which earlier agents never do",
	"Mirror.service":                 "only the agent sets it",
	"WaitingValue.command":           "only agents send it, to each other",
	"WaitingValue.content":           "only agents send it, to each other",
}

func TestEarlierAgentGetsExactlyTheFieldsThatItKnows(t *testing.T) {
	t.Parallel()
	since := map[string]int{}
	for revision, messages := range fieldsByRevision {
		for message, fields := range messages {
			for field := range strings.FieldsSeq(fields) {
				since[message+"."+field] = revision
			}
		}
	}
	for _, field := range fieldsIn(fullReport().ProtoReflect()) {
		if _, listed := since[field]; !listed {
			t.Errorf("%s is new, and a released agent would refuse the report. Raise reportRevision in state_wire.go unless it is "+
				"unreleased, clear the field in forEarlierAgent in state_earlier.go, and list it in fieldsByRevision of this test", field)
		}
	}
	for revision := range reportRevision + 1 {
		r := fullReport()
		forEarlierAgent(r, uint32(revision), progress.LastTry{Result: progress.ResultRefused, Grounds: progress.FailureCheck})
		sent := fieldsIn(r.ProtoReflect())
		for _, field := range slices.Sorted(maps.Keys(since)) {
			isSent, isKnown := slices.Contains(sent, field), since[field] <= revision
			if isSent && !isKnown {
				t.Errorf("an agent of revision %d would refuse %s: clear it in forEarlierAgent in state_earlier.go", revision, field)
			}
			if isKnown && !isSent {
				t.Errorf("an agent of revision %d does not get %s: correct forEarlierAgent, or fieldsByRevision of this test", revision, field)
			}
		}
	}
}

// fullReport returns a report in which all fields are set, except those that need no revision.
func fullReport() *apiv1.ReportMirrorRequest {
	r := &apiv1.ReportMirrorRequest{}
	setAllFields(r.ProtoReflect())
	r.Result.Holds = &apiv1.MirrorHolds{} // it needs no revision itself, but has got new fields since
	setAllFields(r.GetResult().GetHolds().ProtoReflect())
	return r
}

// setAllFields sets the fields of a message and of the messages in it, except those that need no revision. A list gets one element.
func setAllFields(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch {
		case needNoRevision[fieldName(f)] != "":
		case f.IsMap():
			m.Mutable(f).Map().Set(nonZero(f.MapKey()).MapKey(), m.Mutable(f).Map().NewValue())
		case f.IsList() && f.Message() != nil:
			setAllFields(m.Mutable(f).List().AppendMutable().Message())
		case f.IsList():
			m.Mutable(f).List().Append(nonZero(f))
		case f.Message() != nil:
			setAllFields(m.Mutable(f).Message())
		default:
			m.Set(f, nonZero(f))
		}
	}
}

// nonZero returns a value that protobuf sends, for a field that is no message. It panics for a type that no report has had yet.
func nonZero(f protoreflect.FieldDescriptor) protoreflect.Value {
	value, known := map[protoreflect.Kind]any{
		protoreflect.BoolKind: true, protoreflect.StringKind: "x", protoreflect.BytesKind: []byte("x"),
		protoreflect.Int32Kind: int32(1), protoreflect.Int64Kind: int64(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Uint64Kind: uint64(1),
		protoreflect.DoubleKind: 1.0, protoreflect.EnumKind: protoreflect.EnumNumber(1),
	}[f.Kind()]
	if !known {
		panic("nonZero needs a value for the type of " + fieldName(f))
	}
	return protoreflect.ValueOf(value)
}

// fieldsIn returns the sorted names of the fields that are set in a message or in the messages in it, except those that need no revision.
func fieldsIn(m protoreflect.Message) (names []string) {
	for f, v := range m.Range {
		if needNoRevision[fieldName(f)] == "" {
			names = append(names, fieldName(f))
		}
		switch {
		case f.Message() == nil, f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				names = append(names, fieldsIn(v.List().Get(i).Message())...)
			}
		default:
			names = append(names, fieldsIn(v.Message())...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// fieldName returns a name such as "Mirror.probe_fails".
func fieldName(f protoreflect.FieldDescriptor) string {
	return string(f.Parent().Name()) + "." + string(f.Name())
}
