package hostquestion

import (
	"google.golang.org/protobuf/proto"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
)

// This file translates a HostQuestion to the WaveQuestion of 0.10.0 and back, and a HostAnswer to its HostReport and back. The results
// share lists and messages with the arguments.

func waveQuestionOf(question *apiv1.HostQuestion) *apiv1.WaveQuestion {
	switch one := question.GetQuestion().(type) {
	case *apiv1.HostQuestion_Change:
		q := one.Change
		return &apiv1.WaveQuestion{
			Waves: q.GetWaves(), Change: q.GetChange(), Follower: q.GetFollower(),
			Tests: q.GetTests(), Template: q.GetTemplate(), Definition: q.GetDefinition(), Aside: q.GetAside(),
		}
	case *apiv1.HostQuestion_Writes:
		q := one.Writes
		return &apiv1.WaveQuestion{
			Waves: q.GetWaves(), Own: q.GetWrites(), OwnPrefixes: q.GetPrefixes(),
			Tests: q.GetTests(), Template: q.GetTemplate(), Definition: q.GetDefinition(), Aside: q.GetAside(),
		}
	case *apiv1.HostQuestion_Fill:
		q := one.Fill
		return &apiv1.WaveQuestion{ // 0.10.0 ignores a change beside prefixes
			Waves: q.GetWaves(), Tests: q.GetTests(), Prefixes: q.GetPrefixes(), UsesOf: q.GetUsesOf(), Change: q.GetRecent(),
		}
	case *apiv1.HostQuestion_Activity:
		return &apiv1.WaveQuestion{Why: one.Activity.GetPaths()}
	case *apiv1.HostQuestion_Uses:
		return &apiv1.WaveQuestion{UsesOf: one.Uses.GetPaths()}
	case *apiv1.HostQuestion_Deletes:
		return &apiv1.WaveQuestion{Deletes: one.Deletes}
	case *apiv1.HostQuestion_Erasure:
		return &apiv1.WaveQuestion{Erasure: one.Erasure}
	case *apiv1.HostQuestion_Modes:
		return &apiv1.WaveQuestion{ModesOf: one.Modes.GetPaths()}
	case *apiv1.HostQuestion_Refusal:
		n := one.Refusal
		return &apiv1.WaveQuestion{Waves: n.GetWaves(), Tests: n.GetTests(), Change: n.GetChange(), Stopped: !n.GetEnded(), Works: n.GetEnded()}
	case *apiv1.HostQuestion_News:
		return &apiv1.WaveQuestion{NewsAbout: one.News.GetTopic()}
	case *apiv1.HostQuestion_Shutdown:
		return &apiv1.WaveQuestion{Stops: true}
	case *apiv1.HostQuestion_Left:
		return &apiv1.WaveQuestion{Left: true}
	}
	return &apiv1.WaveQuestion{}
}

// questionIn is the reverse of waveQuestionOf. It tries the fields in the same order as 0.10.0.
func questionIn(old *apiv1.WaveQuestion) *apiv1.HostQuestion {
	q := &apiv1.HostQuestion{}
	switch {
	case old.GetDeletes() != nil:
		q.Question = &apiv1.HostQuestion_Deletes{Deletes: old.GetDeletes()}
	case old.GetErasure() != nil:
		q.Question = &apiv1.HostQuestion_Erasure{Erasure: old.GetErasure()}
	case len(old.GetModesOf()) > 0:
		q.Question = &apiv1.HostQuestion_Modes{Modes: &apiv1.ModesQuestion{Paths: old.GetModesOf()}}
	case old.GetStops():
		q.Question = &apiv1.HostQuestion_Shutdown{Shutdown: &apiv1.ShutdownNotice{}}
	case old.GetLeft():
		q.Question = &apiv1.HostQuestion_Left{Left: &apiv1.LeftNotice{}}
	case len(old.GetNewsAbout()) > 0:
		q.Question = &apiv1.HostQuestion_News{News: &apiv1.NewsNotice{Topic: old.GetNewsAbout()}}
	case len(old.GetOwn()) > 0:
		q.Question = &apiv1.HostQuestion_Writes{Writes: &apiv1.WritesQuestion{
			Waves: old.GetWaves(), Writes: old.GetOwn(), Prefixes: old.GetOwnPrefixes(),
			Tests: old.GetTests(), Template: old.GetTemplate(), Definition: old.GetDefinition(), Aside: old.GetAside(),
		}}
	case len(old.GetUsesOf()) > 0 && len(old.GetPrefixes()) == 0:
		q.Question = &apiv1.HostQuestion_Uses{Uses: &apiv1.UsesQuestion{Paths: old.GetUsesOf()}}
	case len(old.GetWhy()) > 0:
		q.Question = &apiv1.HostQuestion_Activity{Activity: &apiv1.ActivityQuestion{Paths: old.GetWhy()}}
	case len(old.GetPrefixes()) > 0:
		q.Question = &apiv1.HostQuestion_Fill{Fill: &apiv1.FillQuestion{
			Waves: old.GetWaves(), Tests: old.GetTests(), Prefixes: old.GetPrefixes(), UsesOf: old.GetUsesOf(), Recent: old.GetChange(),
		}}
	case old.GetStopped() || old.GetWorks():
		q.Question = &apiv1.HostQuestion_Refusal{Refusal: &apiv1.RefusalNotice{
			Waves: old.GetWaves(), Tests: old.GetTests(), Change: old.GetChange(), Ended: !old.GetStopped(),
		}}
	default:
		q.Question = &apiv1.HostQuestion_Change{Change: &apiv1.ChangeQuestion{
			Waves: old.GetWaves(), Change: old.GetChange(), Follower: old.GetFollower(),
			Tests: old.GetTests(), Template: old.GetTemplate(), Definition: old.GetDefinition(), Aside: old.GetAside(),
		}}
	}
	return q
}

// reportOf returns the answer to a question as 0.10.0 gives it.
func reportOf(answer *apiv1.HostAnswer, q *apiv1.HostQuestion) *apiv1.HostReport {
	wave := &apiv1.WaveAnswer{Kind: apiv1.WaveAnswer_KIND_APART}
	switch a := answer.GetAnswer().(type) {
	case *apiv1.HostAnswer_Deletes:
		return &apiv1.HostReport{Deletes: a.Deletes}
	case *apiv1.HostAnswer_Erasure:
		return &apiv1.HostReport{Erasure: a.Erasure}
	case *apiv1.HostAnswer_Modes:
		return &apiv1.HostReport{Modes: a.Modes.GetModes()}
	case *apiv1.HostAnswer_Change:
		wave = a.Change
	case *apiv1.HostAnswer_Writes:
		if parts := a.Writes.GetParts(); parts != nil {
			wave = proto.CloneOf(parts)
			wave.Own = true
		}
	case *apiv1.HostAnswer_Fill:
		wave = waveAnswerOfFill(a.Fill)
	case *apiv1.HostAnswer_Activity:
		wave = &apiv1.WaveAnswer{Kind: apiv1.WaveAnswer_KIND_WAITS, Reason: a.Activity.GetReason(), Activity: a.Activity.GetActivity()}
		reasons.ToV010(wave)
		wave.Reason = nil // 0.10.0 reads only the words
	case *apiv1.HostAnswer_Uses:
		wave = &apiv1.WaveAnswer{Uses: a.Uses}
	case *apiv1.HostAnswer_None_:
		if q.GetDeletes() != nil || q.GetErasure() != nil || q.GetModes() != nil {
			return &apiv1.HostReport{}
		}
		if a.None != apiv1.HostAnswer_NONE_NOTED {
			wave.Kind = apiv1.WaveAnswer_KIND_WAITS
		}
	}
	return &apiv1.HostReport{Wave: wave}
}

// answerIn is the reverse of reportOf.
func answerIn(report *apiv1.HostReport, question *apiv1.HostQuestion) *apiv1.HostAnswer {
	answer, wave := none(apiv1.HostAnswer_NONE_FAILED), report.GetWave()
	switch question.GetQuestion().(type) {
	case *apiv1.HostQuestion_Deletes:
		if report.GetDeletes() != nil {
			answer.Answer = &apiv1.HostAnswer_Deletes{Deletes: report.GetDeletes()}
		}
	case *apiv1.HostQuestion_Erasure:
		if report.GetErasure() != nil {
			answer.Answer = &apiv1.HostAnswer_Erasure{Erasure: report.GetErasure()}
		}
	case *apiv1.HostQuestion_Modes:
		if len(report.GetModes()) > 0 {
			answer.Answer = &apiv1.HostAnswer_Modes{Modes: &apiv1.ModesAnswer{Modes: report.GetModes()}}
		}
	case *apiv1.HostQuestion_Change:
		if wave != nil {
			answer.Answer = &apiv1.HostAnswer_Change{Change: wave}
		}
	case *apiv1.HostQuestion_Writes:
		if wave != nil {
			answer.Answer = &apiv1.HostAnswer_Writes{Writes: writesAnswerIn(wave)}
		}
	case *apiv1.HostQuestion_Fill:
		if wave != nil {
			answer.Answer = &apiv1.HostAnswer_Fill{Fill: fillAnswerIn(wave)}
		}
	case *apiv1.HostQuestion_Activity:
		if wave.GetActivity() != nil {
			reasons.FromV010(wave, true)
			answer.Answer = &apiv1.HostAnswer_Activity{Activity: &apiv1.ActivityAnswer{Reason: wave.GetReason(), Activity: wave.GetActivity()}}
		}
	case *apiv1.HostQuestion_Uses:
		if wave.GetUses() != nil {
			answer.Answer = &apiv1.HostAnswer_Uses{Uses: wave.GetUses()}
		}
	default: // a notice
		if wave.GetKind() == apiv1.WaveAnswer_KIND_APART {
			return none(apiv1.HostAnswer_NONE_NOTED)
		}
	}
	return answer
}

func writesAnswerIn(wave *apiv1.WaveAnswer) *apiv1.WritesAnswer {
	if !wave.GetOwn() {
		return &apiv1.WritesAnswer{}
	}
	parts := proto.CloneOf(wave)
	parts.Own = false
	return &apiv1.WritesAnswer{Parts: parts}
}

var fillKinds = map[apiv1.FillAnswer_Kind]apiv1.WaveAnswer_Kind{
	apiv1.FillAnswer_KIND_NO_MIRROR:  apiv1.WaveAnswer_KIND_APART,
	apiv1.FillAnswer_KIND_WORKS:      apiv1.WaveAnswer_KIND_WELL,
	apiv1.FillAnswer_KIND_FAILS:      apiv1.WaveAnswer_KIND_REFUSED,
	apiv1.FillAnswer_KIND_CANNOT_SAY: apiv1.WaveAnswer_KIND_WAITS,
}

func waveAnswerOfFill(fill *apiv1.FillAnswer) *apiv1.WaveAnswer {
	wave := &apiv1.WaveAnswer{Kind: fillKinds[fill.GetKind()], Partial: fill.GetPartial(), Behind: fill.GetBehind(), Uses: fill.GetUses()}
	if host := fill.GetStoppedBy(); len(host) > 0 {
		wave.Obstacle = &apiv1.WaveObstacle{Host: host, Refused: true}
	}
	return wave
}

func fillAnswerIn(wave *apiv1.WaveAnswer) *apiv1.FillAnswer {
	fill := &apiv1.FillAnswer{Partial: wave.GetPartial(), Behind: wave.GetBehind(), Uses: wave.GetUses()}
	for kind, old := range fillKinds {
		if old == wave.GetKind() {
			fill.Kind = kind
		}
	}
	if wave.GetObstacle().GetRefused() {
		fill.StoppedBy = wave.GetObstacle().GetHost()
	}
	return fill
}
