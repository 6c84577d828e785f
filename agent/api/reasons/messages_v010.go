package reasons

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/text/lazyregexp"
)

// Release 0.10.0 takes the texts of messages apart. So between processes, a text has its reason in the words of that release, and within
// a process in the present ones. ToV010 and FromV010 convert a message at the edge.

// ToV010 gives a message the texts that 0.10.0 expects. It keeps the fields.
func ToV010(message any) {
	for _, p := range placesIn(message) {
		r := Of(*p.reason)
		if r.IsZero() {
			continue
		}
		words, old := p.words(r), p.oldWords(r)
		// A host of 0.10.0 finds the prefix that it has to withhold only in the old words, so a text that was cut off must get them, too.
		if p.whole || (r.Lock != "" && !strings.Contains(*p.text, words)) {
			*p.text = old
		}
		p.replace(words, old)
	}
}

// FromV010 is the reverse of ToV010. If the sender may be of 0.10.0, it adds the fields that are missing.
func FromV010(message any, mayBeOld bool) {
	if mayBeOld {
		addFacts(message)
	}
	for _, p := range placesIn(message) {
		if *p.reason == nil && mayBeOld {
			*p.reason = Message(p.parse(*p.text))
		}
		r := Of(*p.reason)
		if r.IsZero() {
			continue
		}
		if p.whole {
			*p.text = p.words(r)
		}
		p.replace(p.oldWords(r), p.words(r))
	}
}

// place is a reason in a message, with the texts that have its words.
type place struct {
	reason **apiv1.Reason
	text   *string
	whole  bool      // text has nothing else
	quotes []*string // other texts that may have the words

	parse           func(string) holdup.Reason
	words, oldWords func(holdup.Reason) string
}

// within returns the place of a reason whose words are a part of a text.
func within(reason **apiv1.Reason, text *string, parse func(string) holdup.Reason) place {
	return place{reason: reason, text: text, parse: parse, words: holdup.Reason.String, oldWords: holdup.Reason.V010}
}

// beside returns the place of a reason whose words are all of a text.
func beside(reason **apiv1.Reason, text *string, parse func(string) holdup.Reason, quotes ...*string) place {
	p := within(reason, text, parse)
	p.whole, p.quotes = true, quotes
	return p
}

// waiting is beside for the answer of a host that is asked why it waits.
func waiting(reason **apiv1.Reason, text *string, quotes ...*string) place {
	p := beside(reason, text, holdup.ParseWaitingV010, quotes...)
	p.words, p.oldWords = holdup.Reason.Waiting, holdup.Reason.WaitingV010
	return p
}

func (p place) replace(from, to string) {
	texts := p.quotes
	if !p.whole {
		texts = []*string{p.text}
	}
	for _, text := range texts {
		*text = strings.Replace(*text, from, to, 1)
	}
}

// placesIn returns the places of all reasons in a message.
func placesIn(message any) []place {
	switch m := message.(type) {
	case *apiv1.StatusResponse:
		return slices.Concat(placesInAll(m.GetMirrors()...), placesInAll(m.GetAlarms()...))
	case *apiv1.WaitResponse:
		return placesInAll(m.GetHosts()...)
	case *apiv1.RolloutResponse:
		return placesInAll(m.GetHosts()...)
	case *apiv1.HostsResponse:
		return placesInAll(m.GetHosts()...)
	case *apiv1.Host:
		return placesInAll(m.GetReport())
	case *apiv1.HostReport:
		return slices.Concat(placesInAll(m.GetAlarms()...), placesInAll(m.GetLockWaits()...))
	case *apiv1.ReportMirrorRequest:
		return slices.Concat(placesInAll(m.GetMirror()), placesInAll(m.GetAnswers()...))
	case *apiv1.ReportMirrorResponse:
		return slices.Concat(placesInAll(m.GetTurn(), m.GetTurnAside()), placesInAll(m.GetLock()))
	case *apiv1.HostProgress:
		return []place{within(&m.Reason, &m.Error, holdup.ParseFaultV010), waiting(&m.WaitReason, &m.Waiting, &m.Error)}
	case *apiv1.Mirror:
		var notes []*string
		for i := range m.Notes {
			notes = append(notes, &m.Notes[i])
		}
		return []place{
			within(&m.Reason, &m.LastError, parseMessage),
			beside(&m.WaitReason, &m.Waits, holdup.ParseWaitV010, notes...),
			beside(&m.LockReason, &m.LockWait, holdup.ParseWaitV010, notes...),
		}
	case *apiv1.Alarm:
		return []place{within(&m.Reason, &m.Message, parseMessage)}
	case *apiv1.LockWait:
		return []place{beside(&m.Reason, &m.Why, holdup.ParseWaitV010)}
	case *apiv1.LockAnswer:
		return []place{beside(&m.Reason, &m.Why, holdup.ParseWaitV010)}
	case *apiv1.MirrorTurn:
		return []place{beside(&m.Reason, &m.Why, holdup.ParseWaitV010)}
	case *apiv1.WaveVerdict:
		return []place{beside(&m.Reason, &m.Why, holdup.ParseWaitV010)}
	case *apiv1.MirrorAnswer:
		return []place{beside(&m.Reason, &m.Fault, holdup.ParseFaultV010)}
	case *apiv1.WaveAnswer: // only to the question why a host waits
		return []place{waiting(&m.Reason, &m.Fault)}
	}
	return nil
}

// placesInAll is placesIn for messages that may be nil.
func placesInAll[M any](messages ...*M) (all []place) {
	for _, m := range messages {
		if m != nil {
			all = append(all, placesIn(m)...)
		}
	}
	return all
}

// deadline matches the end of the alarm about a stopped change.
var deadline = lazyregexp.New(`; after ([^;]+) a new host may not get the last good files$`)

// parseMessage returns the wait or the lock that the message of an alarm, or the error of a mirror, names. Other failures get no reason:
// a path may have any characters, so their texts do not show where the path ends and the cause begins.
func parseMessage(text string) holdup.Reason {
	return holdup.FindV010(deadline().ReplaceAllString(text, ""))
}

// addFacts adds the fields beside the reasons that 0.10.0 has only in its texts.
func addFacts(message any) {
	var mirrors []*apiv1.Mirror
	var alarms []*apiv1.Alarm
	switch m := message.(type) {
	case *apiv1.StatusResponse:
		mirrors, alarms = m.GetMirrors(), m.GetAlarms()
	case *apiv1.ReportMirrorRequest:
		mirrors = []*apiv1.Mirror{m.GetMirror()}
	case *apiv1.HostReport:
		alarms = m.GetAlarms()
		addNames(alarms)
	case *apiv1.HostsResponse:
		for _, h := range m.GetHosts() {
			alarms = append(alarms, h.GetReport().GetAlarms()...)
		}
	}
	for _, m := range mirrors {
		if slices.Contains(m.GetNotes(), holdup.ProbeRunsV010) {
			m.Probing = true
		}
	}
	for _, a := range alarms {
		if a.GetCause() == "" {
			a.Cause = alarmcode.CauseOf(a.GetHint())
		}
		if match := deadline().FindStringSubmatch(a.GetMessage()); match != nil {
			if t, err := time.Parse(time.DateTime+" UTC", match[1]); err == nil {
				a.Deadline = timestamppb.New(t)
			}
		}
	}
}

// addNames names the mirrors whose subject cannot be a path.
func addNames(alarms []*apiv1.Alarm) {
	for _, a := range alarms {
		if alarmcode.IsOfMirror(a.GetCode()) && !strings.Contains(a.GetSubject(), "/") {
			a.Name = a.GetSubject()
		}
	}
}
