package holdup

import (
	"fmt"
	"strconv"
	"strings"
)

// Release 0.10.0 sends a reason only as a sentence, and takes it apart again. This file writes and reads those sentences, so none of its
// words may change:
//
//	[mirror MIRROR: ][held back: ][HOST ]WORDS[ (step STEP of STEPS, PATH[ in a change of PATHS paths])]
//	WHO the restart lock LOCK: CAUSE[; REMEDY]

// wordsV010 has the fixed words of the kinds that are not about a lock. Those of the others are only their cause.
var wordsV010 = map[ReasonKind]string{
	WaitJustCome:          "it has just come",
	WaitTrying:            "is trying it",
	WaitSoaking:           "has had it for a moment only",
	WaitAbsent:            "may have it, and does not answer; the wait for it ends within five minutes",
	WaitNext:              "is to take it before",
	WaitOthers:            "others are to take it before",
	WaitStopped:           "stopped it: ",
	WaitLost:              "may have it, and does not answer",
	WaitStoppedAside:      "another host has stopped it",
	WaitStarting:          "this host has just started, and looks for the others",
	WaitPaused:            "this host asks nobody until syncagent peers resume",
	WaitInterrupted:       "the other hosts cannot be asked",
	WaitOtherMirror:       "another mirror of this host waits with a part of the write",
	WaitOtherMirrorFailed: "another mirror of this host has refused a part of the write",
	WaitOtherMirrorDown:   "another mirror of this host lacks a stopped part of the write, and does not run",
	WaitLock:              "it waits for a restart lock",
	WaitRollout:           "a rollout has replaced a part of the change, so the rest waits for its end",
	ServiceAwaited:        "its service does not run, but may still come: the host or its agent is restarting",
	ServiceInTrial:        "its service is stopped for a trial of the services file",
	Paused:                "it is paused",
	ServiceStopped:        "its service does not run: the files stay as they are",
	Unreadable:            "its policy does not let it read all of this",
}

// whoV010 has the words before a lock.
var whoV010 = map[ReasonKind]string{LockBlocked: " blocks ", LockHindered: "this host cannot take ", LockAsking: "this host asks for "}

// The words around the fields.
const (
	beforeMirror = "mirror "
	beforeHeld   = "held back: "
	beforeTurn   = "waits for its turn"
	beforeLost   = "; it may have taken "
	afterLost    = " hosts down, so put a stopped file again to have another host try"
	beforeStep   = " (step "
	beforePaths  = " in a change of "
	afterPaths   = " paths"
	beforeLock   = "the restart lock "
	beforeCheck  = "its check fails ("
	afterCheck   = "), so its command waits without the restart lock; "
)

// The words of reasons that are withheld.
const (
	hiddenHeld    = "held back by "
	hiddenOff     = "a mirror there: "
	hiddenFailure = "a mirror or a trigger there fails"
	hiddenAdvice  = "; syncagent status on that host shows why"
	hiddenLock    = "a restart lock"
	hiddenRemedy  = "; `syncagent status` on the waiting host shows more"
)

// ProbeRunsV010 is the note by which a mirror of 0.10.0 says that its probe runs.
const ProbeRunsV010 = "the probe runs"

// V010 is String in the words of 0.10.0.
func (r Reason) V010() string {
	who, ofLock := whoV010[r.Kind]
	switch {
	case ofLock && r.Withheld:
		return r.Host + who + join(hiddenLock, ": ", r.Cause) + hiddenRemedy
	case ofLock:
		return r.Host + who + join(beforeLock+r.Lock+": "+r.Cause, "; ", r.Remedy)
	case r.Kind == LockCheckFails:
		return beforeCheck + r.Cause + afterCheck + r.Remedy
	case r.Withheld && r.Held:
		return hiddenHeld + r.Host + hiddenAdvice
	case r.Withheld && r.SwitchedOff():
		return hiddenOff + wordsV010[r.Kind]
	case r.Withheld && r.Kind == Failed:
		return hiddenFailure + hiddenAdvice
	}
	text := wordsV010[r.Kind] + r.Cause
	if r.Host != "" {
		text = r.Host + " " + text
	}
	if r.Lost > 0 {
		text += beforeLost + strconv.Itoa(r.Lost) + afterLost
	}
	if r.Held {
		text = beforeHeld + text
	}
	if r.Mirror != "" {
		text = beforeMirror + r.Mirror + ": " + text
	}
	if r.Step == 0 {
		return text
	}
	files := r.Path
	if r.Paths > 1 {
		files += beforePaths + strconv.Itoa(r.Paths) + afterPaths
	}
	return fmt.Sprintf("%s%s%d of %d, %s)", text, beforeStep, r.Step, r.Steps, files)
}

// WaitingV010 is Waiting in the words of 0.10.0.
func (r Reason) WaitingV010() string {
	if !r.AwaitsTurn() {
		return r.V010()
	}
	return join("it "+beforeTurn, ": ", r.V010())
}

// ParseFaultV010 is the reverse of V010 for what holds a host or a file up.
func ParseFaultV010(text string) Reason {
	if rest, hidden := strings.CutPrefix(text, hiddenHeld); hidden {
		host, _, _ := strings.Cut(rest, ";")
		return Reason{Kind: WaitStopped, Held: true, Host: host, Withheld: true}
	}
	if text == hiddenFailure+hiddenAdvice {
		return Reason{Kind: Failed, Withheld: true}
	}
	led := ": " + text // so that a colon precedes the words even if no mirror does
	if head, sentence, held := strings.Cut(led, ": "+beforeHeld); held {
		r := ParseWaitV010(sentence).HeldBack()
		_, r.Mirror, _ = strings.Cut(head, beforeMirror)
		return r
	}
	for _, kind := range []ReasonKind{Paused, ServiceStopped, Unreadable} {
		if strings.HasSuffix(text, hiddenOff+wordsV010[kind]) {
			return Reason{Kind: kind, Withheld: true}
		}
		if head, found := strings.CutSuffix(led, ": "+wordsV010[kind]); found {
			_, mirror, _ := strings.Cut(head, beforeMirror)
			return Reason{Kind: kind, Mirror: mirror}
		}
	}
	return Fault(text)
}

// ParseWaitingV010 is the reverse of WaitingV010.
func ParseWaitingV010(text string) Reason {
	rest, forTurn := strings.CutPrefix(text, "it "+beforeTurn)
	switch {
	case !forTurn:
		return ParseWaitV010(text)
	case rest == "" || rest == ": ":
		return Reason{Kind: WaitOther, Withheld: true}
	}
	return ParseWaitV010(strings.TrimPrefix(rest, ": "))
}

// FindV010 returns the reason inside the error of a mirror or the message of an alarm; none if it names neither a wait nor a lock.
func FindV010(text string) Reason {
	if r, found := parseLock(text); found {
		return r
	}
	if _, sentence, waits := strings.Cut(text, beforeTurn+": "); waits {
		return ParseWaitV010(sentence)
	}
	_, sentence, _ := strings.Cut(text, beforeHeld)
	if step := strings.Index(sentence, beforeStep); step >= 0 {
		if end := strings.Index(sentence[step:], "); "); end >= 0 { // other problems follow
			sentence = sentence[:step+end+1]
		}
	}
	if rest, found := strings.CutPrefix(sentence, wordsV010[WaitRollout]); found {
		sentence = strings.TrimSuffix(sentence, rest)
	}
	return ParseWaitV010(sentence).HeldBack()
}

// ParseWaitV010 is the reverse of V010 for the reason of a turn or a lock. It accepts any text, also one whose end was cut off on its way.
// Unknown words give WaitOther.
func ParseWaitV010(sentence string) Reason {
	if sentence == "" {
		return Reason{}
	}
	if r, found := parseLock(sentence); found {
		return r
	}
	var r Reason
	sentence, _ = CutOutput(sentence)
	brief, detail, _ := strings.Cut(sentence, beforeStep)
	r.Step, r.Steps, detail = cutStep(detail)
	r.Path, r.Paths = cutNumber(strings.TrimSuffix(detail, ")"), beforePaths, afterPaths)
	brief, r.Lost = cutNumber(brief, beforeLost, afterLost)
	r.Kind, r.Host, r.Cause = parseWords(brief)
	return r
}

// parseLock reads the reason about a lock at the end of a text. Whatever names a lock gets that prefix, so that Narrow can withhold it.
func parseLock(text string) (r Reason, found bool) {
	if _, rest, found := strings.Cut(text, beforeCheck); found {
		if cause, remedy, found := strings.Cut(rest, afterCheck); found {
			return Reason{Kind: LockCheckFails, Cause: cause, Remedy: remedy}, true
		}
	}
	who, rest, found := strings.Cut(text, beforeLock+"/")
	if found {
		r.Lock, rest, _ = strings.Cut("/"+rest, ": ")
		r.Cause, r.Remedy, _ = strings.Cut(rest, "; ")
	} else {
		text, r.Withheld = strings.CutSuffix(text, hiddenRemedy)
		if !r.Withheld {
			return r, false
		}
		who, rest, _ = strings.Cut(text, hiddenLock)
		r.Cause = strings.TrimPrefix(rest, ": ")
	}
	r.Kind = LockHindered
	if strings.HasSuffix(who, whoV010[LockAsking]) {
		r.Kind = LockAsking
	}
	if head, blocks := strings.CutSuffix(who, whoV010[LockBlocked]); blocks {
		r.Kind, r.Host = LockBlocked, head[strings.LastIndex(head, " ")+1:]
	}
	return r, true
}

// parseWords takes apart "[HOST] WORDS".
func parseWords(text string) (kind ReasonKind, host, cause string) {
	spaced := " " + text // so that a space precedes the words even if no host does
	if host, cause, found := strings.Cut(spaced, " "+wordsV010[WaitStopped]); found {
		return WaitStopped, strings.TrimPrefix(host, " "), cause
	}
	for kind, words := range wordsV010 { // none of them ends in those of another kind
		if host, found := strings.CutSuffix(spaced, " "+words); found {
			return kind, strings.TrimPrefix(host, " "), ""
		}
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
