package progress

import (
	"fmt"
	"strconv"
	"strings"
)

// This file has the reasons why a mirror does not take a change yet. To trace a line of `syncagent status`, find its words among the
// kinds below: each names the function that decides it.
//
// Hosts send a reason to each other only as a sentence, and earlier releases take it apart, so no sentence may be reworded.
// Wait.String writes the sentence, and ParseWait reads it:
//
//	[HOST] WORDS [(step STEP of STEPS, PATH [in a change of PATHS paths])]
//	web1 is trying it (step 1 of 3, /web/a in a change of 2 paths)
//
// The status of a mirror shows it after "a change waits for its turn: " or "held back: ". wait_texts.go reads such longer texts.

// WaitKind says why a change waits. Its numbers are neither stored nor sent.
type WaitKind uint8

// The kinds of waits. In their sentences, "it" is the change. A host with waves takes a change in steps: first one host tries it, and more
// follow once that one has stayed healthy.
const (
	// WaitOther is a sentence that is known only as text, such as one of another release. So are the causes after "the directory stays
	// empty until the present values may go live", which the callers of Stepper.holdFill in sync/mirror/internal/step decide.
	WaitOther WaitKind = iota

	// WaitJustCome is "it has just come". Every change starts with this reason, until the other hosts have been asked about it.
	// Turn.judge in sync/wave keeps it for the first second, and Turn.withoutNews while another host is to decide for this one.
	WaitJustCome

	// WaitTrying is "HOST is trying it": the commands of that host have not ended. Decided by tally.verdict in sync/wave.
	WaitTrying

	// WaitSoaking is "HOST has had it for a moment only": that host is healthy, but not yet for as long as the setting `hold` demands.
	// Decided by tally.verdict in sync/wave.
	WaitSoaking

	// WaitAbsent is "HOST may have it, and does not answer; the wait for it ends within five minutes". Decided by tally.verdict in sync/wave.
	WaitAbsent

	// WaitNext is "HOST is to take it before": that host comes earlier in the order, and has not begun. Decided by tally.verdict in sync/wave.
	WaitNext

	// WaitOthers is "others are to take it before": the step is full, and there is no host to name. Decided by tally.verdict in sync/wave.
	WaitOthers

	// WaitStopped is "HOST stopped it: CAUSE": that host has refused the change. Decided by tally.verdict in sync/wave, or by
	// tally.tooManyLost if the sentence continues with "; it may have taken N hosts down".
	WaitStopped

	// WaitLost is "HOST may have it, and does not answer; it may have taken N hosts down, so put a stopped file again to have another host
	// try". Decided by tally.tooManyLost in sync/wave.
	WaitLost

	// WaitStoppedAside is "another host has stopped it". It stands for WaitStopped or WaitLost of a value with a TTL that is tried on its
	// own. Decided by Mirror.WithAside in sync/mirror.
	WaitStoppedAside

	// WaitStarting is "this host has just started, and looks for the others". Decided by waveNetwork.cannotAsk in agent/mirrors. It lasts
	// until the first sync with a member, or until none has been connected for five seconds; see catchUp there.
	WaitStarting

	// WaitPaused is "this host asks nobody until syncagent peers resume". Decided by waveNetwork.cannotAsk in agent/mirrors.
	WaitPaused

	// WaitInterrupted is "the other hosts cannot be asked": this host was paused or stopped while it asked them. Decided by waveGate.look
	// in agent/mirrors.
	WaitInterrupted

	// WaitOtherMirror is "another mirror of this host waits with a part of the write". Decided by waveGate.withOtherGates in agent/mirrors.
	WaitOtherMirror

	// WaitLock is "it waits for a restart lock": the waves have let the change through. Decided by decision.withLock and lockGate.pass in
	// agent/mirrors. The status replaces it with the lock's own reason, such as "HOST blocks the restart lock PREFIX: ...", which
	// Decide in internal/restartlock decides, and explain.go there writes.
	WaitLock

	// WaitService is "its service does not run, but may still come: the host or its agent is restarting". Decided by
	// service.mayStillReport in agent/mirrors.
	WaitService

	// WaitRollout is "a rollout has replaced a part of the change, so the rest waits for its end". Decided by Stepper.Held in
	// sync/mirror/internal/step.
	WaitRollout
)

// waitWords has the fixed words of each kind.
var waitWords = [...]string{
	WaitOther:        "",
	WaitJustCome:     "it has just come",
	WaitTrying:       "is trying it",
	WaitSoaking:      "has had it for a moment only",
	WaitAbsent:       "may have it, and does not answer; the wait for it ends within five minutes",
	WaitNext:         "is to take it before",
	WaitOthers:       "others are to take it before",
	WaitStopped:      "stopped it: ",
	WaitLost:         "may have it, and does not answer",
	WaitStoppedAside: "another host has stopped it",
	WaitStarting:     "this host has just started, and looks for the others",
	WaitPaused:       "this host asks nobody until syncagent peers resume",
	WaitInterrupted:  "the other hosts cannot be asked",
	WaitOtherMirror:  "another mirror of this host waits with a part of the write",
	WaitLock:         "it waits for a restart lock",
	WaitService:      "its service does not run, but may still come: the host or its agent is restarting",
	WaitRollout:      "a rollout has replaced a part of the change, so the rest waits for its end",
}

// The words around the numbers of a sentence.
const (
	beforeLost  = "; it may have taken "
	afterLost   = " hosts down, so put a stopped file again to have another host try"
	beforeStep  = " (step "
	beforePaths = " in a change of "
	afterPaths  = " paths"
)

// String returns the sentence of a Wait that has only this kind.
func (k WaitKind) String() string { return waitWords[k] }

// Wait is the reason why a mirror does not take a change yet.
type Wait struct {
	// Kind selects the fixed words of the sentence.
	Kind WaitKind
	// Host names the host that the change waits for, or that has stopped it. It is empty if the sentence is about no other host, and in
	// package wave, which does not know the names of hosts.
	Host string
	// Cause is the text after the fixed words. With WaitStopped, it says why Host has refused the change. With WaitOther, it has all words.
	Cause string
	// Lost counts the hosts that the change may have taken down. It is 0 unless they are too many for another host to try.
	Lost int
	// Step is the step of the waves that the change is in, from 1. If it is 0, the sentence also leaves out the fields below.
	Step int
	// Steps is the number of steps that the waves of the mirror have.
	Steps int
	// Path is the path that Host has refused, or else the last one of the change. Not every host or caller may read it.
	Path string
	// Paths counts the paths of the change. The sentence mentions it only if there are several.
	Paths int
}

// String returns the sentence.
func (w Wait) String() string {
	if w.Step == 0 {
		return w.Brief()
	}
	files := w.Path
	if w.Paths > 1 {
		files += beforePaths + strconv.Itoa(w.Paths) + afterPaths
	}
	return fmt.Sprintf("%s%s%d of %d, %s)", w.Brief(), beforeStep, w.Step, w.Steps, files)
}

// Brief returns the sentence without the step and the path, for readers that may not know the path.
func (w Wait) Brief() string {
	text := w.Kind.String() + w.Cause
	if w.Host != "" {
		text = w.Host + " " + text
	}
	if w.Lost > 0 {
		text += beforeLost + strconv.Itoa(w.Lost) + afterLost
	}
	return text
}

// Headline returns Brief up to the first colon after the host, such as "web1 stopped it".
func (w Wait) Headline() string {
	rest, _, _ := strings.Cut(strings.TrimPrefix(w.Brief(), w.Host), ": ")
	return w.Host + rest
}

// ParseWait is the reverse of Wait.String. It accepts any text, also one whose end was cut off on its way, and leaves out the output of a
// command, see CutOutput. Unknown words give WaitOther. Their first one is then returned as Host, so check that such a host exists.
func ParseWait(sentence string) Wait {
	var w Wait
	sentence, _ = CutOutput(sentence)
	brief, detail, _ := strings.Cut(sentence, beforeStep)
	w.Step, w.Steps, detail = cutStep(detail)
	w.Path, w.Paths = cutNumber(strings.TrimSuffix(detail, ")"), beforePaths, afterPaths)
	brief, w.Lost = cutNumber(brief, beforeLost, afterLost)
	w.Kind, w.Host, w.Cause = parseWords(brief)
	return w
}

// parseWords takes apart "[HOST] WORDS".
func parseWords(text string) (kind WaitKind, host, cause string) {
	spaced := " " + text // so that a space precedes the words even if no host does
	if host, cause, found := strings.Cut(spaced, " "+WaitStopped.String()); found {
		return WaitStopped, strings.TrimPrefix(host, " "), cause
	}
	for kind := WaitOther + 1; int(kind) < len(waitWords); kind++ {
		if host, found := strings.CutSuffix(spaced, " "+kind.String()); found {
			return kind, strings.TrimPrefix(host, " "), ""
		}
	}
	if host, cause, found := strings.Cut(text, " "); found {
		return WaitOther, host, cause
	}
	return WaitOther, "", text
}

// cutStep takes "STEP of STEPS, " from the start of a text. A text that starts otherwise is returned whole.
func cutStep(text string) (step, steps int, rest string) {
	numbers, rest, found := strings.Cut(text, ", ")
	if _, err := fmt.Sscanf(numbers, "%d of %d", &step, &steps); err != nil || !found {
		return 0, 0, text
	}
	return step, steps, rest
}

// cutNumber takes a number and the words around it from the end of a text. A text that ends otherwise is returned whole.
func cutNumber(text, before, after string) (rest string, n int) {
	rest, end, found := strings.CutLast(text, before)
	if !found {
		return text, 0
	}
	digits, found := strings.CutSuffix(end, after)
	n, err := strconv.Atoi(digits)
	if err != nil || !found {
		return text, 0
	}
	return rest, n
}
