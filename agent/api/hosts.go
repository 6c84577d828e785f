package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// HostBehind says what a host lacks, such as "3 blocks". It is empty if nothing is known to be missing.
func HostBehind(h *apiv1.Host) string {
	if n := h.GetBehind(); n > 0 {
		return Counted(n, "block")
	}
	if n := h.GetReport().GetMissingEntries(); n > 0 {
		return Counted(n, "value")
	}
	return ""
}

// HostProblems says what is wrong with a host, one thing each. With advice, another line after each alarm says since when, and what to do.
func HostProblems(h *apiv1.Host, advice bool) (lines []string) {
	for _, p := range HostProblemsWithAlarms(h, advice) {
		lines = append(lines, p.Line)
	}
	return lines
}

// HostProblem is a line of HostProblems.
type HostProblem struct {
	Line  string
	Alarm *apiv1.Alarm // whose message ends the line; nil for other lines
}

// HostProblemsWithAlarms is HostProblems for a caller that needs the fields of the alarms.
func HostProblemsWithAlarms(h *apiv1.Host, advice bool) (all []HostProblem) {
	add := func(line string) { all = append(all, HostProblem{Line: line}) }
	if h.GetError() != "" {
		add(h.GetError())
	}
	if h.GetTooOld() {
		add("its release is too old to work with this one: upgrade it")
	}
	if advice && h.GetLastHeard() != nil {
		add("last heard " + h.GetLastHeard().AsTime().Format(time.RFC3339))
	}
	for _, a := range h.GetReport().GetAlarms() {
		text := a.GetMessage()
		if text == "" { // it is not for this caller
			text = "`syncagent status` on that host shows why"
		}
		if which := cmp.Or(a.GetSubject(), a.GetPosition()); which != "" {
			text = which + ": " + text
		}
		all = append(all, HostProblem{Line: a.GetCode() + ": " + text, Alarm: a})
		if advice {
			add("  since " + a.GetSince().AsTime().Format(time.RFC3339) + "; " + a.GetHint())
		}
	}
	if more := h.GetReport().GetMoreAlarms(); more > 0 {
		add(fmt.Sprintf("and %d more", more))
	}
	for _, prefix := range h.GetReport().GetFailingProbes() {
		which := "a probe"
		if prefix != "" {
			which = "the probe for " + prefix
		}
		add("note: " + which + " fails after a forced step or under a restart lock: `syncagent status` on that host shows more")
	}
	for _, w := range h.GetReport().GetLockWaits() {
		if w.GetWhy() == "" { // it is not for this caller
			add("note: a mirror waits for a restart lock: `syncagent status` on that host shows more")
		} else {
			add("note: " + w.GetPrefix() + ": " + w.GetWhy())
		}
	}
	return all
}

// Counted returns a number with its noun.
func Counted[N int | int64](n N, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "x"):
		noun += "e"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// What FileUse.Live has in place of a version.
const (
	NoFile      = "-"
	UnknownFile = "?"
)
