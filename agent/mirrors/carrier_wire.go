package mirrors

import (
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/sync/mirror"
)

// message returns the ruling on some changes as the answer to a report. A gate at which no value waits has no turn in it.
func (r ruling) message(about changes) *apiv1.ReportMirrorResponse {
	answer := &apiv1.ReportMirrorResponse{Revision: reportRevision, Lifted: waitingValues(r.lifted), RetryRefused: r.retry}
	if len(about.waiting) > 0 {
		answer.Turn = r.change.message()
	}
	if len(about.aside) > 0 {
		answer.TurnAside = r.aside.message()
	}
	return answer
}

// rulingOf is the reverse of ruling.message.
func rulingOf(answer *apiv1.ReportMirrorResponse) ruling {
	r := ruling{change: gateTurnOf(answer.GetTurn()), retry: answer.GetRetryRefused()}
	r.lifted, _ = waitingOf(answer.GetLifted()) // the agent has written these versions
	if answer.GetTurnAside() != nil {
		r.aside = gateTurnOf(answer.GetTurnAside())
	}
	return r
}

func (t gateTurn) message() *apiv1.MirrorTurn {
	return &apiv1.MirrorTurn{
		Take: t.Take, Held: t.Held, Reason: reasons.Message(t.Why), Culprit: t.Culprit,
		Released: waitingValues(t.released), NeedsLock: t.needsLock,
	}
}

// gateTurnOf is the reverse of gateTurn.message.
func gateTurnOf(t *apiv1.MirrorTurn) gateTurn {
	released, _ := waitingOf(t.GetReleased()) // the agent repeats what this mirror has sent
	return gateTurn{Turn: turnOf(t), released: released, needsLock: t.GetNeedsLock()}
}

// turnOf returns what the agent says about a change that waits. It says nothing if no value has changed; then nobody is waited for.
func turnOf(t *apiv1.MirrorTurn) mirror.Turn {
	return mirror.Turn{Take: t == nil || t.GetTake(), Held: t.GetHeld(), Why: reasons.Of(t.GetReason()), Culprit: t.GetCulprit()}
}
