package mirrors

import (
	"context"
	"slices"
	"strings"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// Agents of earlier releases do not know the question of the waves. They are asked the question of `put --wait`, whose answer does not say
// whether a host ran anything, and has its reasons as English text. So their refusal counts, and their success does not.

// failingBefore is how long such a host must have been failing before a change to say nothing about it.
const failingBefore = time.Hour

// askEarlier asks a host that has sent its report in place of an answer. The report is empty if it is too old for that, too.
func (n *waveNetwork) askEarlier(ctx context.Context, host record.PublicKey, change []mirror.Planned, report *apiv1.HostReport) (wave.Answer, error) {
	of := pathVersions(change)
	p, err := n.Follow(ctx, host, of, progress.StageNone)
	if err != nil {
		return wave.Answer{}, err
	}
	answer, oldest := answerOf(p, of), of[len(of)-1]
	if answer.Kind == wave.Refused && wasFailing(report, oldest.Version) {
		answer.Kind = wave.NotParticipating
	}
	answer.Partial, answer.Path = true, oldest.Path
	return answer, nil
}

// wasFailing reports whether the files or commands of a host have been failing since long before a version.
func wasFailing(report *apiv1.HostReport, v record.Version) bool {
	return slices.ContainsFunc(report.GetAlarms(), func(a *apiv1.Alarm) bool {
		ofFiles := strings.HasPrefix(a.GetCode(), "mirror-") || a.GetCode() == alarmcode.TriggerFailed
		return ofFiles && v.HLC.Time().Sub(a.GetSince().AsTime()) > failingBefore
	})
}

// holdsBack reports whether the waves of such a host hold back a change below some prefixes. For a template, its alarm has one text
// for all reasons.
func holdsBack(report *apiv1.HostReport, prefixes []string, tests uint32) bool {
	reason := mirror.HeldBack
	if tests&testsTemplate != 0 {
		reason = "the file is not up to date"
	}
	return slices.ContainsFunc(report.GetAlarms(), func(a *apiv1.Alarm) bool {
		concerns := slices.ContainsFunc(prefixes, func(p string) bool { return record.Overlap(p, a.GetPrefix()) })
		return concerns && a.GetCode() == alarmcode.MirrorHeld && strings.Contains(a.GetMessage(), reason)
	})
}

// idleFaults are parts of the faults of hosts whose files do not follow at present, so that they say nothing about a change. Released
// agents send these texts.
var idleFaults = []string{": it is paused", ": the mirror is halted", ": the mirror is failing", ": the directory of the mirror is gone",
	": it does not run: ", ": its service does not run", "its policy does not let it read all of this"}

// answerOf returns what an answer to the question of `put --wait` says about exactly the versions that were asked about.
func answerOf(p progress.Progress, of []progress.PathVersion) wave.Answer {
	_, heldBack := progress.ParseHeldBack(p.Fault)
	switch {
	case heldBack:
		return wave.Answer{Kind: wave.Waits}
	case slices.ContainsFunc(idleFaults, func(part string) bool { return strings.Contains(p.Fault, part) }):
		return wave.Answer{Kind: wave.NotParticipating}
	case p.Fault != "":
		why := p.Fault
		if _, rest, ofMirror := strings.Cut(why, ": "); ofMirror && strings.HasPrefix(why, "mirror ") {
			why = rest // its name there says nothing here
		}
		return wave.Answer{Kind: wave.Refused, Fault: why}
	}
	lowest, mirrored := progress.StageTriggered, false
	for i, r := range p.Of {
		if r.Unmirrored && r.Stage >= progress.StageStored {
			continue
		}
		mirrored = true
		if r.Shown != of[i].Version {
			return wave.Answer{Kind: wave.Waits}
		}
		lowest = min(lowest, r.Stage)
	}
	switch {
	case !mirrored:
		return wave.Answer{Kind: wave.NotParticipating}
	case lowest == progress.StageTriggered:
		return wave.Answer{Kind: wave.Healthy}
	case lowest == progress.StageMirrored:
		return wave.Answer{Kind: wave.Tries}
	}
	return wave.Answer{Kind: wave.Waits}
}
