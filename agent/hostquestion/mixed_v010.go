package hostquestion

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Hosts of 0.10.0 read only a WaveQuestion, and answer with a HostReport. Sending both forms at once would double the size of
// a question, and the largest ones fill most of a frame. So each member gets one form, and its reply shows whether that was right:
//
//	member           gets            replies with         then
//	0.10.0           WaveQuestion    HostReport
//	this release     WaveQuestion    HostAnswer           it gets a HostQuestion from now on
//	a later release  WaveQuestion    "unknown question"   likewise, and this question is repeated
//	downgraded       HostQuestion    HostReport           it gets a WaveQuestion from now on, and this question is repeated
//
// No field number is in both forms, so neither can be taken for the other. A downgraded host reads a HostQuestion as a question about
// no change, whose answer is ignored.
//
// To drop 0.10.0, delete the files *_v010.go and the call of answerV010, and have Over return t.ask.

// mixedFleet asks each member in the form that it reads. It is safe for concurrent use.
type mixedFleet struct {
	transport Transport
	upgraded  sync.Map // has the record.PublicKey of each member whose last reply was a HostAnswer
}

func (f *mixedFleet) ask(ctx context.Context, member record.PublicKey, q *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
	if _, upgraded := f.upgraded.Load(member); upgraded {
		answer, err := f.transport.ask(ctx, member, q)
		if err != nil || answer.GetAnswer() != nil {
			return answer, err
		}
		f.upgraded.Delete(member)
	}
	old := waveQuestionOf(q)
	old.WantsHostAnswer = true
	reply, err := f.transport.send(ctx, member, old)
	if err != nil {
		return nil, err
	}
	answer := &apiv1.HostAnswer{}
	if err := decode(reply, answer); err != nil {
		return nil, err
	}
	if answer.GetAnswer() == nil {
		report := &apiv1.HostReport{}
		if err := decode(reply, report); err != nil {
			return nil, err
		}
		return answerIn(report, q), nil
	}
	f.upgraded.Store(member, true)
	if answer.GetNone() == apiv1.HostAnswer_NONE_UNKNOWN_QUESTION {
		return f.transport.ask(ctx, member, q)
	}
	return answer, nil
}

// answerV010 is Answer for a WaveQuestion, and for bytes that are no message at all.
func (h Handlers) answerV010(asker record.PublicKey, question []byte) (reply []byte, isOld bool) {
	old := &apiv1.WaveQuestion{}
	if decode(question, old) != nil {
		return encode(reportOf(none(apiv1.HostAnswer_NONE_FAILED), nil)), true
	}
	if proto.Size(old) == 0 {
		return nil, false
	}
	q := questionIn(old)
	answer := h.dispatch(asker, q)
	if old.GetWantsHostAnswer() {
		return encode(answer), true
	}
	return encode(reportOf(answer, q)), true
}
