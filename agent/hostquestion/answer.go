package hostquestion

import (
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Handlers are the parts of an agent that answer. A method returns nil if the question is invalid, or if it cannot answer at present.
type Handlers struct {
	Waves   Waves
	Mirrors Mirrors
	Values  Values
}

// Waves answers the gates of other hosts.
type Waves interface {
	AnswerChange(asker record.PublicKey, q *apiv1.ChangeQuestion) *apiv1.WaveAnswer
	AnswerWrites(asker record.PublicKey, q *apiv1.WritesQuestion) *apiv1.WritesAnswer
	AnswerFill(asker record.PublicKey, q *apiv1.FillQuestion) *apiv1.FillAnswer
	NoteRefusal(sender record.PublicKey, n *apiv1.RefusalNotice) error
	NoteNews(n *apiv1.NewsNotice)
	NoteShutdown(sender record.PublicKey)
	// NoteRunning ends the effect of NoteShutdown.
	NoteRunning(sender record.PublicKey)
}

// Mirrors answers for all mirrors and templates of the host, with or without waves.
type Mirrors interface {
	AnswerActivity(asker record.PublicKey, q *apiv1.ActivityQuestion) *apiv1.ActivityAnswer
	AnswerUses(asker record.PublicKey, q *apiv1.UsesQuestion) *apiv1.FileUses
	NoteLeft(sender record.PublicKey)
}

// Values answers about what the host has stored.
type Values interface {
	AnswerDeletes(asker record.PublicKey, q *apiv1.DeletesQuestion) *apiv1.DeletesAnswer
	AnswerErasure(asker record.PublicKey, q *apiv1.ErasureQuestion) *apiv1.ErasureAnswer
	AnswerModes(asker record.PublicKey, q *apiv1.ModesQuestion) *apiv1.ModesAnswer
}

// Answer returns the reply to what a Transport has carried here. It blocks for as long as the handler does.
func (h Handlers) Answer(asker record.PublicKey, question []byte) []byte {
	if reply, isOld := h.answerV010(asker, question); isOld {
		return reply
	}
	q := &apiv1.HostQuestion{}
	if decode(question, q) != nil {
		return encode(none(apiv1.HostAnswer_NONE_FAILED))
	}
	return encode(h.dispatch(asker, q))
}

// dispatch calls the handler of a question.
func (h Handlers) dispatch(asker record.PublicKey, question *apiv1.HostQuestion) *apiv1.HostAnswer {
	if isFromRunningMirrors(question) {
		h.Waves.NoteRunning(asker)
	}
	switch q := question.GetQuestion().(type) {
	case *apiv1.HostQuestion_Change:
		if a := h.Waves.AnswerChange(asker, q.Change); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Change{Change: a}}
		}
	case *apiv1.HostQuestion_Writes:
		if a := h.Waves.AnswerWrites(asker, q.Writes); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Writes{Writes: a}}
		}
	case *apiv1.HostQuestion_Fill:
		if a := h.Waves.AnswerFill(asker, q.Fill); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Fill{Fill: a}}
		}
	case *apiv1.HostQuestion_Activity:
		if a := h.Mirrors.AnswerActivity(asker, q.Activity); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Activity{Activity: a}}
		}
	case *apiv1.HostQuestion_Uses:
		if a := h.Mirrors.AnswerUses(asker, q.Uses); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Uses{Uses: a}}
		}
	case *apiv1.HostQuestion_Deletes:
		if a := h.Values.AnswerDeletes(asker, q.Deletes); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Deletes{Deletes: a}}
		}
	case *apiv1.HostQuestion_Erasure:
		if a := h.Values.AnswerErasure(asker, q.Erasure); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Erasure{Erasure: a}}
		}
	case *apiv1.HostQuestion_Modes:
		if a := h.Values.AnswerModes(asker, q.Modes); a != nil {
			return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_Modes{Modes: a}}
		}
	case *apiv1.HostQuestion_Refusal:
		if h.Waves.NoteRefusal(asker, q.Refusal) == nil {
			return none(apiv1.HostAnswer_NONE_NOTED)
		}
	case *apiv1.HostQuestion_News:
		h.Waves.NoteNews(q.News)
		return none(apiv1.HostAnswer_NONE_NOTED)
	case *apiv1.HostQuestion_Shutdown:
		h.Waves.NoteShutdown(asker)
		return none(apiv1.HostAnswer_NONE_NOTED)
	case *apiv1.HostQuestion_Left:
		h.Mirrors.NoteLeft(asker)
		return none(apiv1.HostAnswer_NONE_NOTED)
	default:
		return none(apiv1.HostAnswer_NONE_UNKNOWN_QUESTION)
	}
	return none(apiv1.HostAnswer_NONE_FAILED)
}

// isFromRunningMirrors reports whether a question shows that the mirrors of its sender run, and so may take changes.
func isFromRunningMirrors(q *apiv1.HostQuestion) bool {
	switch q.GetQuestion().(type) {
	case *apiv1.HostQuestion_Shutdown, *apiv1.HostQuestion_Deletes, *apiv1.HostQuestion_Erasure, *apiv1.HostQuestion_Modes:
		return false
	}
	return true
}

func none(why apiv1.HostAnswer_None) *apiv1.HostAnswer {
	return &apiv1.HostAnswer{Answer: &apiv1.HostAnswer_None_{None: why}}
}

func encode(reply proto.Message) []byte {
	encoded, _ := proto.Marshal(reply) // handlers answer with valid texts
	return encoded
}
