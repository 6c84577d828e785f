package state

import (
	"strings"

	"syncagent/internal/text/printable"
)

// OneLine returns the start of a text as one line of printable characters.
func OneLine(text string) string { return LineOf(text, maxWaveText) }

// LineOf is OneLine with another limit in bytes.
func LineOf(text string, limit int) string {
	text = strings.Join(strings.Fields(text), " ")
	return printable.Only(strings.ToValidUTF8(text[:min(len(text), limit)], ""))
}

// maxWaveText is the most bytes of a reason, or of a command's output, that pass between hosts.
const maxWaveText = 300

// EndOfOutput is OneLine for the end of what a command has printed.
func EndOfOutput(text string) string { return OneLine(text[max(0, len(text)-maxWaveText):]) }

// StaysEmpty ends the error for a new directory that must not be filled yet.
const StaysEmpty = "; the directory stays empty until that is repaired or confirmed"
