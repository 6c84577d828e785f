package progress

import "strings"

// This file reads the texts that contain the sentence of a Wait. Their words are part of the protocol between agents and commands, so
// they may not change.

const (
	// HeldBack precedes the sentence in the fault of a mirror for which waiting alone changes nothing:
	// "mirror web: held back: web1 stopped it: CAUSE".
	HeldBack = "held back: "

	// HeldBackBy begins what replaces such a fault for a caller that may not read the cause: "held back by web1; ADVICE".
	HeldBackBy = "held back by "

	// WaitsForTurn begins the answer of a host that is asked why it lacks a change: "it waits for its turn: web1 is trying it".
	// It stands alone for a caller that may not read the paths.
	WaitsForTurn = "it waits for its turn"

	// Paused ends the fault of a mirror that is switched off: "mirror web: it is paused".
	Paused = "it is paused"
	// ServiceStopped is the same for a mirror whose service was stopped.
	ServiceStopped = "its service does not run: the files stay as they are"
)

// SwitchedOff returns Paused or ServiceStopped if a fault says so, and otherwise an empty string. Such a mirror has judged no change.
func SwitchedOff(fault string) string {
	for _, words := range []string{Paused, ServiceStopped} {
		if strings.HasSuffix(fault, words) {
			return words
		}
	}
	return ""
}

// MentionsHeldBack reports whether a fault has HeldBack anywhere, also after another problem of the same mirror.
func MentionsHeldBack(fault string) bool { return strings.Contains(fault, HeldBack) }

// ParseHeldBack reports whether the fault of a host is that it does not try a change, and returns why.
func ParseHeldBack(fault string) (w Wait, held bool) {
	if rest, hidden := strings.CutPrefix(fault, HeldBackBy); hidden {
		host, _, _ := strings.Cut(rest, ";")
		return Wait{Kind: WaitStopped, Host: host}, true
	}
	_, sentence, held := strings.Cut(fault, ": "+HeldBack)
	return ParseWait(sentence), held
}

// ParseWaitsForTurn reports whether the answer of a host is that it waits for its turn in the waves, and returns why.
func ParseWaitsForTurn(answer string) (w Wait, waits bool) {
	rest, waits := strings.CutPrefix(answer, WaitsForTurn)
	if !waits {
		return Wait{}, false
	}
	return ParseWait(strings.TrimPrefix(rest, ": ")), true
}

// CutOutput splits a text that ends in "web1 stopped it: CAUSE (step 1 of 3, /web/a): OUTPUT". Only hosts of 0.8.0 and earlier add the
// output of the command that has failed, which may be secret. So if a path contains "): ", its rest counts as output.
func CutOutput(text string) (reason, output string) {
	step := strings.Index(text, beforeStep)
	if step < 0 {
		return text, ""
	}
	detail, output, found := strings.Cut(text[step:], "): ")
	if !found {
		return text, ""
	}
	return text[:step] + detail + ")", output
}
