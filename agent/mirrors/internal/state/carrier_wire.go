package state

import (
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/sync/mirror"
)

// Message returns the ruling on some changes as the answer to a report. A gate at which no value waits has no turn in it.
func (r Ruling) Message(about Changes) *apiv1.ReportMirrorResponse {
	answer := &apiv1.ReportMirrorResponse{Revision: ReportRevision, Lifted: WaitingValues(r.Lifted), RetryRefused: r.Retry}
	if len(about.Waiting) > 0 {
		answer.Turn = r.Change.message()
	}
	if len(about.Aside) > 0 {
		answer.TurnAside = r.Aside.message()
	}
	return answer
}

// RulingOf is the reverse of Ruling.Message.
func RulingOf(answer *apiv1.ReportMirrorResponse) Ruling {
	r := Ruling{Change: gateTurnOf(answer.GetTurn()), Retry: answer.GetRetryRefused()}
	r.Lifted, _ = WaitingOf(answer.GetLifted()) // the agent has written these versions
	if answer.GetTurnAside() != nil {
		r.Aside = gateTurnOf(answer.GetTurnAside())
	}
	return r
}

func (t GateTurn) message() *apiv1.MirrorTurn {
	return &apiv1.MirrorTurn{
		Take: t.Take, Held: t.Held, Reason: reasons.Message(t.Why), Culprit: t.Culprit,
		Released: WaitingValues(t.Released), NeedsLock: t.NeedsLock,
	}
}

// gateTurnOf is the reverse of GateTurn.message.
func gateTurnOf(t *apiv1.MirrorTurn) GateTurn {
	released, _ := WaitingOf(t.GetReleased()) // the agent repeats what this mirror has sent
	return GateTurn{Turn: TurnOf(t), Released: released, NeedsLock: t.GetNeedsLock()}
}

// TurnOf returns what the agent says about a change that waits. It says nothing if no value has changed; then nobody is waited for.
func TurnOf(t *apiv1.MirrorTurn) mirror.Turn {
	return mirror.Turn{Take: t == nil || t.GetTake(), Held: t.GetHeld(), Why: reasons.Of(t.GetReason()), Culprit: t.GetCulprit()}
}
